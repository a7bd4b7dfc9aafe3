#!/usr/bin/env bash
# Goal: the gocryptfs recipe of fs/doc/security.md works as written, and leaves no name or value in plain text.
. "$(dirname "$0")/../../lib/documents.sh"
ln -s "$QUORUMFS" /usr/local/bin/quorumfs
# This wrapper types the password.
gocryptfs() { echo secret | command gocryptfs -nosyslog "$@"; }
export -f gocryptfs
blocks fs/doc/security.md "Encrypt a store with gocryptfs"
create=$work/blocks/01.sh lock=$work/blocks/02.sh unlock=$work/blocks/03.sh

play "$create"
head -c 1M /dev/urandom | tee "$work/large" >~/kv/large
sync ~/kv/large
passes "the unlocked store has the value in plain text" grep -rqa swordfish ~/kv.unlocked
play "$lock"
is_empty "$(matching -rlaE 'swordfish|password' ~)" "the locked store shows neither the name nor the value"

passes "the mount fails while the storage is locked" not bash -c "$(grep '^quorumfs' "$unlock")"
is_empty "$(ls -A ~/kv.unlocked)" "that mount creates no unencrypted store"

play "$unlock"
is "$(cat ~/kv/password)" swordfish "the small file is back"
passes "the large file is back" cmp "$work/large" ~/kv/large
passes "a scrub finds no damage" within 60 quorumfs scrub ~/kv

quorumfs put -q ~/kv/inherited value --ttl 1h && chown nobody ~/kv/inherited
blocks fs/doc/security.md "Deadlines outlive permissions"
has "$(bash "$work/blocks/01.sh")" kv/inherited "the documented search finds a deadline that chown has left"
setfattr -x user.quorumfs.ttl ~/kv/inherited
is_empty "$(bash "$work/blocks/01.sh")" "the documented command removes it"
quorumfs umount ~/kv && fusermount3 -u ~/kv.unlocked
finish
