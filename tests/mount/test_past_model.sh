#!/usr/bin/env bash
# Goal: a snapshot taken under four concurrent writers matches a model of the store at that time (past_model.py). It stays
# unchanged whatever happens to the store afterwards.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
export top
model() { python3 "$top/tests/mount/past_model.py" "$mnt" "$QUORUMFS" "$1" "$work/saved"; }
is_healthy() { "$QUORUMFS" status "$mnt" | head -1 | grep -q ^HEALTHY && ! "$QUORUMFS" status "$mnt" | grep -q ^moving; }
# The kernel caches what it has read from a snapshot, so each check uses a new mount.
check_anew() { # NAME [OPTIONS]
  unmount_store
  mount_store "history_step=300${2:+,$2}" || exit 1
  passes "$1" model check
}

mount_store history_step=300 || exit 1
passes "each snapshot is a state between its mkdir's beginning and end" model write
kill_daemon
mount_store history_step=300 || exit 1
passes "and stays so after kill -9" model check
"$QUORUMFS" gc --past "$mnt" >/dev/null && "$QUORUMFS" gc "$mnt" >/dev/null
check_anew "after all automatic moments have ended, and garbage was collected"

set_state 2 down
passes "snapshots are made while a node is down" model write
set_state 2 up
within 120 is_healthy
for node in 1 3; do
  set_state $node down
  rm -r "$store/node-$node"
  set_state $node up
  passes "node $node is replaced" within 120 is_healthy
done
set_state 4 down && set_state 5 down
passes "those that were away or replaced have all" model check
set_state 4 up && set_state 5 up
within 120 is_healthy
check_anew "with all nodes again"

check_anew "while the store moves to 3 nodes and 2 replicas" nodes=3,replicas=2
within 120 is_healthy
check_anew "and when it has"
check_anew "while it moves to 7 and 4" nodes=7,replicas=4
within 120 is_healthy
check_anew "and when it has, too"
has "$("$QUORUMFS" scrub --json "$mnt")" '"mended_rows": 0' "the replicas agree on the past"

mended=$(status_number mended_records) # Any read of a corrupt row repairs it, even before the scrub.
set_state 1 down
sqlite3 "$store/node-1/replica.db" "update record set data = 'rot' where dir like '/past/%' and kind = 1 and rowid % 3 = 0"
set_state 1 up
within 120 is_healthy
"$QUORUMFS" scrub "$mnt" >/dev/null
passes "past versions that rot are mended" test "$(status_number mended_records)" -gt "$mended"
check_anew "and are right"
unmount_store
finish
