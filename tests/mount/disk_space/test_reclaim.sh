#!/usr/bin/env bash
# Goal: the store reclaims the chunks of unfinished writes, and those of values that were replaced or deleted shortly
# before a crash or while a node was unavailable.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
# History is off, because the test counts rows. Access times are off, because the collector skips a value for a minute
# if its atime is being stored.
store_options=store=$store,history=0,noatime
mount_store || exit 1

chunks() { # Counts the chunk rows of all replicas, except for patches, which a value still needs after a kill.
  local n=0 i
  for i in 1 2 3 4 5; do n=$((n + $(sql "$i" "select count(*) from chunk where patch_offset is null"))); done
  echo "$n"
}
chunks_are() { [ "$(chunks)" -eq "$1" ]; }
value() { head -c "$2" /dev/zero | tr '\0' "$1"; }
all_up() { for i in 1 2 3 4 5; do is_up "$i" || return 1; done; }

# Write eight values of 16 chunks, with three replicas each.
for i in 1 2 3 4 5 6 7 8; do value a 1048576 >"$mnt/$i"; done
live=$((8 * 16 * 3))
within 60 chunks_are "$live" && ok "each chunk is stored as one row per replica" ||
  not_ok "each chunk is stored as one row per replica" "$(chunks), not $live"

# Kill the daemon while values are overwritten, changed in place, deleted and written. The input of one put never ends.
mkfifo "$work/endless"
"$QUORUMFS" put "$mnt/staged" - <"$work/endless" >/dev/null 2>&1 &
putter=$!
exec 8>"$work/endless"
value e 4194304 >&8
staged() { [ "$(chunks)" -ge $((live + 150)) ]; } # Most of the 64 chunks are stored, on three nodes each.
within 60 staged
for i in 1 2 3 4; do value b 1048576 >"$mnt/$i"; done
for i in 5 6; do value c 65536 | dd of="$mnt/$i" bs=65536 seek=3 conv=notrunc status=none; done
rm "$mnt/7"
value d 8388608 >"$mnt/8" 2>/dev/null &
writer=$!
kill_daemon
exec 8>&-
wait "$writer" "$putter" 2>/dev/null
grown() { [ "$(chunks)" -gt "$live" ]; }
grown && ok "a kill leaves unreferenced chunk rows behind" ||
  not_ok "a kill leaves unreferenced chunk rows behind" "$(chunks)"

mount_store || exit 1
within 60 all_up
rm -f "$mnt/8" "$mnt/staged"
live=$((6 * 16 * 3))
# Retry, because gc fails while data is moving after a start.
passes "gc succeeds after the kill" within 60 "$QUORUMFS" gc "$mnt"
within 60 chunks_are "$live" && ok "gc leaves only the chunk rows that are in use" ||
  not_ok "gc leaves only the chunk rows that are in use" "$(chunks), not $live"
is "$(cat "$mnt/1" "$mnt/4" | tr -d b | wc -c)" 0 "overwritten values are intact after gc"
is "$(dd if="$mnt/5" bs=65536 skip=3 count=1 status=none | tr -d c | wc -c)" 0 \
  "a chunk that was changed in place is intact after gc"
is "$(head -c 196608 "$mnt/5" | tr -d a | wc -c)" 0 "the unchanged chunks of that value are intact after gc"
is "$(stat -c %s "$mnt/6")" 1048576 "a value that was changed in place keeps its size"
passes "the metrics count the reclaimed chunks" \
  grep -Eq '^quorumfs_chunks_reclaimed_total [1-9]' "$mnt/.quorumfs/metrics"
passes "status.json counts the reclaimed chunks" test "$(status_number gc_chunks)" -gt 0

# Chunks of values that were replaced or deleted while a node was down are reclaimed automatically when the node
# returns.
set_state 2 down
for i in 1 2 3; do value f 1048576 >"$mnt/$i"; done
rm "$mnt/4"
live=$((5 * 16 * 3))
set_state 2 up
within 60 is_up 2
within 60 chunks_are "$live" && ok "a returning node's obsolete chunks are reclaimed automatically" ||
  not_ok "a returning node's obsolete chunks are reclaimed automatically" "$(chunks), not $live"
is "$(cat "$mnt/1" "$mnt/2" "$mnt/3" | tr -d f | wc -c)" 0 "values written while a node was down are intact"

# A value that is changed in each of several runs of the daemon keeps its content, and its record stays small.
for life in 1 2 3; do
  echo "$life" | dd of="$mnt/5" bs=65536 seek="$life" conv=notrunc status=none
  kill_daemon
  mount_store || exit 1
  within 60 all_up
done
is "$(for life in 1 2 3; do dd if="$mnt/5" bs=65536 skip="$life" count=1 status=none | head -n 1; done | tr '\n' ' ')" \
  "1 2 3 " "in-place writes from several runs of the daemon are all kept"
passes "gc succeeds after several kills" within 60 "$QUORUMFS" gc "$mnt"
within 60 chunks_are "$live" && ok "gc leaves no unreferenced chunk rows after several kills" ||
  not_ok "gc leaves no unreferenced chunk rows after several kills" "$(chunks), not $live"

# The kernel has not looked these names up since the mount.
"$QUORUMFS" delete "$mnt/1" >/dev/null && "$QUORUMFS" put "$mnt/2" short >/dev/null
live=$((3 * 16 * 3))
within 60 chunks_are "$live" && ok "put and delete free the chunks of the old values" ||
  not_ok "put and delete free the chunks of the old values" "$(chunks), not $live"
finish
