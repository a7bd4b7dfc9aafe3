#!/usr/bin/env bash
# Goal: the loss of all good copies of a chunk affects only the file that contains it. In this test, one copy of a chunk is
# corrupt and the disk with the other copy is lost.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
export keys=100
mount_store nodes=3 || exit 1

passes "keys are written" write_all first
random_bytes 3M >"$work/big"
mkdir -p "$mnt/films/old"
big=films/old/big
cp "$work/big" "$mnt/$big"
within 60 is_settled
owners=$(getfattr --only-values --absolute-names -n user.quorumfs.replicas "$mnt/$big" | sed 's/=[^ ]*//g')
read -r first second <<<"$owners"
diag "$big is at nodes $owners"

# Find the 64 KiB block of replica.db-data that the first chunk row refers to.
block=$(sql "$first" "select data >> 17 from chunk where typeof(data) = 'integer' order by idx, version desc limit 1")
passes "its chunks are in a file of their own" test -n "$block"
dd if=/dev/zero of="$store/node-$first/replica.db-data" bs=64K seek="$block" count=1 conv=notrunc status=none
pause_daemon # A running node could create new files before rm removes its directory.
rm -r "$store/node-$second"
kill -CONT "$daemon"

passes "every other file is read at once" read_all first
all_up() { is_up 1 && is_up 2 && is_up 3; }
was_rebuilt() { [ "$(status_number replicas_rebuilt)" -ge 1 ] && all_up; }
# An idle node notices the loss only after one request timeout.
within 180 was_rebuilt
is $? 0 "the lost disk is filled again"
fails_with 1 "Input/output error" "the damaged file tells an error" cat "$mnt/$big"
fails_with 2 '{"code": "io-error", ' "which has a code for scripts" "$QUORUMFS" get --json "$mnt/$big"
passes "every other file is read" read_all first
passes "and written" write_all second
within 60 is_settled

is_told() { [ "$(status_number lost_files)" = 1 ]; }
passes "it is counted" within 60 is_told
output=$("$QUORUMFS" status "$mnt")
is $? 1 "status exits 1"
has "$output" "DEGRADED: all 3 nodes are up; any one may fail; no good copy is left of data in 1 file" "it says why"
has "$output" "restore from a backup, or delete: $big" "and names the file"
has "$(cat "$work/log")" "$big: no good copy of some of its data is left" "so does the log"
output=$("$QUORUMFS" scrub "$mnt")
is $? 1 "scrub exits 1"
has "$output" "1 without a good copy in $big" "and names it"
scrubbed=$(status_number scrubbed_ms)
passes "when it ended is told" test "$scrubbed" -gt 0

set_state "$first" down
fails_with 1 "Input/output error" "the new disk has no zeros in place of what was lost" cat "$mnt/$big"
set_state "$first" up
within 60 all_up
passes "the damaged file can be written anew" cp "$work/big" "$mnt/$big"
passes "and is whole" cmp "$work/big" "$mnt/$big"
passes "and deleted" rm "$mnt/$big"
passes "nothing else is gone" read_all second
is_healthy() { "$QUORUMFS" status "$mnt" >/dev/null; }
passes "then all is well" within 60 is_healthy

# Damage many files at once. Status must list each of them until the file is deleted or overwritten.
films=30
mkdir "$mnt/many"
passes "more long files are written" bash -c "for i in {1..$films}; do random_bytes 300000 >'$mnt/many/film'\$i || exit 1; done"
within 60 is_settled
for i in 1 2 3; do
  data=$store/node-$i/replica.db-data
  dd if=/dev/zero of="$data" bs=64K count=$(($(stat -c %s "$data") / 65536)) conv=notrunc status=none
done
has "$("$QUORUMFS" scrub "$mnt")" "and $((films - 3)) more" "a scrub finds all copies of them damaged"
lost_names() { "$QUORUMFS" status --json "$mnt" | python3 -c 'import json, sys; print(*sorted(json.load(sys.stdin)["lost_names"]))'; }
is "$(lost_names)" "$(cd "$mnt" && printf '%s\n' many/* | LC_ALL=C sort | xargs)" "status --json names all"
is "$(grep -c 'many/film[0-9]*: no good copy' "$work/log")" "$films" "and the log each once"
mkdir "$mnt/.quorumfs/snapshots/damaged" # The snapshot retains the damaged rows, as an automatic snapshot would.
passes "most are deleted" bash -c "rm '$mnt'/many/film?*[0-9]"
cp "$work/big" "$mnt/many/film1"
only_left() { [ "$(lost_names)" = "$(echo many/film{2..9})" ]; }
passes "they are told no more, nor is one that was written anew" within 60 only_left
rm -r "$mnt/many"
passes "nor are the others" within 60 is_healthy
fails_with 1 "Input/output error" "the snapshot has no wrong bytes" cat "$mnt/.quorumfs/snapshots/damaged/many/film2"
has "$("$QUORUMFS" scrub "$mnt")" "without a good copy in past versions of files" "and a scrub tells of it"
scrubbed=$(status_number scrubbed_ms)

unmount_store
mount_store || exit 1
is "$(status_number scrubbed_ms)" "$scrubbed" "the next mount knows when the last scrub ended"
finish
