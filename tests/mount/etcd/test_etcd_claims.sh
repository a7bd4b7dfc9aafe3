#!/bin/bash
# Goal: when several hosts try to claim a job by rename, link, mkdir or a similar call, exactly one succeeds, also while
# etcd members are killed. JOBS is the number of jobs for each idiom, and KILLS is the most members that are killed
# meanwhile. IDIOMS is a regular expression that selects idioms by their names in claims.py.
# RACE_SECONDS limits the time for all idioms together, which then get fewer jobs. This run takes less than ten minutes:
#
#   JOBS=10000 KILLS=10000 RACE_SECONDS=480 WATCHDOG_SECONDS=900 bash tests/mount/etcd/test_etcd_claims.sh
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
claims=$top/tests/mount/etcd/claims.py

start_etcd && mount_host a || exit 1

# ---- host a renames a file between the two lookups of the same rename on another host ----

export HOLD_FILE=$work/hold
start_server relay python3 "$top/tests/lib/relay.py" "$etcd_host" 23911:23791
within 60 listens 23911 || exit 1
by_relay=http://$etcd_host:23911

etcd_endpoints=$by_relay mount_host b || exit 1
relay_points python3 "$claims" overtake "known caller" "$work/a" "$work/b"
unmount_host b

name="callers outside the daemon's PID namespace"
if needs_root "$name"; then
  start_server contained unshare --pid --fork --kill-child "$QUORUMFS" mount -f \
    -o "engine=etcd,endpoints=$by_relay,lease=3600s,timeout=${request_timeout_ms}ms" "$work/b"
  within 120 test -e "$work/b/.quorumfs/status" || exit 1
  relay_points python3 "$claims" overtake "$name" "$work/a" "$work/b"
  umount "$work/b"
  within 60 has_ended "$(server_pid contained)"
fi

# ---- three hosts race while members are killed ----

mount_host b && mount_host c read_leases || exit 1
python3 "$claims" race "${JOBS:-$(sized 6 20)}" "$work"/[abc] 3>&1 >"$work/races" 2>&1 &
racers=$!
echo $racers >>"$work/pids"
for ((kills = 0; kills < ${KILLS:-$(sized 1 2)}; kills++)); do
  # Every second victim is the leader. The next kill comes when the hosts have made progress.
  victim=$((1 + ($(etcd_leader) - 1 + kills % 2) % 3))
  kill_member $victim
  goal=$(($(host_status a .requests) + 200))
  until has_ended $racers || host_shows a ".requests >= $goal"; do sleep 0.2; done
  restart_member $victim || exit 1
  ! has_ended $racers || break
done
wait $racers
is $? 0 "all races have run, and $kills members were restarted meanwhile"
relay_points cat "$work/races"

for host in a b c; do unmount_host $host; done
finish
