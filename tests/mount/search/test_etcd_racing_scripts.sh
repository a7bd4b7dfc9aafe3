#!/usr/bin/env bash
# Goal: shell commands that race on two hosts give only results that ext4 could give. See racing_scripts.py.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/mount/search/search.sh"
needs_root "racing scripts of two users" || finish
chmod 755 "$work" && cp "$QUORUMFS" "$work/quorumfs" && start_etcd single || exit 1
for host in a b; do mount_host $host "allow_other${OVER_ETCD_OPTIONS:+,$OVER_ETCD_OPTIONS}" || exit 1; done
QUORUMFS=$work/quorumfs search racing_scripts "${ROUNDS:-$(sized 20 80)}" "$work/a" "$work/b"
unmount_host a
unmount_host b
finish
