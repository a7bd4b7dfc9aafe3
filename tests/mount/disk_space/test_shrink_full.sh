#!/usr/bin/env bash
# Goal: after a disk was filled with files of any size, deleting them and expiring their history brings the store back
# to within 16 MiB per node of its empty size, without a remount. This also holds if another program has taken the rest
# of the disk. CASES lists the sizes of the values, each optionally followed by + and the size of an extended attribute.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
nodes=3
mount_shared_disk 128m
mount_store nodes=$nodes,replicas=3 || exit 1
used_mib() { du -sm "$store" | cut -f1; }
empty=$(used_mib)
export empty nodes disk
is_small() { [ "$(used_mib)" -le $((empty + nodes * 16)) ]; }
take_all() { cat /dev/zero >>"$disk/other" 2>/dev/null; }
random_bytes 100000 >"$work/kept"
cp "$work/kept" "$mnt/kept"

for case in ${CASES:-100 1000 3000 4096 15000 65536 70000 300000 1048576 0+3000 100+30000}; do
  IFS=+ read -r bytes attribute_bytes <<<"$case"
  count=$(python3 "$top/tests/lib/fill.py" "$mnt/files" "$bytes" "${attribute_bytes:-0}")
  passes "files of $case bytes fill the disk" test "$(used_mib)" -gt 96
  take_all
  passes "files of $case bytes can be deleted from a completely full disk" rm -r "$mnt/files"
  passes "the history of files of $case bytes expires" "$QUORUMFS" gc --history "$mnt"
  # The tombstones of this many files exceed the limit on their own. Ending their grace period leaves them to the
  # collector, which runs once a minute.
  [ "$count" -lt 30000 ] || "$QUORUMFS" config "$mnt" tombstone_grace=0 >/dev/null
  passes "the space of files of $case bytes returns to the disk" within 300 is_small
  diag "$count files of $case bytes: the store now uses $(used_mib) MiB, and used $empty MiB when it was empty"
  rm "$disk/other"
  "$QUORUMFS" config "$mnt" tombstone_grace=1d >/dev/null
done

# Another program takes every byte as soon as the store returns it.
python3 "$top/tests/lib/fill.py" "$mnt/files" 15000 0 >/dev/null
while :; do
  take_all
  sleep 0.02
done &
taker=$!
echo "$taker" >>"$work/pids"
passes "files can be deleted while another program takes all free space" rm -r "$mnt/files"
passes "history expires while another program takes all free space" "$QUORUMFS" gc --history "$mnt"
passes "space returns while another program takes all of it" within 300 is_small
kill "$taker"
wait "$taker" 2>/dev/null

is_empty "$(matching 'node . failed' "$work/log")" "no node has failed"
passes "the remaining file is intact" cmp "$work/kept" "$mnt/kept"
rm "$disk/other"
unmount_store
for ((node = 1; node <= nodes; node++)); do
  is "$(sql "$node" "PRAGMA integrity_check")" ok "the database of node $node is intact"
done
umount "$disk"
finish
