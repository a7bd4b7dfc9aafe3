#!/usr/bin/env bash
# Goal: keys expire in the same way for all hosts, and any host deletes them when the others are paused or dead.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
export QUORUMFS
agrees() { passes "$1" python3 "$top/tests/mount/crashes/expiry_model.py" "$work/model" "${SEED:-1} $1" "${@:2}"; }
start_etcd || exit 1
mount_host a && mount_host b && mount_host c read_leases || exit 1
agrees "operations on three hosts agree with the model" "$(scaled 400)" "$work"/{a,b,c}
kill_host a
daemon=${host_pid[b]} pause_daemon
agrees "keys expire while one host is dead and one is paused" 0 "$work/c"
agrees "the remaining host renews and clears deadlines" "$(scaled 100)" "$work/c"
kill -CONT "${host_pid[b]}"
kill_member 3
agrees "the paused host deletes nothing by its outdated deadlines" "$(scaled 200)" "$work"/{b,c}
unmount_host c
agrees "it takes over when the other host unmounts" 0 "$work/b"
indexed() { etcd_ctl get --prefix --keys-only "" | grep -c data/x/; }
"$QUORUMFS" put -q "$work/b/long" x --ttl 1h
is "$(indexed)" "$(getfattr -R -n user.quorumfs.ttl "$work"/b/* 2>/dev/null | grep -c ttl=)" \
  "etcd has one index key for each deadline"
finish
