#!/usr/bin/env bash
# Goal: a caller that is killed while it waits for a slow store harms neither the daemon nor a later write to the same
# names, and the same holds after a timeout. The cases are in killed_callers.py. In CI, sanitize-program runs this test.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=120000
overwrite_wait=60s
export QUORUMFS LATENCY_FILE=$work/latency

echo 0 >"$LATENCY_FILE"
if is_over_etcd; then
  start_server relay python3 "$top/tests/lib/relay.py" "$etcd_host" 23891:23791 23892:23792 23893:23793
  within 60 listens 23893 || exit 1
  store_options=${store_options/"$etcd_endpoints"/${etcd_endpoints//:2379/:2389}}
fi

program=$top/tests/mount/crashes/killed_callers.py

# The new mount has cached nothing, so that the calls also wait for reads.
remount() { unmount_store && mount_store faults; }

mount_store faults || exit 1
python3 "$program" "$mnt" prepare warm cold unmounted late || exit 1
relay_points python3 "$program" "$mnt" kill warm
relay_points python3 "$program" "$mnt" open-new-names
remount || exit 1
relay_points python3 "$program" "$mnt" kill cold
relay_points python3 "$program" "$mnt" kill-controls

# A daemon does not wait long for a slow store when it ends. It leaves the operations that are still pending to the exit
# of the process (qfs_coordinator_free()), so this one is checked for everything except leaks.
ASAN_OPTIONS=${ASAN_OPTIONS-}:detect_leaks=0 remount || exit 1
relay_points python3 "$program" "$mnt" abandon unmounted
kill -TERM "$daemon"
passes "the daemon ends while killed calls are waiting" within 120 dead "$daemon"
reap "$daemon"
is $? 0 "it ends in an orderly way"
echo 0 >"$LATENCY_FILE"

request_timeout_ms=1000 mount_store faults || exit 1
relay_points python3 "$program" "$mnt" append-after-timeouts
relay_points python3 "$program" "$mnt" time-out late
relay_points python3 "$program" "$mnt" keep-descriptors
remount || exit 1
for round in warm cold late; do
  relay_points python3 "$program" "$mnt" check $round
done
finish
