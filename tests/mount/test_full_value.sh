#!/usr/bin/env bash
# Goal: writing a file that is larger than the nodes' disks fails in time, and the store keeps working, also after a restart.
# Deleting the file frees its space, even if other programs have filled the rest of the disks.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=10000
mount_disks 5 60m
mount_store "$options" || exit 1
random_bytes 100000000 >"$work/film"

full() { fails_with 1 "No space left on device" "$1" limited 60 cp "$work/film" "$mnt/film"; }
full "a file that is larger than a disk does not fit"
size=$(stat -c %s "$mnt/film")
passes "most of the disk was used ($size bytes)" test "$size" -gt 30000000
is "$(cmp "$work/film" "$mnt/film" 2>&1 | grep -c EOF)" 1 "what was written is there"
passes "a short file is written all the same" limited 60 sh -c "echo short >\"$mnt/short\""
all_up() { [ "$(grep -cE '^[1-5] +up +yes' "$mnt/.quorumfs/status")" -eq 5 ]; }
# The figures for free space can be slightly out of date, so a node can fail with a full disk. It returns later in the test.
is "$(grep 'failed: ' "$mnt/.quorumfs/status" | grep -v 'disk is full')" "" "no node fails for another reason"

unmount_store
mount_store "$options" || exit 1
is "$(stat -c %s "$mnt/film")" "$size" "the file is there after a restart"
kill_daemon
mount_store "$options" || exit 1
passes "and can be deleted after another" limited 60 rm "$mnt/film"
full "it still does not fit"
passes "as much of it does as before" test "$(stat -c %s "$mnt/film")" -gt $((size * 3 / 4))
passes "and can be deleted once more" limited 60 rm "$mnt/film"
# A node that still had the deleted file had no space for the new one. The daemon restarts it within 30 s.
passes "all nodes are up again" within 80 all_up
passes "all is settled" within 60 is_settled

# Freeing the space of deleted files must not itself require free disk space.
for i in $(seq 30); do head -c 300000 "$work/film" >"$mnt/value$i"; done
passes "all is settled again" within 60 is_settled
take_all() {
  local disk
  for disk in "${disks[@]}"; do cat /dev/zero >>"$disk/other" 2>/dev/null; done
  [ "$(stat -f -c %a "${disks[@]}" | sort -u)" = 0 ]
}
within 60 take_all
is "$?" 0 "others take the last byte of each disk"
passes "values can be deleted all the same" rm "$mnt"/value*
write_short() { echo short >"$mnt/short"; }
passes "and then others be written" within 60 write_short
unmount_store

# A node that was unavailable still has a deleted file and no space for its replacement. Follow the remedy in
# fs/doc/troubleshooting.md.
for disk in "${disks[@]}"; do rm "$disk/other"; done
mount_store "$options" || exit 1
within 80 all_up
passes "a file takes more than half of a disk" dd if="$work/film" of="$mnt/half" bs=1M count=32 status=none
node=$(getfattr --absolute-names --only-values -n user.quorumfs.replicas "$mnt/half" | grep -o '[1-5]' | head -n 1)
set_state "$node" down
rm "$mnt/half"
passes "and is replaced while one of its nodes is away" dd if="$work/film" of="$mnt/half" bs=1M count=32 status=none
set_state "$node" up 2>/dev/null
has "$(failure_of "$node")" full "that node has no room to catch up"
set_state "$node" down
passes "it can be evicted" "$QUORUMFS" nodes "$mnt" "$node" evict
set_state "$node" up
passes "and then returns" within 80 all_up
passes "the file is whole" cmp -n $((32 << 20)) "$work/film" "$mnt/half"
unmount_store
release_disks
finish
