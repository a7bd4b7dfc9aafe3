#!/usr/bin/env bash
# Goal: the loss of all good copies of a chunk affects only the file that contains it. In this test, one copy of a chunk
# is corrupt and the disk with the other copy is lost.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
export keys=100
mount_store nodes=3 || exit 1

passes "the keys are written before any damage" write_all first
random_bytes 3M >"$work/big"
mkdir -p "$mnt/films/old"
big=films/old/big
cp "$work/big" "$mnt/$big"
within 60 is_durable
owners=$(getfattr --only-values --absolute-names -n user.quorumfs.replicas "$mnt/$big" | sed 's/=[^ ]*//g')
read -r first second <<<"$owners"
diag "$big is at nodes $owners"

# Find the 64 KiB block of replica.db-data that the first chunk row refers to.
block=$(sql "$first" "select data >> 17 from chunk where typeof(data) = 'integer' order by idx, version desc limit 1")
passes "the chunks of a large value are stored in replica.db-data" test -n "$block"
dd if=/dev/zero of="$store/node-$first/replica.db-data" bs=64K seek="$block" count=1 conv=notrunc status=none
pause_daemon # A running node could create new files before rm removes its directory.
rm -r "$store/node-$second"
kill -CONT "$daemon"

passes "undamaged files are readable immediately after the loss" read_all first
all_up() { is_up 1 && is_up 2 && is_up 3; }
was_rebuilt() { [ "$(status_number replicas_rebuilt)" -ge 1 ] && all_up; }
# An idle node notices the loss only after one request timeout.
within 180 was_rebuilt
is $? 0 "the node whose directory was lost is rebuilt"
fails_with 1 "Input/output error" "reading a file with no good copy fails with EIO" cat "$mnt/$big"
fails_with 2 '{"code":"io-error",' "get --json reports io-error for the damaged file" "$QUORUMFS" get --json "$mnt/$big"
passes "undamaged files are readable after the rebuild" read_all first
passes "undamaged files are writable after the rebuild" write_all second
within 60 is_durable

is_loss_counted() { [ "$(status_number lost_files)" = 1 ]; }
passes "status.json counts one lost file" within 60 is_loss_counted
output=$("$QUORUMFS" status "$mnt")
is $? 1 "status exits 1 when a file is lost"
has "$output" "DEGRADED: all 3 nodes are up; any 1 may fail; 1 file has data with no intact replica" \
  "status reports that one file has no good copy"
has "$output" "restore the damaged files from a backup, or delete them: $big" "status names the lost file"
has "$(cat "$work/log")" "$big: no intact copy of part of the file's data remains" "the log names the lost file"
output=$("$QUORUMFS" scrub "$mnt")
is $? 1 "scrub exits 1 when a file is lost"
has "$output" "1 unrecoverable in $big" "scrub names the lost file"
scrubbed=$(status_number scrubbed_ms)
passes "status.json reports when the scrub ended" test "$scrubbed" -gt 0

set_state "$first" down
fails_with 1 "Input/output error" "the rebuilt node returns EIO instead of zeros for the lost chunk" cat "$mnt/$big"
set_state "$first" up
within 60 all_up
passes "the damaged file can be overwritten" cp "$work/big" "$mnt/$big"
passes "the overwritten file is intact" cmp "$work/big" "$mnt/$big"
passes "the overwritten file can be deleted" rm "$mnt/$big"
passes "all other files are still intact" read_all second
is_healthy() { "$QUORUMFS" status "$mnt" >/dev/null; }
passes "the store is healthy once the damaged file is gone" within 60 is_healthy

# Damage many files at once. Status must list each of them until the file is deleted or overwritten.
films=30
mkdir "$mnt/many"
write_films() {
  local before i
  before=$(chunks_in_rows)
  for i in $(seq $films); do random_bytes 300000 >"$mnt/many/film$i" || return; done
  within 60 is_durable && [ -z "$(comm -13 <(echo "$before") <(chunks_in_rows))" ]
}
within 120 write_films
is $? 0 "$films more large files are written to replica.db-data"
pause_daemon # Otherwise it could repair one node's copy from another that is not yet damaged.
for i in 1 2 3; do
  data=$store/node-$i/replica.db-data
  dd if=/dev/zero of="$data" bs=64K count=$(($(stat -c %s "$data") / 65536)) conv=notrunc status=none
done
kill -CONT "$daemon"
has "$("$QUORUMFS" scrub "$mnt")" "and $((films - 3)) more" "scrub finds every file whose copies are all corrupt"
lost_names() {
  "$QUORUMFS" status --json "$mnt" | python3 -c 'import json, sys; print(*sorted(json.load(sys.stdin)["lost_names"]))'
}
is "$(lost_names)" "$(cd "$mnt" && printf '%s\n' many/* | LC_ALL=C sort | xargs)" "status --json lists all lost files"
# If the files had to be written twice, the log also names their historical versions.
is "$(grep -c ': many/film[0-9]*: no intact copy' "$work/log")" "$films" "the log names each lost file once"
mkdir "$mnt/.quorumfs/snapshots/damaged" # The snapshot retains the damaged rows, as an automatic snapshot would.
passes "most of the lost files are deleted" bash -c "rm '$mnt'/many/film?*[0-9]"
cp "$work/big" "$mnt/many/film1"
only_left() { [ "$(lost_names)" = "$(echo many/film{2..9})" ]; }
passes "status stops listing lost files that were deleted or overwritten" within 60 only_left
rm -r "$mnt/many"
passes "the store is healthy once all lost files are deleted" within 60 is_healthy
fails_with 1 "Input/output error" "reading a lost file in a snapshot fails with EIO" \
  cat "$mnt/.quorumfs/snapshots/damaged/many/film2"
has "$("$QUORUMFS" scrub "$mnt")" "unrecoverable in old file versions" "scrub reports lost data in historical versions"
scrubbed=$(status_number scrubbed_ms)

unmount_store
mount_store || exit 1
is "$(status_number scrubbed_ms)" "$scrubbed" "the time of the last scrub survives a remount"
finish
