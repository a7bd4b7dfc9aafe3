#!/usr/bin/env bash
# Goal: old revisions in etcd give way before the trash does. If the hosts may not compact, status warns and says what
# to do.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
# With this quota, the trash stops at 14.4 MiB.
start_etcd single --quota-backend-bytes=$((64 << 20)) && mount_host a compact=1d || exit 1
export a=$work/a
# overwrite COUNT: leaves 60 KB of old revisions each time.
overwrite() {
  for _ in $(seq "$1"); do dd if=/dev/urandom of="$a/state" bs=60000 count=1 status=none; done
}
undoes_rm() { echo work >"$a/$1" && rm "$a/$1" && "$QUORUMFS" undelete "$a/$1"; }
# etcd counts freed pages only after further writes.
has_shrunk() { touch "$a/beat" && host_shows a ".db_used_bytes < $((8 << 20))"; }

overwrite 170
passes "undelete works after many overwrites" undoes_rm first
is_compacted() { host_shows a '.compactions > 0' && has_shrunk; }
passes "the old revisions are compacted before the trash stops" within 120 is_compacted
overwrite 85
passes "undelete works after more overwrites than half of the limit holds" undoes_rm second

"$QUORUMFS" config -q "$a" compact=0
fills_up() { overwrite 10 && host_shows a .trash_suspended; }
within 120 fills_up
status=$("$QUORUMFS" status "$a")
has "${status%%$'\n'*}" "warning: the trash is suspended" "without compaction, the first line of status warns"
etcd_ctl compact "$(sed -n 's/.*the hosts do not compact.*etcdctl compact //p' <<<"$status")" >/dev/null
has_resumed() { has_shrunk && host_shows a '.trash_suspended | not'; }
within 120 has_resumed
passes "the advice makes the trash work again" undoes_rm third
unmount_host a
finish
