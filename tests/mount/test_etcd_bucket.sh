#!/usr/bin/env bash
# Goal: every request to the object store has a valid signature, and a store always uses the same bucket.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
unset S3_SERVER "${!AWS_@}"
: >"$work/fault"
start_etcd && start_s3 tls --region=eu-test-1 --faults="$work/fault" || exit 1
s3_options=
etcd=$(etcd_options),timeout=$request_timeout_ms
server=s3+${s3_url%/bucket}
(umask 077 && echo lasting:wrong >"$work/wrong")
chunks=chunks=$server/bucket/a/folder,chunks_cacert=$certs/ca.crt
signed=$chunks,chunks_region=eu-test-1,chunks_key_file=$work/s3.key

mount_is_refused "$etcd,chunks=$server/bucket,chunks_key_file=$work/s3.key" chunks_cacert= \
  "an untrusted certificate"
mount_is_refused "$etcd,$chunks" "chunks_key_file=" "no keys"
mount_is_refused "$etcd,$signed,chunks_key_file=$work/wrong" "keys are wrong" "a wrong secret"
mount_is_refused "$etcd,$signed,chunks=$server/absent" "does not exist" "no such bucket"
echo 1 403 AccessDenied >"$work/fault"
mount_is_refused "$etcd,$signed" AccessDenied "a bucket that is only to be read"
is "$(etcd_ctl get --prefix '' --keys-only)$(count_objects)" 0 "none of these has written anything"
: >"$etcd_dir/s3.log"

random_bytes 5M >"$work/long"
mount_host a && cp "$work/long" "$work/a/early" && unmount_host a || exit 1
mount_host a "$signed,garbage_delay=3" || exit 1
passes "a store gets a bucket later, and keeps its values" cmp "$work/long" "$work/a/early"
mount_is_refused "$etcd" "in a bucket" "from then on chunks= is needed"
mount_is_refused "$etcd,$signed,chunks=$server/bucket" "another bucket" "and must be the same"

AWS_ACCESS_KEY_ID=temporary AWS_SECRET_ACCESS_KEY=secret/of+s3 AWS_SESSION_TOKEN=secret-token \
  AWS_REGION=eu-test-1 mount_host b "$chunks,garbage_delay=3" || exit 1
echo 3 503 SlowDown >"$work/fault"
passes "a long value is written, though uploads fail at first" cp "$work/long" "$work/a/long"
is "$(grep -c ' 503$' "$etcd_dir/s3.log")" 3 "three did"
passes "a host with a session token reads it" cmp "$work/long" "$work/b/long"
passes "the pieces are below the store's identity" \
  test -d "$work/s3/bucket/a/folder/$(host_status a .store_id)"

echo 1000 403 QuotaExceeded >"$work/fault"
has "$(cp "$work/long" "$work/b/more" 2>&1)" "No space left" "a full bucket gives ENOSPC"
is "$({ shown_by_host a && shown_by_host b; } | grep -c 'secret[-/]')" 0 "no secret is shown"

kill_host a
expire_host a || exit 1
within 120 grep -q '^GET .*?marker=.* 200$' "$etcd_dir/s3.log"
is $? 0 "the pieces of a host that died are listed, page by page"
only_marker_is_left() { [ "$(count_objects)" = 1 ]; }
rm -f "$work/b/long" "$work/b/more"
within 120 only_marker_is_left
is $? 0 "the pieces of a removed value are deleted"
is "$(grep -E '^(GET|DELETE) .* 403$' "$etcd_dir/s3.log")" "" "no signature was rejected"
unmount_host b
finish
