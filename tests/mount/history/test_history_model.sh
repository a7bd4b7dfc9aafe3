#!/usr/bin/env bash
# Goal: a snapshot taken under four concurrent writers matches a model of the store at that time (history_model.py). It
# stays unchanged whatever happens to the store afterwards.
. "$(dirname "$0")/../../lib/tap.sh"
overwrite_wait=60s
request_timeout_ms=30000
export top
model() { python3 "$top/tests/mount/history/history_model.py" "$mnt" "$QUORUMFS" "$1" "$work/saved"; }
is_healthy() {
  "$QUORUMFS" status "$mnt" | head -1 | grep -q ^HEALTHY && ! "$QUORUMFS" status "$mnt" | grep -q ^rebalance
}
# The kernel caches what it has read from a snapshot, so each check uses a new mount.
check_after_remount() { # NAME [OPTIONS]
  unmount_store
  mount_store "snapshot_interval=300ms${2:+,$2}" || exit 1
  passes "$1" model check
}

mount_store snapshot_interval=300ms || exit 1
passes "each snapshot shows a state from between the start and end of its mkdir" model write
kill_daemon
mount_store snapshot_interval=300ms || exit 1
passes "snapshots are unchanged after kill -9" model check
passes "undelete and restore match the model after kill -9" model undo
"$QUORUMFS" gc --history "$mnt" >/dev/null && "$QUORUMFS" gc "$mnt" >/dev/null
check_after_remount "snapshots are unchanged after the history is removed and garbage is collected"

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
passes "nodes that were down or replaced have all snapshots" model check
passes "undelete and restore match the model on nodes that were down or replaced" model undo
set_state 4 up && set_state 5 up
within 120 is_healthy
check_after_remount "snapshots are unchanged after all nodes return"

check_after_remount "snapshots are unchanged during a resize to 3 nodes and 2 replicas" nodes=3,replicas=2
within 120 is_healthy
check_after_remount "snapshots are unchanged after the resize to 3 nodes and 2 replicas"
check_after_remount "snapshots are unchanged during a resize to 7 nodes and 4 replicas" nodes=7,replicas=4
within 120 is_healthy
check_after_remount "snapshots are unchanged after the resize to 7 nodes and 4 replicas"
has "$("$QUORUMFS" scrub --json "$mnt")" '"repaired_rows":0' "scrub finds that the replicas agree on the history"

repaired=$(status_number repaired_records) # Any read of a corrupt row repairs it, even before the scrub.
set_state 1 down
edit_replica 1 "update record set data = 'rot' where dir like '/past/%' and kind = 1 and rowid % 3 = 0"
set_state 1 up
within 120 is_healthy
"$QUORUMFS" scrub "$mnt" >/dev/null
passes "corrupt historical versions are repaired" test "$(status_number repaired_records)" -gt "$repaired"
check_after_remount "snapshots are unchanged after the repair"
unmount_store
finish
