#!/usr/bin/env bash
# Goal: random operations on keys that expire agree with a model, while the daemon is killed and nodes crash or lose
# their data.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
export QUORUMFS
agrees() {
  passes "round $round: $1" \
    python3 "$top/tests/mount/crashes/expiry_model.py" "$work/model" "${SEED:-1} $round $1" "$2" "$mnt"
}
mount_store faults || exit 1
for ((round = 1; round <= ${ROUNDS:-$(sized 1 3)}; round++)); do
  node=$((round % 3 + 1))
  agrees "operations agree with the model" 200
  set_state $node crash
  agrees "they agree without node $node" 200
  agrees "keys expire without it" 0
  set_state $node up
  agrees "they agree while it catches up" 200
  within 60 is_up $node
  kill_daemon
  rm -r "$store/node-$node"
  mount_store faults || exit 1
  agrees "keys expire after a kill and the loss of the node's data" 0
  within 60 is_up $node
done
finish
