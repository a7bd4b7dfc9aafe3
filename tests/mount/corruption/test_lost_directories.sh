#!/usr/bin/env bash
# Goal: the store re-creates lost directories, so that the surviving files below them are reachable. Deleted files stay
# deleted.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
umask 022
mount_store || exit 1
export dirs=60

make_all() {
  local i
  for ((i = 0; i < dirs; i++)); do
    mkdir -p "$mnt/top$i/middle/low" && echo "text $i" >"$mnt/top$i/middle/low/file" || return 1
  done
}

# `stored` prints the inode numbers of the files in any replica, and `reached` those of the files that are reachable by
# path.
stored() { # Ignores historical versions, because in a slow run an automatic snapshot retains deleted files.
  for node in 1 2 3 4 5; do
    sql "$node" "select number from record where kind = 1 and dir not like '/past/%'"
  done | sort -u
}
reached() { (cd "$mnt" && find . -name .quorumfs -prune -o -type f -printf '%i\n') | sort; }
count_recreated() { status_number recreated_directories; }
compared() { [ "$(status_number scrub_runs)" -ge 1 ] && is_durable; }

passes "directories and files are created" make_all
passes "three directory trees are deleted" rm -r "$mnt/top0" "$mnt/top1" "$mnt/top2"
within 60 is_durable
unmount_store
rm -rf "$store/node-1" "$store/node-2" "$store/node-3"
mount_store || exit 1
for i in 1 2 3; do passes "node $i is evicted" "$QUORUMFS" nodes "$mnt" "$i" evict --force; done
for i in 1 2 3; do set_state "$i" up; done
for i in 1 2 3; do
  if within 60 is_up "$i"; then ok "node $i returns empty"; else not_ok "node $i returns empty" "$(state "$i")"; fi
done
passes "a scrub runs after the evicted nodes return" within 60 compared
made=$(count_recreated)
passes "lost directories are re-created ($made)" test "$made" -ge 1
has "$(cat "$mnt/.quorumfs/status")" "lost directories recreated since the mount: $made" \
  "status reports the number of re-created directories"
has "$(cat "$mnt/.quorumfs/last-error")" "recreated $made lost directories" \
  "last-error reports the number of re-created directories"
is "$(grep -c 'a directory was lost; its surviving contents' "$work/log")" "$made" \
  "the log reports each re-created directory"
is "$(reached)" "$(stored)" "every surviving file is reachable by a path"
passes "more than half of the files survive: $(reached | wc -l) of $((dirs - 3))" \
  test "$(reached | wc -l)" -gt $((dirs / 2))
is "$(find "$mnt" -name .quorumfs -prune -o -type f -exec cat {} + | grep -vc '^text [0-9]*$')" 0 \
  "every surviving file is readable"
is "$(find "$mnt/lost+found" -mindepth 1 -maxdepth 1 -printf '%f\n' | grep -xc '[0-9]*')" "$made" \
  "each re-created directory is in lost+found"
is "$(find "$mnt" -path '*/.quorumfs' -prune -o -type d ! -perm 755 -printf '%m %p\n' | sort)" \
  "$(find "$mnt/lost+found" -maxdepth 1 -printf '700 %p\n' | sort)" "only the re-created directories have mode 0700"
is_empty "$(existing "$mnt"/top{0,1,2})" "deleted directories stay deleted"

# A repair re-creates a directory that was lost without an eviction.
make_other() { mkdir "$mnt/other" && echo there >"$mnt/other/file"; }
passes "a directory with one file is created" make_other
! is_root || chown 12:34 "$mnt/other/file"
within 60 is_durable
number=$(stat -c %i "$mnt/other")
unmount_store
for node in 1 2 3 4 5; do edit_replica "$node" "delete from record where dir = '' and name = 'other'"; done
mount_store || exit 1
fails_with 1 "No such file" "a file is unreachable after its directory's record is lost" cat "$mnt/other/file"
passes "repair succeeds after a directory's record is lost" "$QUORUMFS" scrub --quick "$mnt"
is "$(cat "$mnt/lost+found/$number/file")" there "repair puts the lost directory in lost+found under its inode number"
is "$(stat -c %a "$mnt/lost+found" "$mnt/lost+found/$number" | xargs)" "700 700" \
  "lost+found and the directory in it are private"
if needs_root "the directory in lost+found gets the owner of the file in it"; then
  is "$(stat -c '%u %g' "$mnt/lost+found/$number")" "12 34" \
    "the directory in lost+found gets the owner of the file in it"
fi
is "$(count_recreated)" 1 "status.json counts one re-created directory"

passes "all files and directories are deleted" bash -c "rm -r '$mnt'/*"
within 60 is_durable
passes "repair succeeds on the emptied store" "$QUORUMFS" scrub --quick "$mnt"
is "$(count_recreated) $(find "$mnt" -mindepth 1 -not -path '*/.quorumfs*')" "1 " \
  "repair does not re-create deleted directories"
finish
