#!/usr/bin/env bash
# Goal: the cost of a node's catch-up depends on what the node missed, not on the size of the store. The test checks the
# numbers of messages and copied records, and only reports the times. This is a larger run:
#   CATCHUP_STORES="1000 1000000" CATCHUP_KEYS=10000 tests/mount/nodes/test_catchup.sh
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
keys=${CATCHUP_KEYS:-$(sized 500 2000)}
load=${QUORUMFS%/*}/tests/bench/load
[ -x "$load" ] || { echo "Bail out! $load does not exist"; exit 1; }

metric() {
  awk -v name="quorumfs_$1" 'index($1, name) == 1 { sum += $2 } END { print sum + 0 }' "$mnt/.quorumfs/metrics"
}
# Counts the messages that a catch-up uses. It excludes the later comparison of all replicas, which depends on the size
# of the store, and the sync rounds, which depend on the elapsed time.
messages() {
  awk '/^quorumfs_messages_sent_total{type="(hello|promise|view|intents|scan-records|scan-chunks|apply|chunks)"}/ {
    sum += $2 }
    END { print sum + 0 }' "$mnt/.quorumfs/metrics"
}
# Writes COUNT files missed/I, numbered from FIRST, with four threads.
write_keys() { # FIRST COUNT
  python3 - "$mnt/missed" "$1" "$2" <<'END'
import os, sys
from concurrent.futures import ThreadPoolExecutor
top, first, count = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
def write(i):
    descriptor = os.open(f"{top}/{i}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    os.write(descriptor, b"missed %d\n" % i)
    os.close(descriptor)
with ThreadPoolExecutor(4) as pool:
    for _ in pool.map(write, range(first, first + count), chunksize=100):
        pass
END
}

nothing_moves() { grep -q '"gc_waits_for": null' "$mnt/.quorumfs/status.json"; }
catch_up() { # STORED NAME: lets node 3 catch up, and sets $messages and $copied.
  local started=$1 before_messages before_copied took
  before_messages=$(messages) before_copied=$(metric catchup_copied_total)
  started=$(now_ms)
  set_state 3 up
  within 600 is_up 3 || { not_ok "$2: node 3 returns" "$(state 3)"; return 1; }
  took=$(($(now_ms) - started))
  # The stand-ins are scanned next, with the same message types. Wait for the end, so that the count includes all of
  # them.
  within 300 nothing_moves
  messages=$(($(messages) - before_messages))
  copied=$(($(metric catchup_copied_total) - before_copied))
  diag "$2: caught up in $took ms, $messages messages, $copied records and chunks copied"
}

three_copies() {
  local node
  copies=0
  for node in 1 2 3 4 5; do
    copies=$((copies + $(sql "$node" "select count(*) from record where dir = '$missed'")))
  done
  [ "$copies" -eq $((3 * keys)) ]
}

declare -A messages_of
for stored in ${CATCHUP_STORES:-1000 $(sized 10000 40000)}; do
  store=$work/store-$stored
  diag "$stored keys: loaded $("$load" "$store" 5 3 "$stored")"
  mount_store history=0 || exit 1 # An automatic snapshot would be one more record that the node misses.
  mkdir "$mnt/missed"
  missed=$(dir_of missed)
  sync "$mnt" # This stores the directory's times, which would otherwise be written a second later.
  within 300 is_durable
  set_state 3 down
  is "$(state 3)" down "$stored keys: node 3 is down"
  if write_keys 0 "$keys"; then
    ok "$stored keys: $keys keys are written while node 3 is down"
  else
    not_ok "$stored keys: $keys keys are written while node 3 is down"
  fi
  sync "$mnt/missed"
  within 300 is_durable
  catch_up "$stored" "$stored keys" || exit 1
  messages_of[$stored]=$messages
  # The node is a replica of three in five keys, and it can receive each key from all three nodes that have it.
  passes "$stored keys: catch-up copies little more than the node missed" \
    test "$copied" -ge $((keys / 2)) -a "$copied" -le $((keys * 2))
  passes "$stored keys: catch-up needs fewer messages ($messages) than there are missed keys" \
    test "$messages" -lt "$keys"
  within 300 is_durable
  # The copies on the stand-ins are removed a little later.
  within 300 three_copies
  is "$copies" $((3 * keys)) "$stored keys: each missed key ends up with exactly three copies"
  # Comparing all rows of a large store takes longer than anything else here.
  [ "$stored" -gt 10000 ] || agreement 3 "$stored keys: all replicas have the same rows"
  set_state 3 down
  within 300 is_durable
  catch_up "$stored" "$stored keys, nothing missed" || exit 1
  is "$copied" 0 "$stored keys: nothing is copied to a node that missed nothing"
  unmount_store
done
smallest='' largest=''
for messages in "${messages_of[@]}"; do
  [ -n "$smallest" ] && [ "$smallest" -le "$messages" ] || smallest=$messages
  [ -n "$largest" ] && [ "$largest" -ge "$messages" ] || largest=$messages
done
passes "catch-up takes about as many messages in a large store as in a small one ($smallest to $largest)" \
  test "$largest" -le $((smallest + smallest / 4 + 50))
finish
