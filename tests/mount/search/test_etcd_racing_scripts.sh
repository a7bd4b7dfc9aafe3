#!/usr/bin/env bash
# Goal: shell commands that race on two hosts give only results that ext4 could give. See racing_scripts.py.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
needs_root "racing scripts of two users" || finish
HANG_SECONDS=$WATCHDOG_SECONDS
chmod 755 "$work" && cp "$QUORUMFS" "$work/quorumfs" && start_etcd single || exit 1
for host in a b; do mount_host $host "allow_other${OVER_ETCD_OPTIONS:+,$OVER_ETCD_OPTIONS}" || exit 1; done
relay_points env QUORUMFS="$work/quorumfs" python3 "$top/tests/mount/search/racing_scripts.py" "${ROUNDS:-100}" \
  "$work/a" "$work/b"
unmount_host a
unmount_host b
finish
