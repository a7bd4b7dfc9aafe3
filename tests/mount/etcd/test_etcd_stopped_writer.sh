#!/usr/bin/env bash
# Goal: a write that began under a lock and outlives its host's session does not replace the write of the lock's next
# holder. If the lock survives, the write succeeds.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
request_timeout_ms=600000
kinds=(flock lockf command survivor)

start_etcd single && mount_host successor || exit 1
start_server relay python3 "$top/tests/lib/relay.py" "$etcd_host" 23891:23791
within 60 listens 23891 || exit 1

# hold KIND: locks the file KIND.lock, and unlocks it when the file $work/KIND.release appears.
hold() {
  local lock=$work/$1/$1.lock
  if [ "$1" = command ]; then
    exec "$QUORUMFS" lock "$lock" sh -c ": >$work/$1.held; exec sleep 1000" 2>/dev/null
  fi
  exec python3 - "$lock" "${1/survivor/flock}" "$work/$1" <<'END'
import fcntl, os, sys, time
file, lock = open(sys.argv[1], "r+"), getattr(fcntl, sys.argv[2])
lock(file, fcntl.LOCK_EX)
open(sys.argv[3] + ".held", "w")
while not os.path.exists(sys.argv[3] + ".release"):
    time.sleep(0.05)
lock(file, fcntl.LOCK_UN)
END
}
puts() { sed -n 's/^quorumfs_puts_total //p' "$work/$1/.quorumfs/metrics"; }
has_submitted() { [ "$(puts "$1")" -gt "${before[$1]}" ]; }

declare -A before writer descriptor
for kind in "${kinds[@]}"; do
  : >"$work/successor/$kind.lock"
  echo initial >"$work/successor/$kind.state"
  etcd_endpoints=${etcd_endpoints//:2379/:2389} mount_host "$kind" lease=10s || exit 1
  hold "$kind" &
  echo $! >>"$work/pids"
  within 60 test -e "$work/$kind.held" || exit 1
done
for kind in "${kinds[@]}"; do
  exec {fd}>>"$work/$kind/$kind.state"
  echo first >&$fd
  descriptor[$kind]=$fd before[$kind]=$(puts "$kind")
done

pause_process "$(server_pid relay)"
for kind in "${kinds[@]}"; do
  python3 -c "import os; os.write(${descriptor[$kind]}, b'late\n')" 2>/dev/null &
  writer[$kind]=$!
  within 60 has_submitted "$kind" || exit 1
done
touch "$work"/{flock,lockf}.release
for kind in flock lockf command; do
  method=${kind/command/flock}
  python3 - "$work/successor/$kind" "$method" <<'END'
import fcntl, sys
with open(sys.argv[1] + ".lock", "r+") as lock:
    getattr(fcntl, sys.argv[2])(lock, fcntl.LOCK_EX)
    with open(sys.argv[1] + ".state", "w") as state:
        state.write("successor\n")
END
done
passes "the sessions end" within 120 host_shows successor '.hosts | length == 1'
kill -CONT "$(server_pid relay)"

for kind in flock lockf command; do
  wait "${writer[$kind]}"
  is "$? $(cat "$work/successor/$kind.state")" "1 successor" "$kind: the late write fails, and the successor's stays"
done
wait "${writer[survivor]}"
is "$? $(cat "$work/successor/survivor.state")" $'0 initial\nfirst\nlate' "a write whose lock has survived succeeds"
touch "$work/survivor.release"
finish
