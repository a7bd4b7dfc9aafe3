#!/usr/bin/env bash
# Goal: large files keep working when connections to the object store are dropped silently, when it is slow, and when
# it and etcd move to a new certificate authority.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
unset S3_SERVER
: >"$work/fault" && : >"$work/drop"
request_timeout_ms=6000 # A stalled request is repeated after a third of this.
serve_bucket() { start_s3 tls --faults="$work/fault" --drop="$work/drop"; }
start_etcd single tls && serve_bucket && mount_host a && mount_host b || exit 1
random_bytes 3M >"$work/long"
random_bytes 100000 >"$work/short"

# The parallel uploads leave several idle connections, none of which is of any use for the second attempt.
cp "$work/long" "$work/a/long" && cp "$work/short" "$work/a/short" && cp "$work/long" "$work/b/other" || exit 1
echo once >"$work/drop"
cp "$work/b/short" "$work/read" &
passes "a write succeeds after all connections were dropped" cp "$work/short" "$work/a/dropped"
wait $!
passes "so does a read" cmp "$work/short" "$work/read"
unmount_host b

kill_s3
rm "$certs/ca.crt"
for name in server root alice; do make_certificate $name || exit 1; done
serve_bucket && restart_member 1 || exit 1
write_small() { echo small >"$work/a/small"; }
passes "a host trusts a new authority for etcd" within 30 write_small
passes "and for the object store" within 30 cp "$work/long" "$work/a/renewed"

# Every attempt takes longer than a third of the timeout, so a client that gave up the first one would never finish.
echo 1000 200 2.5 data >"$work/fault"
passes "a write succeeds although the object store is slow" cp "$work/short" "$work/a/slow"
mount_host b || exit 1
passes "the file that was uploaded twice is intact" cmp "$work/short" "$work/b/slow"
unmount_host a
unmount_host b
finish
