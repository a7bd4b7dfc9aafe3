#!/usr/bin/env bash
# Goal: a host renews its lease through etcd's gRPC proxy. Behind a load balancer, it leaves a member that refuses.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd single || exit 1

# renewals CODES: prints how many renewals the first member has ended with a status that matches CODES.
renewals() {
  python3 -c 'import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).read().decode())' \
    "$(member_url 1)/metrics" |
    grep -E "^grpc_server_handled_total.grpc_code=.($1).,grpc_method=.LeaseKeepAlive" |
    awk '{ sum += $NF } END { print sum + 0 }'
}
has_ended_renewals() { [ "$(renewals OK)" -ge 2 ]; }

mount_host direct lease=4s && echo value >"$work/direct/key" || exit 1
within 30 has_ended_renewals
is $? 0 "etcd counts a host's renewals as successful requests"
is "$(renewals 'Unavailable|Canceled')" 0 "etcd counts no renewal as a failed request"
unmount_host direct

# ---- the gRPC proxy ----
start_server proxy etcd grpc-proxy start --data-dir "$etcd_dir/proxy" --endpoints "$etcd_host:23791" \
  --listen-addr "$etcd_host:23910" --advertise-client-url "$etcd_host:23910"
within 60 listens 23910 || exit 1
etcd_endpoints=http://$etcd_host:23910 mount_host proxied lease=4s,prefix=/proxied || exit 1
sessions() { etcd_ctl get --prefix /proxied/fs/h/seat/ --keys-only; }
# Succeeds if one session has lasted for longer than its lease. A stall of the machine only starts the wait again.
outlasts_lease() {
  local now
  now=$(sessions)
  [ -n "$now" ] && [ "$now" = "$session" ] || session=$now since=$SECONDS
  ((SECONDS - since > 6))
}
session='' since=$SECONDS
exec {lock}>"$work/proxied/lock" && flock $lock || exit 1
within 40 outlasts_lease
is $? 0 "a session behind the gRPC proxy outlasts its lease"
exec {lock}>&-
unmount_host proxied
etcd_endpoints=http://$etcd_host:23910 mount_host proxied && mount_host direct prefix=/proxied || exit 1
is "$(host_status proxied .ownership)" owner "a mount through the proxy does not take etcd for a restored copy"
is "$(host_status direct .ownership)" owner "nor does a direct mount of a store that was created through the proxy"
unmount_host proxied
unmount_host direct
kill_server proxy

# ---- a load balancer ----
# A learner refuses requests, as a member without a leader does, and needs no partition of the network.
etcd_ctl member add m2 --learner --peer-urls "$(peer_url 2)" >/dev/null || exit 1
etcd_flags=(--initial-cluster "m1=$(peer_url 1),m2=$(peer_url 2)" --initial-cluster-state existing)
start_member 2
start_balancer() { # PORT-OF-THE-MEMBER
  echo "$1" >"$work/choice"
  start_server balancer python3 "$top/tests/mount/etcd/balancer.py" "$etcd_host" "$work/choice" 23911 23912
  within 60 listens 23912
}
start_balancer 23791 || exit 1
etcd_endpoints=http://$etcd_host:23911 request_timeout_ms=5000 mount_host one || exit 1
etcd_endpoints=http://$etcd_host:23911+http://$etcd_host:23912 request_timeout_ms=5000 mount_host two || exit 1
kill_server balancer && start_balancer 23792 || exit 1
for host in one two; do
  within 60 host_shows $host '.members | all(tostring | contains("learner"))' || exit 1
done
echo 23791 >"$work/choice"
for host in one two; do
  passes "a host with $host of the balancer's addresses leaves a member that refuses" \
    within 30 grep -q value "$work/$host/key"
  unmount_host $host
done
finish
