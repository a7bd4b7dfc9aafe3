#!/usr/bin/env bash
# Goal: after random changes, `undelete`, `restore` and `log` agree with a record of the earlier states (undo_model.py),
# across remounts, `gc` and `kill -9`. In the second half, the trash is too small, and `undelete` must name all that it
# lacks.
. "$(dirname "$0")/../../lib/tap.sh"
overwrite_wait=60s
request_timeout_ms=30000
export top
rounds=${ROUNDS:-$(sized 2 8)}
model() { python3 "$top/tests/mount/history/undo_model.py" "$mnt" "$QUORUMFS" "$work" "$@"; }
# The model advances this clock in place of the pauses between removals.
printf '%-31d\n' 0 >"$work/clock"
start() {
  QFS_CLOCK=$work/clock LD_PRELOAD=$(dirname "$QUORUMFS")/tests/lib/clockjump.so mount_store \
    snapshot_interval=1s,tombstone_grace=1s || exit 1
}
by_nothing() { :; }
by_remount() { unmount_store && start; }
by_kill() { kill_daemon; start; }
by_gc() { within 60 is_durable && "$QUORUMFS" gc "$mnt" >/dev/null; }
disturbances=(by_nothing by_remount by_kill by_gc)

start
budget=ample
for ((round = 0; round < rounds; round++)); do
  if [ "$round" = $((rounds / 2)) ]; then
    budget=tight
    "$QUORUMFS" config "$mnt" history_size=2M >/dev/null 2>&1
  fi
  disturbance=${disturbances[round % 4]}
  passes "round $round: restore and log match the model" model remove "${SEED:-1}-$round" $budget
  $disturbance
  passes "round $round: undelete matches the model, disturbed $disturbance" model undelete "${SEED:-1}-$round" $budget
done
unmount_store
finish
