#!/usr/bin/env bash
# Goal: the recipes in fs/doc/scripting.md for a cache and a heartbeat work as written.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"
request_timeout_ms=30000
mount_store || exit 1
ln -s "$mnt" "$work/kv"

cache=$(recipe "A cache")
first=$(HOME=$work sh -ec "$cache")
is "$(HOME=$work sh -ec "$cache")" "${first:-some output}" "a second call returns the cached output"
passes "the cached output expires" getfattr -n user.quorumfs.ttl "$mnt/report"
HOME=$work sh -c "$cache; cached ~/kv/failed 1h sh -c 'echo part; exit 7'" >/dev/null
is "$? $(ls "$mnt")" "7 report" "the output of a failed command is not cached"
setfattr -n user.quorumfs.ttl -v 1ms "$mnt/report"
within 60 test ! -e "$mnt/report"
passes "the command runs again after the key has expired" test "$(HOME=$work sh -ec "$cache")" != "$first"

HOME=$work sh -ec "$(recipe "A heartbeat") wait" &
worker=$!
echo $worker >>"$work/pids"
has_beaten_twice() { [ "$(grep -c 'put alive/worker-1$' "$mnt/.quorumfs/events")" -ge 2 ]; }
passes "a worker renews its key" within 60 has_beaten_twice
kill -KILL $worker
wait $worker 2>/dev/null
passes "the key of a killed worker disappears" within 60 test ! -e "$mnt/alive/worker-1"
finish
