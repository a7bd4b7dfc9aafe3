#!/usr/bin/env bash
# Goal: deleting small files from a disk that another program has filled never leaves the store without a way to free
# space, and `undelete` knows that such files are missing from the trash.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_shared_disk 256m
mount_store nodes=3,replicas=3 || exit 1

# Starts the store on a full disk, so that it has no large logs whose space it could use.
fill_disk() {
  unmount_store
  cat /dev/zero >>"$disk/other" 2>/dev/null
  mount_store || exit 1
  cat /dev/zero >>"$disk/other" 2>/dev/null
}

# Long names make tombstones and losses large. names FIRST STEP LAST prints some of them.
names() { seq -f "$mnt/files/%0150g" "$@"; }
new_store() { # FILES
  local name
  unmount_store
  rm -rf "$store" "$disk/other"
  mount -o remount,size=16m "$disk" # The nodes take the smallest reserve, which is soon used up.
  mount_store nodes=3,replicas=3 || exit 1
  mount -o remount,size=256m "$disk"
  head -c 8M /dev/urandom >"$mnt/large"
  mkdir "$mnt/files"
  while read -r name; do echo value >"$name"; done < <(names 1 1 "$1")
}

# Deletes every third file, which empties no page, up to the first error. Leaves that file in $refused. Depending on
# when the logs were flushed, between about 200 and 2,000 deletions fit.
delete_until_refused() {
  refused=$(names 1 3 15000 | python3 -c '
import errno, os, sys
for path in sys.stdin.read().splitlines():
    try:
        os.unlink(path)
    except FileNotFoundError:
        pass
    except OSError as error:
        print(path if error.errno == errno.ENOSPC else error)
        break')
}

# After a refusal, a purge of the tombstones may still be running, or may have made room for more deletions.
is_stuck() {
  said=$("$QUORUMFS" status "$mnt")
  [[ $said == *"only large ones can be deleted"* ]] || ! delete_until_refused
}

# `status` blames the snapshots by their size, which a sweep counts in the background after the deletions.
are_snapshots_counted() { [ "$(status_number snapshots_bytes)" -gt 0 ]; }

echo old >"$mnt/name"
"$QUORUMFS" snapshot create kept "$mnt" >/dev/null
rm "$mnt/name"
echo new >"$mnt/name"
python3 "$top/tests/lib/fill.py" "$mnt/many" 100 0 "$(sized 3000 12000)" >/dev/null
fill_disk
passes "thousands of small files can be deleted" xargs rm < <(
  seq -f "$mnt/many/%g" 0 "$(sized 2999 11999)"
  echo "$mnt/name"
)
rm "$disk/other"
"$QUORUMFS" undelete "$mnt/name" >/dev/null 2>"$work/error"
is $? 1 "an older entry does not pass for the last file of its name"
# An advance range usually covers this deletion. Between two ranges it gets a loss of its own, which `undelete` names.
expected="may be no longer in the trash"
grep -qF "$expected" "$work/error" || expected="its last version is not in the trash"
has "$(cat "$work/error")" "$expected" "undelete says that files are missing"
mkdir "$mnt/copy"
echo third >"$mnt/name"
"$QUORUMFS" undelete --into "$mnt/copy" "$mnt/name" >/dev/null 2>"$work/error"
is "$? $(ls "$mnt/copy")" "1 " "nor does it pass for the file before the current one"

# No purge of tombstones can run while a node is down, and none can help while a snapshot keeps the files.
for remedy in $(sized snapshot "large snapshot"); do
  new_store 15000
  [ $remedy != snapshot ] || "$QUORUMFS" snapshot create kept "$mnt" >/dev/null
  fill_disk
  cause="named snapshots keep the deleted files"
  if [ $remedy != snapshot ]; then
    "$QUORUMFS" nodes "$mnt" 1 down >/dev/null
    cause="the purge of tombstones waits for node 1 to be in sync"
  fi
  delete_until_refused
  is "$(cat "$refused")" value "$remedy: a deletion fails with ENOSPC, and the file stays"
  [ $remedy != snapshot ] || passes "the files that the snapshot keeps are counted" within 60 are_snapshots_counted
  within 60 is_stuck
  has "$said" "only large ones can be deleted, because $cause" \
    "$remedy: status says what still works, and why"
  [ $remedy != snapshot ] || passes "the snapshot can be removed" rmdir "$mnt/.quorumfs/snapshots/kept"
  passes "$remedy: a large file can be deleted" rm "$mnt/large"
  passes "$remedy: the refused file can then be deleted" within 60 rm "$refused"
done

new_store 6000
names 1 2 6000 | xargs rm
fill_disk
"$QUORUMFS" gc --history "$mnt" >/dev/null 2>"$work/error"
is $? 1 "gc --history fails if there is no space to discard the small files in the trash"
has "$(cat "$work/error")" "free disk space" "it says what it waits for"
collect() { "$QUORUMFS" gc "$mnt" && "$QUORUMFS" gc --history "$mnt"; }
passes "the trash can be emptied by purging tombstones in turn" within 120 collect
is_empty "$(matching 'node . failed' "$work/log")" "no node has failed"
unmount_store
umount "$disk"
finish
