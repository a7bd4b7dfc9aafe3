#!/usr/bin/env bash
# Goal: hosts elect a leader with `quorumfs lock`. A leader whose host fails is stopped before its successor starts.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/lock.sh"

start_etcd single && mount_host a && mount_host b || exit 1
contend "$work"/{a,b}{,,,,}

mount_host detached lease=10s || exit 1
# shellcheck disable=SC2016
"$QUORUMFS" lock "$work/detached/service" sh -c 'sleep 600 >/dev/null 2>&1 & echo $! >"$0"' "$work/service"
cat "$work/service" >>"$work/pids"
mount_host frozen lease=10s || exit 1
start_candidate "$work/frozen"
takes_over "a leader is elected"
is "$("$QUORUMFS" lock --wait 10s "$work/a/leader" echo ran; echo $?)" 123 \
  "another host waits in vain for a whole lease"
passes "the leader has outlasted its first deadline" alive "$actor"
is "$("$QUORUMFS" lock -n "$work/a/service" true; echo $?)" 123 "so has a service that a command left running"
expire_host detached
passes "that service is stopped when its lease is revoked" within 60 dead "$(cat "$work/service")"

start_candidate "$work/a"
daemon=${host_pid[frozen]} pause_daemon
takes_over "a leader is stopped and replaced while its daemon is frozen"
no_overlap
kill -CONT "${host_pid[frozen]}"
reports_loss "$previous" "no renewal"

# These locks vanish without notice, so a stall of one second would use up the margin.
start_candidate "$work/b"
expire_host a
takes_over "a leader is replaced when its lease is revoked"
! is_timed || no_overlap
reports_loss "$previous" "session has ended"

start_candidate "$work/a"
unmount_host b
takes_over "a leader is replaced when its daemon is terminated"
! is_timed || no_overlap
reports_loss "$previous" "daemon has ended|session has ended"

mount_host b && rm "$work/b/leader" || exit 1
reports_loss "$holder" "removed or replaced"

lease=10s
! is_timed || lease=2s
mount_host brief lease=$lease || exit 1
start_candidate "$work/brief"
takes_over "a host with a lease of $lease can lead"
pause_member 1
passes "a leader is stopped while etcd does not answer" within 60 dead "$actor"
resume_member 1
reports_loss "$holder" "no renewal|session has ended"
finish
