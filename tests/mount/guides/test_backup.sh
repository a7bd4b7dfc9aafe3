#!/usr/bin/env bash
# Goal: the recipes of fs/doc/undo.md work as written. test_documents.sh runs the two that use no snapshot.
. "$(dirname "$0")/../../lib/documents.sh"
page=fs/doc/undo.md
ln -s "$QUORUMFS" /usr/local/bin/quorumfs
quorumfs mount -q ~/kv || exit 1
play_section $page Example
passes "the guide to undo fits on one page, apart from snapshots and backups" \
  test "$(sed '/^## Take a snapshot/q' $page | wc -w)" -lt 700
play_section $page "Take a snapshot"
rmdir ~/kv/.quorumfs/snapshots/before-restore-*
setfattr -n user.note -v kept ~/kv/project/b && setfacl -m u:12:r ~/kv/project/b && touch -d @1000000000 ~/kv/project/b
play_section $page "Back up from a snapshot"
is "$(tar -xOf ~/kv.tar ./project/src/a) $(cat ~/kv-backups/files/project/src/a)" "one one" \
  "the tar and rsync backups contain the files"
attributes() { (cd "$1/project" && stat -c '%a %Y' b && getfattr -d -m '^user.note|acl' b); }
mkdir ~/kv/unpacked && tar --xattrs --acls --xattrs-include='*' -C ~/kv/unpacked -xf ~/kv.tar ./project
has "$(attributes ~/kv)" 'user.note="kept"' "a file in the store has its extended attributes"
is "$(attributes ~/kv/unpacked)" "$(attributes ~/kv)" "the tar backup preserves xattrs, times and ACLs"
is "$(attributes ~/kv-backups/files)" "$(attributes ~/kv)" "the rsync backup preserves xattrs, times and ACLs"
rm -r ~/kv/unpacked

eval "$(sed -n '/^from_snapshot() (/,/^)/p' $page)"
passes "from_snapshot fails if the backup command fails" not from_snapshot false
is_empty "$(ls ~/kv/.quorumfs/snapshots)" "a failed backup leaves no snapshot behind"

export RESTIC_REPOSITORY=~/kv-restic RESTIC_PASSWORD=choose-a-better-one
back_up() {
  mkdir ~/kv/.quorumfs/snapshots/backup
  (cd ~/kv/.quorumfs/snapshots/backup && restic backup --json . |
    jq -c 'select(.message_type == "summary") | [.files_new, .files_changed, .files_unmodified]')
  rmdir ~/kv/.quorumfs/snapshots/backup
}
back_up >/dev/null
cat ~/kv/colour >/dev/null
echo more >>~/kv/project/b
is "$(back_up)" "[0,1,2]" "a second restic backup reads only what changed"

mkdir ~/kv/.quorumfs/snapshots/before-the-move
play_section $page "Move a store"
is "$(cat ~/kv/.quorumfs/snapshots/before-the-move/colour)" blue "a moved store keeps its snapshots"
rmdir ~/kv/.quorumfs/snapshots/before-the-move
play_section $page "Remove a secret permanently"
passes "the files still exist after the secret is removed" test -s ~/kv/colour
quorumfs umount ~/kv
passes "the cleaned store contains no trace of the secret" not grep -rqe hunter2 -e password ~/kv-clean
finish
