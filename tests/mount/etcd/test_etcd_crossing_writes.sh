#!/usr/bin/env bash
# Goal: if another host writes between two calls of a program, a reader still gets a whole value and the true end, and
# a writer erases nothing. The checks are in crossing_writes.py.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
overwrite_wait=60s
start_etcd single && mount_host a && mount_host b && mount_host leased read_leases || exit 1
for host in a leased; do relay_points python3 "$top/tests/mount/etcd/crossing_writes.py" "$work/$host" "$work/b"; done
finish
