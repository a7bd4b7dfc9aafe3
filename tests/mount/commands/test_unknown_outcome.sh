#!/usr/bin/env bash
# Goal: put, delete and session give the status 4 if a key may have changed, and 1 only if it has not.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
mount_store || exit 1
key=$mnt/key

"$QUORUMFS" put "$key" unprinted >/dev/full 2>&1
is "$? $(cat "$key")" "4 unprinted" "an applied put that cannot print its result exits with 4"
"$QUORUMFS" put "$key" superseded --timestamp 1 >/dev/full 2>&1
is "$? $(cat "$key")" "1 unprinted" "a superseded one exits with 1"
exec {broken}> >(true) && wait $!
env --default-signal "$QUORUMFS" delete "$key" 1>&"$broken" 2>/dev/null
is "$? $(ls "$mnt")" "4 " "a delete that prints to a closed pipe exits with 4"

# put_around PAUSE FAULT: runs the fault just before (QFS_PAUSES) or just after (QFS_PAUSES_AFTER_WRITE) a put sends its
# request. Returns the status of the put.
is_stopped() { grep -q '^State:.T' "/proc/$1/status"; }
put_around() {
  local put
  env LD_PRELOAD="$(dirname "$QUORUMFS")/tests/lib/stepfault.so" "$1=1" "$QUORUMFS" put "$key" new 2>"$work/said" &
  put=$!
  within 60 is_stopped $put && "$2"
  kill -CONT $put
  wait $put
}

echo old >"$key"
put_around QFS_PAUSES kill_daemon
is $? 1 "a put exits with 1 if the daemon dies before it has the value"
mount_store || exit 1
is "$(cat "$key")" old "the key is then unchanged"
put_around QFS_PAUSES_AFTER_WRITE kill_daemon
is $? 4 "it exits with 4 if the commit gets no answer"
has "$(<"$work/said")" "the outcome is unknown" "and says so"

# The session refuses the first line, which has made it read the others, and joins the next three. When it continues,
# the store is back and would accept them again.
mount_store || exit 1
jq -nc '{}, ("a", "b", "c" | {txn: [{key: ., value: "joined"}]}), {get: "a"}' >"$work/lines"
env LD_PRELOAD="$(dirname "$QUORUMFS")/tests/lib/stepfault.so" QFS_PAUSES_AFTER_WRITE=1 \
  "$QUORUMFS" session "$mnt" <"$work/lines" >"$work/replies" &
session=$!
within 60 is_stopped $session || exit 1
kill_daemon
mount_store || exit 1
echo later | tee "$mnt"/{a,b,c} >/dev/null
continues_to_end() { ! kill -CONT $session || dead $session; }
within 60 continues_to_end
is "$(jq .status "$work/replies" | xargs)" "2 4 4 4 0" \
  "each line that a session has joined gets the status 4, and the next line is served"
is "$(cat "$mnt"/{a,b,c} | xargs)" "later later later" "none of these lines is repeated"
unmount_store

has_nodes "a put that times out" || finish
cut_links() { for node in "$mnt"/.quorumfs/nodes/*; do echo 1 >"$node/drop"; done; }
# The commit must begin before the daemon misses its nodes. A slow machine gets more time for that.
for request_timeout_ms in 2000 10000 60000; do
  mount_store faults || exit 1
  put_around QFS_PAUSES_AFTER_WRITE cut_links
  status=$?
  kill_daemon
  grep -q "Host is down" "$work/said" || break
done
has "$status $(<"$work/said")" "4 quorumfs: $key: Connection timed out" "a put that times out exits with 4"
finish
