#!/usr/bin/env bash
# Goal: compression saves disk space and changes nothing else. Rows of both kinds survive a change of the setting, a
# crash, a rebuild, a resize and corruption, and the trash's budget counts what they take on disk.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/choose.sh"
request_timeout_ms=30000
mkdir "$work/tree"
for i in {1..100}; do seq -f "line %g of the small file $i" $((i * 10)) >"$work/tree/small$i"; done
for i in 1 2 3; do seq -f "line %g of the large file $i" 100000 >"$work/tree/large$i"; done
random_bytes 200K >"$work/tree/random"
plain=$(cat "$work"/tree/* | wc -c)

# Prints the numbers of compressed records and chunks on a node, or on all of them.
compressed() {
  local node total=0 \
    query="SELECT (SELECT count(*) FROM record WHERE kind >> 40) + (SELECT count(*) FROM chunks WHERE compressed)"
  for node in ${1:-1 2 3}; do total=$((total + $(sql "$node" "$query"))); done
  echo $total
}
await_durable() { within 60 is_durable && wait_for_tables; }
is_intact() { drop_mount_caches "$mnt" && for copy in "$@"; do diff -r "$work/tree" "$mnt/$copy" || return; done; }
ratio_is() { jq -e ".compression_ratio $1" "$mnt/.quorumfs/status.json" >/dev/null; }
copy() { cp -r "$work/tree" "$mnt/$1" && await_durable; }

# ---- the setting ----
mount_store nodes=3,compression=none,history=0 || exit 1
copy plain
is "$(compressed)" 0 "compression=none compresses nothing"
passes "and status reports no gain" ratio_is '== 1'
fails_with 2 "'zstd' or 'none'" "an unknown method is refused" "$QUORUMFS" config "$mnt" compression=lz4
"$QUORUMFS" config "$mnt" compression=zstd >/dev/null
is "$("$QUORUMFS" config --json "$mnt" | jq -r '.. | .compression?.text // empty')" zstd "config changes the setting"
is "$(compressed)" 0 "existing rows stay as they are"
before=$(status_number disk_live_bytes)
copy packed
rows=$(compressed 1)
passes "later writes are compressed" test "$rows" -gt 200
passes "three replicas take less than the files' size" test $(($(status_number disk_live_bytes) - before)) -lt "$plain"
passes "rows of both kinds are readable" is_intact plain packed
is "$(status_number value_bytes)" $((2 * plain)) "the store counts plain bytes"
is "$(du -sb "$mnt/packed" | cut -f1) $(du -sk "$mnt/packed" | cut -f1)" \
  "$(du -sb "$mnt/plain" | cut -f1) $(du -sk "$mnt/plain" | cut -f1)" "and so does du"
rm -r "$mnt/plain" && "$QUORUMFS" gc "$mnt" >/dev/null
within 60 ratio_is '> 3'
is $? 0 "status --json has the ratio"
has "$("$QUORUMFS" status "$mnt")" "saved in all replicas (ratio" "and so has status"

# ---- changes in place ----
for root in "$work/tree" "$mnt/packed"; do
  printf patch | dd of="$root/large1" bs=1 seek=70000 conv=notrunc status=none
  truncate -s 100000 "$root/large2"
  echo more | tee -a "$root/small90" >>"$root/large3"
done
passes "compressed files can be changed in place" is_intact packed

# ---- a crash, a rebuild and a resize ----
cp -r "$work/tree" "$mnt/recent"
kill_daemon
mount_store nodes=3 || exit 1
passes "compressed chunks survive a crash" is_intact packed recent
unmount_store
rm -r "$store/node-1"
mount_store nodes=3 || exit 1
within 120 is_up 1 && await_durable
passes "a rebuilt node compresses its copies" test "$(compressed 1)" -ge "$rows"
unmount_store
mount_store nodes=4 || exit 1
has_moved() { [ "$(compressed 4)" -gt 50 ] 2>/dev/null; }
within 120 has_moved
is $? 0 "so does a node that is added"
passes "the files are intact afterwards" is_intact packed recent

# ---- corruption ----
unmount_store
edit_replica 2 "UPDATE record SET data = substr(data, 1, length(data) - 3) WHERE kind >> 40"
head -c 30 /dev/zero | dd of="$store/node-2/replica.db-data" conv=notrunc status=none \
  seek=$(($(sql 2 "SELECT block * 16 + slot FROM chunks WHERE compressed ORDER BY seq DESC LIMIT 1") * 4096)) \
  oflag=seek_bytes
mount_store nodes=4 || exit 1
passes "frames that do not decode are read from other nodes" is_intact packed recent
passes "a scrub repairs them" "$QUORUMFS" scrub "$mnt"
passes "and counts them" test "$(jq '[.. | .repaired_records? // empty] | add' "$mnt/.quorumfs/status.json")" -gt 50
unmount_store

# ---- random data ----
rm -r "$store"
mount_store nodes=3,history=0 || exit 1
random_bytes 12M >"$mnt/random"
passes "random data has no gain while it is being stored" ratio_is '== 1'
await_durable
is "$(status_number compression_saved_bytes)" 0 "nor afterwards"
copy packed
saves() { test "$(status_number compression_saved_bytes)" "$@"; }
passes "the two replicas of text each save more than half" within 60 saves -gt "$plain"
rm -r "$mnt/packed" && "$QUORUMFS" gc "$mnt" >/dev/null
passes "until it is deleted" within 60 saves -eq 0
unmount_store

# ---- the trash ----
# The budget is smaller than three plain copies of what is deleted, but holds the compressed ones.
rm -r "$store"
mount_store "nodes=3,history_size=$((2 * plain))" || exit 1
copy packed
rm -r "$mnt/packed"
"$QUORUMFS" gc "$mnt" >/dev/null
passes "the trash keeps a tree that fits its budget when compressed" undelete_offered "$mnt/packed"
passes "and restores it exactly" is_intact packed
finish
