#!/bin/bash
# Goal: the history of each key is linearizable (histories.py) while three mounts use the same keys, etcd members are
# killed, and hosts are cut off or stopped.
# OPERATIONS=100000 gives a long run. TIMED=1 adds the reads that can be checked only if they were fast.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
operations=${OPERATIONS:-2000}
request_timeout_ms=30000

mount_by_relay() { # NUMBER OPTIONS
  local url=http://$etcd_host:239$1
  start_server "relay$1" python3 "$top/tests/lib/relay.py" "$etcd_host" \
    "239${1}1:23791" "239${1}2:23792" "239${1}3:23793"
  within 60 listens "239${1}3" && etcd_endpoints=${url}1+${url}2+${url}3 mount_host "h$1" "$2"
}
writes() { echo x >"$work/$1/probe"; }
all_write() { writes h1 && writes h2 && writes h3; }
recovers() { # FROM-WHAT
  within 120 all_write || not_ok "all hosts write again after $1"
  sleep $((1 + operations / 20000))
}

lose_member() { # NUMBER WHAT
  local began
  kill_member "$1"
  began=$(now_ms)
  within 120 writes h1
  diag "writes resume $(($(now_ms) - began)) ms after the death of $2"
  restart_member "$1"
  recovers "the death of $2"
}
stop_past_lease() { # PID WHAT
  kill -STOP "$1"
  sleep 3.2
  kill -CONT "$1"
  recovers "$2"
}

start_etcd && mount_by_relay 1 lease=2s,read_leases && mount_by_relay 2 lease=2s,read_leases &&
  mount_by_relay 3 lease=2s || exit 1
python3 "$top/tests/mount/etcd/histories.py" "$operations" "$work/stop" "$work"/h[123] \
  >"$work/verdict" 2>&1 &
judge=$!
echo $judge >>"$work/pids"
within 120 grep -q begun "$work/verdict"
recovers "the start"

for ((round = 0; ; round++)); do
  lose_member "$(etcd_leader)" "the leader"
  stop_past_lease "$(server_pid "relay$((1 + round % 3))")" "a host was cut off"
  lose_member $((1 + $(etcd_leader) % 3)) "a follower"
  stop_past_lease "${host_pid[h$((1 + (round + 1) % 3))]}" "a host was stopped"
  if grep -q enough "$work/verdict" || has_ended $judge; then break; fi
done
touch "$work/stop"
wait $judge
is $? 0 "each key's history is linearizable, and no line is lost"
diag "$(grep -vx 'begun\|enough' "$work/verdict")"
for host in h1 h2 h3; do unmount_host $host; done
finish
