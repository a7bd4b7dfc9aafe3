#!/usr/bin/env bash
# Goal: a store whose disks were filled by other programs while it was unmounted still starts. It can be read, and deletes free
# space.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=10000
mount_disks 5 48m
random_bytes 3000000 >"$work/long"
is_healthy() { grep -q ^HEALTHY "$mnt/.quorumfs/status"; }

mount_store "$options" || exit 1
for end in unmount_store kill_daemon; do
  cp "$work/long" "$mnt/long"
  within 60 is_settled
  echo "$end" >"$mnt/short"
  $end
  for disk in "${disks[@]}"; do cat /dev/zero >"$disk/ballast" 2>/dev/null; done
  mount_store || exit 1
  has "$(cat "$work/out")" "CANNOT WRITE: the disks are full" "$end: the mount says that the disks are full"
  is "$(cat "$mnt/short")" "$end" "$end: a short value is read"
  passes "$end: and a long one" cmp "$work/long" "$mnt/long"
  passes "$end: a file can be deleted" rm "$mnt/long"
  rm "$work"/disk?/ballast
  passes "$end: with room it is healthy again" within 60 is_healthy
done

cat /dev/zero >"$work/disk3/ballast" 2>/dev/null
passes "status tells of one disk that fills while the store is idle" within 60 grep -q '^DEGRADED.*node 3' "$mnt/.quorumfs/status"
unmount_store
release_disks
finish
