#!/usr/bin/env bash
# Goal: transfers among 20 keys keep their sum under node crashes, `kill -9` and power failures, and every recursive get
# meanwhile shows that sum.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/transfers.sh"
request_timeout_ms=60000
live=$work/live disk=$work/disk
store=$live/store
mkdir "$live" && python3 "$top/tests/lib/powerloss.py" begin "$live" "$disk" || exit 1
preload powerloss.so QFS_LIVE="$live" QFS_DISK="$disk"
mount_store && open_accounts "$mnt/bank" || exit 1

ends=(kill drop torn)
for ((round = 0; round < ${ROUNDS:-$(sized 2 6)}; round++)); do
  end=${ends[round % 3]} node=$((1 + RANDOM % 5))
  start_transfers "$mnt/bank"{,,}
  await_transfers 5 && "$QUORUMFS" nodes -q "$mnt" $node crash && await_transfers 5 &&
    "$QUORUMFS" nodes -q "$mnt" $node up && await_transfers $((1 + RANDOM % 20))
  is $? 0 "round $round: transfers go on across a node's crash"
  kill_daemon
  stop_transfers
  [ "$end" = kill ] || python3 "$top/tests/lib/powerloss.py" cut "$live" "$disk" "$end" "$RANDOM" >>"$work/cuts" ||
    exit 1
  mount_store || exit 1
  sum_of "$mnt/bank" >>"$work/after"
done
is "$(uniq -c "$work/after" | xargs)" "$round 20 2000" "transfers keep their sum"
is "$(sort -u "$work/sums")" "20 2000" "every recursive get meanwhile shows that sum"
finish
