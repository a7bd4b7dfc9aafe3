#!/usr/bin/env bash
# Goal: `quorumfs sync` works on a host that may only read an encrypted store, and its copy outlasts an outage of etcd.
. "$(dirname "$0")/../../lib/tap.sh"
ENCRYPTED=1
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/sync.sh"
start_etcd single users || exit 1
{
  etcd_ctl user add web:secret-of-alice && etcd_ctl role add readers &&
    etcd_ctl role grant-permission readers --prefix read /quorumfs/ && etcd_ctl user grant-role web readers
} >/dev/null || exit 1
request_timeout_ms=30000 mount_host a && mount_host web login=web,ro,timeout=2s && cd "$work" || exit 1
reloads() { within 120 holds loaded "$1"; }
follow() { start_sync --batch 10ms "$work/web/app" local --exec 'cp local/current/port loaded'; }

mkdir a/app && echo 80 >a/app/port && random_bytes 2000000 >a/app/large
TMPDIR=$work/absent follow
passes "the read-only host publishes a copy, without a temporary file" reloads 80
passes "which has the decrypted values" diff -r a/app/ local/current/
echo 81 >a/app/port
passes "and follows another host" reloads 81

within 60 is_idle && kill_member 1
is "$(cat local/current/port)" 81 "the copy outlasts etcd"
kill_sync
fails_with 1 "quorumfs: " "a single attempt fails during the outage" quorumfs sync --once web/app local
rm loaded && follow
passes "a sync that starts during the outage reports it" complains "quorumfs: "
is "$(cat local/current/port) $(existing loaded)" "81 " "and leaves the copy and the service alone"
restart_member 1
passes "it resumes by itself" reloads 81
within 60 is_idle && restart_member 1 && within 120 quorumfs put a/app/port 82
passes "a change right after another outage is not missed" within 120 grep -qx 82 loaded
stop_sync
finish
