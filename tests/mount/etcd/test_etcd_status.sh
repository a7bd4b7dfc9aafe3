#!/usr/bin/env bash
# Goal: status, metrics, top and last-error report the state of a store in etcd, and the remedies that they suggest
# work.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd --quota-backend-bytes=$((64 << 20)) || exit 1
request_timeout_ms=30000
mount_host small prefix=/small,compact=0 && start_s3 || exit 1
mount_host a compact=0 && mount_host b compact=0 || exit 1
a=$work/a small=$work/small

json() { "$QUORUMFS" status --json "${2:-$a}" | jq -r "$1"; }
metric() { sed -n "s/^quorumfs_$1 //p" "$a/.quorumfs/metrics"; }
says() { # EXIT-STATUS WORDS MOUNT
  "$QUORUMFS" status -v "$3" >"$work/status" 2>&1
  [ $? -eq "$1" ] && grep -qF "$2" "$work/status"
}
expect_status() { # EXIT-STATUS WORDS [MOUNT]
  local name="status exits with $1: $2"
  if within 120 says "$1" "$2" "${3:-$a}"; then ok "$name"; else not_ok "$name" "$(cat "$work/status")"; fi
}
names_leader() {
  [ "$(json '.members[] | select(.state == "leader").endpoint')" = "$(member_url "$(etcd_leader)")" ]
}

echo blue >"$a/colour"
expect_status 0 "HEALTHY: 3 of 3 etcd members are up; 2 hosts have the store mounted"
has "$(cat "$work/status")" "$HOSTNAME:$a (this host)" "status lists this host"
is "$(json '.hosts[] | select(.this | not).name')" "$HOSTNAME:$work/b" "status lists the other host"
version=$("$QUORUMFS" --version | sed -n '1s/^quorumfs //p')
is "$(json '[.hosts[].version] | join(" ")')" "$version $version" "status --json has the version of each host"
is "$(grep -cE " $version +$HOSTNAME:" "$work/status")" 2 "status shows the version of each host"
within 60 names_leader
is $? 0 "status identifies the etcd leader"
is "$(json '[.lease_left_ms, .write_us, .db_bytes, .revision, .requests] | all(. > 0)')" true \
  "status reports the lease, latency, database size, revision and request count"
is "$(json .quota_bytes) $(metric etcd_quota_bytes)" "67108864 67108864" "status and metrics report etcd's quota"
is "$(grep -ciF -e node -e replica -e "$s3_secret" "$work/status")" 0 "status mentions no nodes, replicas or secrets"
top_shows_all() { # The caller retries, because a member that answers late is briefly shown as failed.
  "$QUORUMFS" top -n 1 -d 0.1s "$a" >"$work/top"
  [ "$(grep -cE "^(leader|follower) .*$etcd_host|$HOSTNAME:|% of quota" "$work/top")" = 6 ]
}
within 60 top_shows_all
is $? 0 "top shows members, hosts and the quota"
mapfile -t names < <(sed '1,/name: quorumfs-etcd/d' "$top/fs/dist/monitoring/alerts.yml" |
  grep -oE 'quorumfs_\w+' | sort -u)
for name in "${names[@]}"; do
  passes "the metric $name, which an alert uses, exists" grep -q "^${name}[ {]" "$a/.quorumfs/metrics"
done

for command in nodes "scrub --quick" partition; do
  fails_with 1 "not supported by the etcd engine" "$command is refused for a store in etcd" "$QUORUMFS" $command "$a"
done
fails_with 1 '"unsupported"' "nodes --json reports the error code 'unsupported'" "$QUORUMFS" nodes --json "$a" 1 down
fails_with 1 "not supported" "writing quick to .quorumfs/scrub is refused" bash -c "echo quick >$a/.quorumfs/scrub"
has "$(cat "$a/.quorumfs/last-error")" "not supported by the etcd engine" \
  "last-error says that a quick scrub does not apply to etcd"
fails_with 1 "not supported" "creating a snapshot is refused for a store in etcd" mkdir "$a/.quorumfs/snapshots/monday"
has "$(cat "$a/.quorumfs/last-error")" "snapshots are not supported" \
  "last-error says that a store in etcd keeps no snapshots"
fails_with 2 "not supported" "listing named snapshots is refused for a store in etcd" ls "$a/.quorumfs/snapshots"
for command in "snapshot list" "snapshot create x" "snapshot delete x" "diff monday --" "restore --at monday"; do
  # shellcheck disable=SC2086 # The command has several words.
  fails_with 1 "snapshots are not supported" "$command says that a store in etcd keeps no snapshots" \
    "$QUORUMFS" $command "$a"
done
fails_with 1 "not certain" "a time without a revision only leads to offers" \
  "$QUORUMFS" restore --json --at 1h "$a/colour"
fails_with 2 "No such file" "a store in etcd has no per-node key listing" ls "$a/.quorumfs/nodes/1/keys"
fails_with 1 "not supported" "a store in etcd has no replicas xattr" getfattr -n user.quorumfs.replicas "$a/colour"

