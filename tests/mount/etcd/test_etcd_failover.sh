#!/usr/bin/env bash
# Goal: no write fails, is lost or is applied twice when the etcd member in use dies, stalls or is cut off. A mount
# refuses to continue with an etcd cluster that was restored from a snapshot or wiped.
# The request timeout is longer than the test waits, so a mount that merely waits for the timeout fails the test. The
# lengths of the pauses are only reported.
if [ -z "${OWN_NETWORK-}" ] && unshare -n ip rule add uidrange 1-1 dport 1 blackhole 2>/dev/null; then
  OWN_NETWORK=yes exec unshare -n bash "$0"
fi
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
if [ -n "${OWN_NETWORK-}" ]; then
  ip link set lo up && ip rule add pref 100 lookup local && ip rule del pref 0 || exit 1
  # Member N runs as the user 6000N, so that routing rules can identify its packets.
  etcd() {
    exec setpriv --reuid "6000${2#m}" --inh-caps +dac_override --ambient-caps +dac_override etcd "$@"
  }
fi
start_etcd || exit 1
request_timeout_ms=600000
mount_host a && mount_host b read_leases || exit 1

append_lines() {
  local line
  until [ -e "$work/stop" ]; do
    line=$(now_ms)
    echo "$line" >>"$work/a/lines" && echo "$line" >>"$work/acknowledged" || return
    sleep 0.02
  done
}
acknowledged() { wc -l <"$work/acknowledged"; }
has_acknowledged() { [ "$(acknowledged)" -ge "$1" ]; }
longest_pause() { # FROM-LINE
  awk -v from="$1" 'NR > from && $1 - last > max { max = $1 - last } { last = $1 }
    END { print max }' "$work/acknowledged"
}
is_at_leader() {
  host_shows a '.members | all(.state != "failed") and any(.in_use and .state == "leader")'
}

survives() { # FAULT REMEDY NAME
  local leader before
  leader=$(etcd_leader) before=$(acknowledged)
  "$1" "$leader" || exit 1
  within 120 has_acknowledged $(($(acknowledged) + 5))
  is $? 0 "writes continue when the etcd leader $3"
  diag "the longest pause: $(longest_pause "$before") ms"
  is "$(echo "$3" >"$work/a/key" && cat "$work/b/key")" "$3" "another host sees new writes after the leader $3"
  "$2" "$leader"
  within 120 is_at_leader
  is $? 0 "the mount uses all members again after the leader $3 and recovers"
}

cut_from_hosts() { ip rule add pref 1 dport "2379$1" blackhole; }
cut_from_peers() {
  ip rule add pref 1 dport "2380$1" blackhole && ip rule add pref 1 sport "2380$1" blackhole &&
    ip rule add pref 1 uidrange "6000$1-6000$1" dport 23801-23803 blackhole
}
restore_network() { while ip rule del pref 1 2>/dev/null; do :; done; }
stop_member() { kill -TERM "$(server_pid "m$1")"; }

append_lines &
writer=$!
within 120 has_acknowledged 2 && within 120 is_at_leader
is $? 0 "requests go to the etcd leader"
survives kill_member restart_member "is killed"
survives stop_member restart_member "shuts down"
survives pause_member resume_member "is paused"
if [ -n "${OWN_NETWORK-}" ]; then
  survives cut_from_hosts restore_network "is cut off from the hosts"
  survives cut_from_peers restore_network "is cut off from its peers"
else
  skip "writes continue when the etcd leader is cut off" "needs a network namespace with routing rules"
fi
touch "$work/stop"
wait $writer
is $? 0 "no write failed during the failovers"
passes "each acknowledged append is stored exactly once" cmp "$work/acknowledged" "$work/b/lines"
is "$(host_status a '.failovers > 0')" true "failovers are counted"
unmount_host b

# ---- etcd is restored or wiped ----
replace_cluster() { # COMMAND: creates the data directory of one member
  local member
  for member in 1 2 3; do kill_member $member && rm -r "$etcd_dir/m$member" && "$1" $member; done
  for member in 1 2 3; do start_member $member; done
}
restore() {
  "$(command -v etcdutl || echo etcdctl)" snapshot restore "$work/snapshot" --name "m$1" \
    --data-dir "$etcd_dir/m$1" --initial-advertise-peer-urls "$(peer_url "$1")" \
    --initial-cluster "m1=$(peer_url 1),m2=$(peer_url 2),m3=$(peer_url 3)" &>/dev/null
}
refuses_cluster() { # WHAT
  within 120 host_shows a '.last_error | contains("wiped or restored")'
  is $? 0 "status reports that etcd was $1"
  has "$("$QUORUMFS" status "$work/a")" "To fix: unmount the store and mount it again" \
    "status advises a remount after etcd was $1"
  passes "cached values are not served after etcd was $1" not cat "$work/a/key"
  passes "writes fail after etcd was $1" not mkdir "$work/a/new"
  has "$(cat "$work/a/.quorumfs/last-error")" "mount it again" "last-error advises a remount after etcd was $1"
  unmount_host a
}

echo saved >"$work/a/key"
member_ctl "$(etcd_leader)" snapshot save "$work/snapshot" &>/dev/null || exit 1
for value in {1..10}; do echo "$value" >"$work/a/key"; done
cat "$work/a/key" >/dev/null
replace_cluster restore
refuses_cluster restored
mount_host a || exit 1
is "$(cat "$work/a/key")" saved "a new mount sees the values of the restored etcd snapshot"
replace_cluster true
refuses_cluster wiped
finish
