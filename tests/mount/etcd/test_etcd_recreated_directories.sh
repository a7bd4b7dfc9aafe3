#!/usr/bin/env bash
# Goal: a user's late call in or on her own directory never reaches a directory that root has created under the same
# name on another host. The cases are in recreated_directories.py, which also relays her host's traffic.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
needs_root "a late call does not reach a recreated directory" || finish

chmod 755 "$work"
start_etcd single && mount_host fast allow_other && mkdir -m 777 "$work/fast/shared" || exit 1
export QUORUMFS
relay_points python3 "$top/tests/mount/etcd/recreated_directories.py" "$etcd_host" "$work/fast" "$work/slow"

mount_host cached read_leases || exit 1
mkdir "$work/cached/d" && ls "$work/cached/d" && rmdir "$work/fast/d" && mkdir "$work/fast/d" || exit 1
mkdir -p "$work/cached/d" && echo x >"$work/cached/d/f"
is "$(cat "$work/fast/d/f")" x "a cached path leads into the recreated directory"
unmount_host cached
unmount_host fast
finish