"$QUORUMFS" delete -q -t 9 "$a/deleted"
is "$("$QUORUMFS" put -t 5 "$work/b/deleted" old)" "superseded by 9" \
  "a tombstone supersedes an older put from another host"
is "$("$QUORUMFS" gc "$a")" "purged 1 tombstone" "gc purges the tombstone"
is "$("$QUORUMFS" put -t 5 "$work/b/deleted" old)" applied "the older put is applied after the tombstone is purged"

random_bytes 1000000 >"$work/long"
mount_host hasty timeout=10000ms,compact=0 || exit 1
kill_s3
fails_with 1 "object store" "put of a large value fails while the object store is down" \
  "$QUORUMFS" put "$work/hasty/long" - <"$work/long"
fails_with 1 "Input/output error" "a large write(2) fails with EIO while the object store is down" \
  dd if="$work/long" of="$work/hasty/long" bs=1M status=none
expect_status 2 "requests to the S3 object store, which holds the large files, are failing" "$work/hasty"
plain=$(etcd_options),timeout=10000ms
start_s3 tls || exit 1
creation_is_refused "$plain,prefix=/quorumfs-new" s3+https \
  "a first mount fails with http:// to an object store that uses TLS"
kill_s3 && start_s3 || exit 1
passes "large writes succeed when the object store is back" within 60 cp "$work/long" "$work/hasty/long"
expect_status 0 HEALTHY "$work/hasty"

etcd_endpoints=$(member_url 1) mount_host lonely compact=0 || exit 1
expect_status 0 "the etcd cluster has 3 members, but endpoints= lists only 1;" "$work/lonely"
is "$(json '.warning // "" | contains("members")')" false \
  "a mount that has the endpoints of all members gets no warning"
unmount_host lonely

revision=$(etcd_ctl get none -w json | jq .header.revision)
is_compacted() { etcd_ctl get none --rev="$revision" 2>&1 | grep -q "has been compacted"; }
echo later >"$a/compacted"
is_compacted
is $? 1 "with compact=0 etcd keeps its old revisions"
mount_host tidy "$(own_place /tidy),compact=1s" || exit 1
within 60 is_compacted
is $? 0 "with compact=1s a mount compacts etcd's old revisions"
unmount_host tidy
etcd_ctl del --prefix /tidy/ >/dev/null

fails_with 1 "long: File too large (files are limited to 8 MiB unless" \
  "put reports the 8 MiB limit without an object store" "$QUORUMFS" put "$small/long" - < <(random_bytes 20M)
random_bytes 9M >"$work/9"
fails_with 1 "File too large" "write(2) beyond 8 MiB fails with EFBIG without an object store" \
  dd if="$work/9" of="$small/written" bs=1M status=none
passes "last-error names the option that lifts the size limit" grep -q "'written'.*s3=" "$small/.quorumfs/last-error"
mount_host large "$(own_place /small),compact=0" && cp "$work/long" "$work/large/late" || exit 1
fails_with 1 "Input/output error" "a host without the object store cannot read a value that is stored there" \
  cp "$small/late" /dev/null
expect_status 2 "remount with the same s3= option as the other hosts" "$small"
unmount_host large
unmount_host small
etcd_ctl del --prefix /small/ >/dev/null

for _ in {1..100}; do etcd_ctl put ballast <"$work/long" 2>&1 | grep -q "space exceeded" && break; done
within 120 host_shows a .full # Until its next probe, the host knows only that etcd is nearly full.
fails_with 1 "No space left" "at etcd's quota writes fail" bash -c "echo red >>$a/colour"
has "$(cat "$a/.quorumfs/last-error")" "etcdctl alarm disarm" "last-error explains how to clear etcd's quota alarm"
is "$(cat "$work/b/colour")" blue "reads succeed at etcd's quota"
expect_status 2 "CANNOT WRITE: etcd has reached its quota"
has "$(json '.remedies[]')" "quorumfs config compact=5m" "status suggests the setting that lets the hosts compact"
passes "the etcdctl commands that status suggests succeed" env ETCDCTL_ENDPOINTS="$(member_url 1)" \
  ETCDCTL_COMMAND_TIMEOUT=60s sh \
  -c "$(json '.remedies[] | ltrimstr("free up space in etcd with: ") | select(startswith("etcdctl"))')"
expect_status 0 HEALTHY
passes "writes succeed after the quota alarm is cleared" bash -c "echo red >$a/colour"

kill_member 1
expect_status 1 "DEGRADED: 1 of 3 etcd members is unavailable"
is "$(metric 'etcd_member_up{.*:23791"}')" 0 "the metrics show which member is down"
kill_member 2
expect_status 2 "CANNOT WRITE"
expect_status 2 "the etcd member at $(member_url 3) is running but has no leader"
fails_with 1 "etcd" "put names etcd as the cause when etcd has no quorum" "$QUORUMFS" put "$work/hasty/colour" x
passes "umount succeeds when etcd has no quorum" "$QUORUMFS" umount "$work/hasty"
start_member 1
start_member 2
expect_status 0 HEALTHY
finish
