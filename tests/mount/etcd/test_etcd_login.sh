#!/usr/bin/env bash
# Goal: a mount logs in with a password, renews its token, and never reveals the password. A store can be mounted even
# if etcd is out of space.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
make_certificate tokens
start_etcd users "--auth-token=jwt,priv-key=$certs/tokens.key,sign-method=ES256,ttl=4s" \
  --quota-backend-bytes=$((4 << 20)) || exit 1
# A mount reports that it cannot write only after this time, which the test has to wait for.
request_timeout_ms=30000
anonymous=engine=etcd,endpoints=$etcd_endpoints,timeout=30000ms
unset QUORUMFS_ETCD_PASSWORD

mount_is_refused "$anonymous" "requires authentication" "mount fails without a user if etcd requires a login"
QUORUMFS_ETCD_PASSWORD=secret-of-alice mount_is_refused "$anonymous,user=alice" "login=, which has replaced user=" \
  "user= is no login, and the refusal names the new option"
mount_is_refused "$anonymous,login=alice" "password_file=" "mount fails with a user but no password"
mount_is_refused "$anonymous,login=alice,password_file=$work/absent" "$work/absent" \
  "mount fails if the password file is missing"
echo "secret-of-alice " >"$work/spaced"
mount_is_refused "$anonymous,login=alice,password_file=$work/spaced" "includes surrounding spaces" \
  "mount points out a space after a wrong password"
sed -i 's/.*/\xef\xbb\xbf&\r/' "$work/password" # The mounts below ignore a byte-order mark and CRLF.
printf secret-of-alice | iconv -t UTF-16 >"$work/utf-16"
mount_is_refused "$anonymous,login=alice,password_file=$work/utf-16" "save it as UTF-8" \
  "mount names the encoding of a password file in UTF-16"
QUORUMFS_ETCD_PASSWORD=wrong mount_is_refused "$anonymous,login=alice" "wrong user name or password" \
  "mount fails with a wrong password"

mount_host a read_leases || exit 1
QUORUMFS_ETCD_PASSWORD=secret-of-alice etcd_login=,login=alice mount_host b || exit 1
is_shared() { # VALUE NAME: writes through host b, and checks that host a learns the value through its watch.
  is "$(echo "$1" >"$work/b/key" && cat "$work/a/key" "$work/a/key" | xargs)" "$1 $1" "$2"
}
is_shared 1 "the password can come from a file or from the environment"
sleep 5
is_shared 2 "expired authentication tokens are renewed"
etcd_ctl role add another >/dev/null
is_shared 3 "tokens invalidated by a role change are renewed"
restart_member "$(etcd_leader)" || exit 1
is_shared 4 "a new watch gets a valid token"

etcd_ctl user revoke-role alice files >/dev/null
mount_is_refused "$(etcd_options),timeout=30000ms" "no access" "mount fails for an etcd user without a role"
blames_rights() { "$QUORUMFS" status "$work/b" | grep -q '^CANNOT WRITE: etcd denies access to this host.*no access'; }
within 180 blames_rights
is $? 0 "status reports revoked etcd permissions instead of a network fault"
etcd_ctl user grant-role alice files >/dev/null
within 120 host_shows a .quorum && within 120 host_shows b .quorum
is_shared 5 "the mounts recover when the role is granted again"
is "$({ shown_by_host a && shown_by_host b; } | grep -c secret-of)" 0 "no output reveals the password"
unmount_host b

for _ in {1..100}; do head -c 1M /dev/zero | etcd_ctl put ballast 2>&1 | grep -q "space exceeded" && break; done
within 120 host_shows a .full
is $? 0 "the mount detects etcd's out-of-space alarm"
mount_host b || exit 1
is "$(cat "$work/b/key")" 5 "a store in a full etcd can be mounted and read"
fails_with 1 "No space left" "writes to a full etcd fail with ENOSPC" mkdir "$work/b/more"
unmount_host a
unmount_host b
finish
