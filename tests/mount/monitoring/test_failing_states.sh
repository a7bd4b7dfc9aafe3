#!/usr/bin/env bash
# Goal: while writes keep failing or hanging, no report calls the store healthy, and afterwards all do. The test is
# slow, because a disk counts as hung only after 15 seconds.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/disk_faults.sh"
. "$top/tests/lib/health.sh"
mount_store metrics=0 && write_synced file || exit 1
recovers() { # NAME
  passes "writes succeed $1" within 60 write_synced file
  expect_health 0 HEALTHY "the store is healthy $1"
}
health_is 0 HEALTHY "a new store is healthy"

"$QUORUMFS" nodes -q "$mnt" 1 2 3 crash
fails_with 1 "Host is down" "a write fails with too few nodes" write_synced file
expect_health 2 "writes fail until 3 of 5 nodes are up" "too few nodes are reported"
"$QUORUMFS" nodes -q "$mnt" 1 2 3 up
recovers "when the nodes are back"

"$QUORUMFS" config -q "$mnt" size=1M
random_bytes 2M >"$work/large"
fails_with 1 "No space left" "a write fails at the size limit" write_synced large "$work/large"
for ((i = 0; i < 1000; i++)); do head -c 4000 "$work/large" 2>/dev/null >"$mnt/small$i" || break; done
passes "the size limit is reported" within 60 not grep -q '^quorumfs_health 0' "$mnt/.quorumfs/metrics"
"$QUORUMFS" config -q "$mnt" size=0
recovers "without the limit"

fault ws "$EIO" "$store/node-"
passes "writes fail while the disk returns errors" within 60 not write_synced file
expect_health 2 "CANNOT WRITE" "a disk that returns errors is reported"
fault -
recovers "when the errors end"

# hang CALLS NAME: blocks these calls on all nodes while a program writes and syncs.
hang() {
  fault "$1" 0 "$store/node-"
  write_synced file &
  local writer=$!
  expect_health 2 "is not responding" "a disk on which $2 is reported"
  passes "the writer is still waiting" alive $writer
  fault -
  wait $writer
  is $? 0 "the write succeeds when the disk responds"
  recovers "after that"
}
hang ws "all writes hang"
hang s "only syncs hang"

# After a mount, neither the daemon nor the kernel has the names in its cache.
mkdir "$mnt/dir" && for i in {1..300}; do random_bytes 1000 >"$mnt/dir/$i"; done
unmount_store && mount_store metrics=0 && within 60 reports 0 HEALTHY && within 60 is_durable || exit 1
stat "$mnt/dir" >/dev/null
fault r 0 "$store/node-"
write_synced dir/150 &
writer=$!
expect_health 2 "is not responding" "a disk on which only reads hang is reported"
passes "the writer is still waiting for its lookup" alive $writer
fault -
wait $writer
recovers "when reads return"

# mount_store would put .quorumfs into the kernel's cache.
unmount_store
: >"$work/out"
"$QUORUMFS" mount -f -o "store=$store,metrics=0" "$mnt" >"$work/out" 2>>"$work/log" &
daemon=$!
echo $daemon >>"$work/pids"
within 60 grep -q ^mounted "$work/out" && write_synced file || exit 1
fault ws 0 "$store/node-"
mkdir "$mnt/new" &
writer=$!
within 60 grep -q '^request_wait_answer' /proc/$writer/wchan
HANG_SECONDS=60 fails_with 3 "a call in the top directory has not returned" \
  "status does not hang behind a creation in the top directory" "$QUORUMFS" status "$mnt"
fault -
wait $writer
recovers "when the creation has ended"

fault ws 0 "$store/node-2/"
write_synced file
sleep 16
passes "writes succeed while one node's disk hangs" write_synced file
passes "that disk is not said to stop writes" test "$(metric health)" -lt 2
fault -
recovers "when that disk responds"

# The daemon is paused with requests in progress, for longer than a disk may take.
fault ws 0 "$store/node-"
write_synced file &
writer=$!
within 60 eval 'metric "node_lag_operations{.*}" | grep -qv ^0'
pause_daemon
sleep 16
kill -CONT "$daemon"
is "$(grep -c 'is not responding' "$mnt/.quorumfs/status")" 0 "a pause of the machine is not taken for a hung disk"
fault -
wait $writer
recovers "after the pause"

port=$(sed -n 's|^metrics .*:\([0-9]*\)/.*|\1|p' "$mnt/.quorumfs/status")
scrape() { # Prints the HTTP status.
  exec {client}<>"/dev/tcp/127.0.0.1/$port"
  printf 'GET /metrics HTTP/1.0\r\n\r\n' >&"$client"
  timeout 60 cat <&"$client" | sed -n '1s/^HTTP[^ ]* \([0-9]*\).*/\1/p'
}
is "$(scrape)" 200 "a scrape succeeds while the store is mounted"
exec {held}<"$mnt/file"
"$QUORUMFS" umount -q --lazy "$mnt"
"$QUORUMFS" status "$mnt" >/dev/null 2>&1
is "$? $(scrape)" "3 503" "status and a scrape both fail while only an open file keeps the daemon running"
exec {held}<&-
finish
