#!/usr/bin/env bash
# Goal: a mount recovers from an outage although an etcd of another cluster answers at one of its endpoints, as after
# the reinstallation of a machine. It stops only if all endpoints have been replaced.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd single || exit 1
etcd_endpoints+=+$(member_url 2)
mount_host a && echo value >"$work/a/key" || exit 1

start_stray() { # N
  local etcd_flags=(--initial-cluster "m$1=$(peer_url "$1")" --initial-cluster-token stray)
  start_member "$1" && await_member "$1"
}
has_failed() { host_shows a ".members[$1 - 1].state == \"failed\""; }
range_requests() {
  curl -s "$(member_url "$1")/metrics" | awk '/^grpc_server_started_total.*"Range"/ { print $2 }'
}
has_served() { [ "$(range_requests "$1")" -ge "$2" ]; }
# Two probes condemn a member, and the third shows that the host has seen their answers.
await_probes() { within 60 has_served "$1" $(($(range_requests "$1") + 3)); }

kill_member 1 && within 60 has_failed 1 && start_stray 2 && await_probes 2 && restart_member 1 || exit 1
is "$(cat "$work/a/key")" value "the mount recovers if a stray etcd appears during an outage"
advice=$("$QUORUMFS" status "$work/a" | grep -F "etcd at $(member_url 2)")
has "$advice" "is running but does not hold this store's data" "status says that a stray etcd runs at the endpoint"
is "$(grep -c "start etcd" <<<"$advice")" 0 "and does not advise starting one there"

kill_member 1 && within 60 has_failed 1 && await_probes 2 && restart_member 1 || exit 1
is "$(cat "$work/a/key")" value "and if it was there before"

kill_member 1 && rm -r "$etcd_dir/m1" && start_stray 1 || exit 1
passes "the mount stops once every endpoint belongs to another cluster" \
  within 60 host_shows a '.last_error | contains("wiped or restored")'
unmount_host a
finish
