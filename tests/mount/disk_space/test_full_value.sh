#!/usr/bin/env bash
# Goal: writing a file that is larger than the nodes' disks fails in time, and the store keeps working, also after a
# restart. Deleting the file frees its space, even if other programs have filled the rest of the disks.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000
mount_disks 5 60m
mount_store "$options" || exit 1
random_bytes 100000000 >"$work/film"

full() { fails_with 1 "No space left on device" "$1" limited 60 cp "$work/film" "$mnt/film"; }
full "writing a file that is larger than a disk fails with ENOSPC"
size=$(stat -c %s "$mnt/film")
passes "most of the disk was used ($size bytes)" test "$size" -gt 30000000
is "$(cmp "$work/film" "$mnt/film" 2>&1 | grep -c EOF)" 1 "the partly written file is a prefix of the original"
passes "a small file can still be written" limited 60 sh -c "echo short >\"$mnt/short\""
all_up() { [ "$(grep -cE '^[1-5] +up +yes' "$mnt/.quorumfs/status")" -eq 5 ]; }
# The figures for free space can be slightly out of date, so a node can fail with a full disk. It returns later in the
# test.
is_empty "$(set -o pipefail && matching 'failed: ' "$mnt/.quorumfs/status" | matching -v 'disk is full')" \
  "no node fails except for a full disk"

unmount_store
mount_store "$options" || exit 1
is "$(stat -c %s "$mnt/film")" "$size" "the partly written file keeps its size after a restart"
kill_daemon
mount_store "$options" || exit 1
passes "the partly written file can be deleted after a crash" limited 60 rm "$mnt/film"
full "writing the oversized file again fails with ENOSPC"
passes "the second attempt stores nearly as much as the first" test "$(stat -c %s "$mnt/film")" -gt $((size * 3 / 4))
passes "the second partly written file can be deleted" limited 60 rm "$mnt/film"
# A node that still had the deleted file had no space for the new one. The daemon restarts it within 30 s.
passes "all nodes are up again" within 80 all_up
passes "all writes become durable after the oversized file is deleted" within 60 is_durable

# Freeing the space of deleted files must not itself require free disk space.
for i in $(seq 30); do head -c 300000 "$work/film" >"$mnt/value$i"; done
passes "30 new files become durable" within 60 is_durable
take_all() {
  local disk
  for disk in "${disks[@]}"; do cat /dev/zero >>"$disk/other" 2>/dev/null; done
  [ "$(stat -f -c %a "${disks[@]}" | sort -u)" = 0 ]
}
within 60 take_all
is "$?" 0 "other programs fill every disk completely"
passes "files can be deleted from completely full disks" rm "$mnt"/value*
write_short() { echo short >"$mnt/short"; }
passes "the deletes free enough space for a small write" within 60 write_short
unmount_store

# A node that was unavailable still has a deleted file and no space for its replacement. Follow the remedy in
# fs/doc/troubleshooting.md.
for disk in "${disks[@]}"; do rm "$disk/other"; done
mount_store "$options" || exit 1
within 80 all_up
passes "a file that takes more than half of a disk is written" \
  dd if="$work/film" of="$mnt/half" bs=1M count=32 status=none
node=$(getfattr --absolute-names --only-values -n user.quorumfs.replicas "$mnt/half" | grep -o '[1-5]' | head -n 1)
set_state "$node" down
rm "$mnt/half"
passes "the file is replaced while one of its replicas is down" \
  dd if="$work/film" of="$mnt/half" bs=1M count=32 status=none
set_state "$node" up 2>/dev/null
has "$(failure_of "$node")" full "the returning node lacks the disk space to catch up"
set_state "$node" down
passes "the node that cannot catch up can be evicted" "$QUORUMFS" nodes "$mnt" "$node" evict
set_state "$node" up
passes "the evicted node rejoins" within 80 all_up
passes "the replaced file is intact after the node rejoins" cmp -n $((32 << 20)) "$work/film" "$mnt/half"
unmount_store
release_disks
finish
