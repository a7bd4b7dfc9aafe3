#!/usr/bin/env bash
# Goal: the recipes of fs/doc/backup.md work as written. test_documents.sh runs the two that use no snapshot.
. "$(dirname "$0")/../lib/documents.sh"
page=fs/doc/backup.md
ln -s "$QUORUMFS" /usr/local/bin/quorumfs
quorumfs mount -q -c --remove ~/kv || exit 1
for title in "Restore a file" "Restore a directory tree"; do play_section $page "$title"; done
setfattr -n user.note -v kept ~/kv/project/b && setfacl -m u:12:r ~/kv/project/b && touch -d @1000000000 ~/kv/project/b
play_section $page "Back up from a snapshot"
is "$(tar -xOf ~/kv.tar ./project/src/a) $(cat ~/kv-mirror/project/src/a)" "one one" "tar and rsync have the files"
attributes() { (cd "$1/project" && stat -c '%a %Y' b && getfattr -d -m '^user.note|acl' b); }
mkdir ~/kv/unpacked && tar --xattrs --acls --xattrs-include='*' -C ~/kv/unpacked -xf ~/kv.tar ./project
has "$(attributes ~/kv)" 'user.note="kept"' "a file that came back has its attributes"
is "$(attributes ~/kv/unpacked)" "$(attributes ~/kv)" "tar has them, with times and access lists"
is "$(attributes ~/kv-mirror)" "$(attributes ~/kv)" "and so has rsync"
rm -r ~/kv/unpacked

eval "$(sed -n '/^from_snapshot() (/,/^)/p' $page)"
passes "a backup that fails says so" not from_snapshot false
is "$(ls ~/kv/.quorumfs/snapshots)" "" "and leaves no snapshot"

export RESTIC_REPOSITORY=~/kv-restic RESTIC_PASSWORD=choose-a-better-one
back_up() {
  mkdir ~/kv/.quorumfs/snapshots/backup
  (cd ~/kv/.quorumfs/snapshots/backup && restic backup --json . | jq -c 'select(.message_type == "summary") | [.files_new, .files_changed, .files_unmodified]')
  rmdir ~/kv/.quorumfs/snapshots/backup
}
back_up >/dev/null
cat ~/kv/colour >/dev/null
echo more >>~/kv/project/b
is "$(back_up)" "[0,1,2]" "a second restic backup reads only what changed"

mkdir ~/kv/.quorumfs/snapshots/before-the-move
play_section $page "Move a store"
is "$(cat ~/kv/.quorumfs/snapshots/before-the-move/colour)" blue "the store has its past at the new place"
rmdir ~/kv/.quorumfs/snapshots/before-the-move
play_section $page "Remove a secret permanently"
passes "the files are there" test -s ~/kv/colour
quorumfs umount -q ~/kv
passes "and no byte of the secret" not grep -rqe hunter2 -e password ~/kv-clean
finish
