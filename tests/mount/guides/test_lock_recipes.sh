#!/usr/bin/env bash
# Goal: the recipes in fs/doc/scripting.md for leader election, fencing and a job queue work as written.
# shellcheck disable=SC2016
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"
request_timeout_ms=30000
mount_store || exit 1
ln -s "$mnt" "$work/kv"
export HOME=$work
cd "$work" || exit 1

printf '#!/bin/sh\necho $QUORUMFS_FENCE\n' >scheduler && chmod +x scheduler
old=$(sh -c "$(recipe "Leader election")")
new=$(sh -c "$(recipe "Leader election")")
passes "the next leader has a higher token" test "$new" -gt "$old"
write() { QUORUMFS_FENCE=$2 sh -c "$(recipe "Fencing"); fenced_put ~/kv/resource $1"; }
write first "$old" && write second "$new" && write third "$new"
is "$?" 0 "each leader writes with its token"
write late "$old"
is "$? $(cat "$mnt/resource")" "1 $new third" "the previous leader's write is refused"

queue() { sh -c "$(recipe "A job queue")"$'\n"$@"' sh "$@"; }
count() { find "$mnt/queue/$1" -type f | wc -l; }
is_empty "$(queue work echo ran 2>&1)" "an empty queue runs nothing"
echo 0 | queue submit
queue work false
is "$(count todo) $(count "done")" "1 0" "a job that fails stays in the queue"

queue work sh -c 'touch started; exec sleep 600' 2>/dev/null &
stuck=$!
within 60 test -e started
supervisor=$(getfattr --absolute-names --only-values -n user.lock-holder "$mnt"/queue/locks/* | cut -d' ' -f2)
for job in {1..20}; do echo "$job" | queue submit; done
workers=()
for _ in 1 2 3 4; do
  queue work cat >>results &
  workers+=($!)
done
wait "${workers[@]}"
is "$(sort -n results)" "$(seq 20)" "four workers run each job once, and skip the one that is in progress"
kill -KILL "$supervisor"
wait $stuck
flock "$mnt"/queue/locks/* true
is "$(queue work cat)" 0 "the job of a killed worker runs again"
is "$(count todo) $(count locks) $(count "done")" "0 0 21" "only the finished jobs are left"
finish
