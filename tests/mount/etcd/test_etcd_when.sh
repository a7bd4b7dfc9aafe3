#!/usr/bin/env bash
# Goal: over etcd, each form of WHEN means the same to every command, also on a read-only mount.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/mount/history/when.sh"
request_timeout_ms=30000
table='form get      get-several get-tree    diff        restore     restore-tree undelete
name      1           1           1           1           1           1           unsupported
time      1           1           1           1           1           1           unsupported
local     1           1           1           1           1           1           unsupported
gap       2           2           2           2           2           2           unsupported
entry     2           usage       usage       usage       2           not-found   2
previous  2           usage       usage       usage       2           not-found   2
now       3           3           3           usage       3           3           failed
age       3           3           3           3           3           3           unsupported
future    usage       usage       usage       usage       usage       usage       unsupported
unknown   unsupported unsupported unsupported unsupported unsupported unsupported unsupported
path      usage       usage       usage       usage       usage       usage       usage'
mark() { readlink .quorumfs/at/-0s; }
start_etcd single && mount_host a compact=0 && cd "$work/a" && prepare_forms mark || exit 1
check_forms "writable" "$table"
fails_with 2 "a store in etcd has no nodes" "get --replicas says why it cannot work" "$QUORUMFS" get --replicas app/a
cd / && unmount_host a && mount_host a compact=0,ro && cd "$work/a" || exit 1
check_forms "read-only" "$table"
cd / && unmount_host a
finish
