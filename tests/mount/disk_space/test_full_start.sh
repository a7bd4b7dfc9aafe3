#!/usr/bin/env bash
# Goal: a store whose disks were filled by other programs while it was unmounted still starts. It can be read, and
# deletes free space.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000
mount_disks 5 48m
# A mount may free the copy that the previous round has deleted. That must be too little space for writes.
random_bytes 1000000 >"$work/long"
is_healthy() { grep -q ^HEALTHY "$mnt/.quorumfs/status"; }

mount_store "$options" || exit 1
for end in unmount_store kill_daemon; do
  cp "$work/long" "$mnt/long"
  within 60 is_durable
  echo "$end" >"$mnt/short"
  $end
  for disk in "${disks[@]}"; do cat /dev/zero >"$disk/ballast" 2>/dev/null; done
  : >"$work/log"
  mount_store || exit 1
  has "$(cat "$work/log")" "CANNOT WRITE: the disks are full" "after $end: mount says that the disks are full"
  is "$(cat "$mnt/short")" "$end" "after $end: a small file can be read from full disks"
  passes "after $end: a large file can be read from full disks" cmp "$work/long" "$mnt/long"
  passes "after $end: a file can be deleted from full disks" rm "$mnt/long"
  rm "$work"/disk?/ballast
  passes "after $end: the store is healthy once disk space is freed" within 60 is_healthy
done

cat /dev/zero >"$work/disk3/ballast" 2>/dev/null
passes "status reports a disk that fills up while the store is idle" \
  within 60 grep -q '^DEGRADED.*node 3' "$mnt/.quorumfs/status"
unmount_store
release_disks
finish
