#!/usr/bin/env bash
# Goal: every request to the object store has a valid signature, a store always uses the same bucket, and a
# write succeeds only if that bucket has the data.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
unset S3_SERVER "${!AWS_@}"
: >"$work/fault"
start_etcd any && start_s3 tls --region=eu-test-1 --faults="$work/fault" || exit 1
s3_options=
etcd=$(etcd_options),timeout=${request_timeout_ms}ms
server=s3+${s3_url%/bucket}
(umask 077 && echo lasting:wrong >"$work/wrong")
chunks=s3=$server/bucket/a/folder,s3_cacert=$certs/ca.crt
signed=$chunks,s3_region=eu-test-1,s3_key_file=$work/s3.key

creation_is_refused "$etcd,s3=$server/bucket,s3_key_file=$work/s3.key" s3_cacert= \
  "mount refuses an object store with an untrusted certificate"
creation_is_refused "$etcd,$chunks" "s3_key_file=" "mount fails without S3 credentials"
creation_is_refused "$etcd,$signed,s3_key_file=$work/missing" "s3_key_file: " \
  "a missing key file is named by its option"
creation_is_refused "$etcd,$signed,s3_key_file=$work/wrong" "credentials are wrong" "mount fails with a wrong S3 secret"
for slip in 'lasting : secret' '"lasting:secret"' 'lasting:"secret"'; do
  echo "$slip" >"$work/wrong"
  creation_is_refused "$etcd,$signed,s3_key_file=$work/wrong" "without quotes or spaces" \
    "mount blames the key file $slip"
done
sed -i 's/.*/\xef\xbb\xbf & \r/' "$work/s3.key" # The mounts below ignore a byte-order mark and surrounding spaces.
creation_is_refused "$etcd,$signed,s3=$server/absent" "does not exist" "mount fails if the bucket does not exist"
echo 1 403 AccessDenied >"$work/fault"
creation_is_refused "$etcd,$signed" AccessDenied "mount refuses a read-only bucket"
while read -r status code advice; do
  echo "1 $status $code" >"$work/fault"
  creation_is_refused "$etcd,$signed" "$advice" "mount explains the error $code"
done <<EOF
301 PermanentRedirect check the host in s3=
307 TemporaryRedirect check the host in s3=
400 IllegalLocationConstraintException another region
400 ExpiredToken have expired
403 InvalidObjectState archived
404 NoSuchKey HOST/BUCKET
EOF
is "$(etcd_ctl get --prefix '' --keys-only)$(count_objects)" 0 "the refused mounts wrote nothing to etcd or the bucket"
: >"$etcd_dir/s3.log"

random_bytes 5M >"$work/long"
mount_host a && cp "$work/long" "$work/a/early" && unmount_host a || exit 1
mount_host a "$signed" || exit 1
is "$("$QUORUMFS" config "$work/a" gc_delay)" 1h "a mount with a bucket saves a delay that is long enough for a backup"
"$QUORUMFS" config -q "$work/a" gc_delay=3s history=0 || exit 1
passes "a store keeps its values when a bucket is added" cmp "$work/long" "$work/a/early"
mount_is_refused "$etcd" "in an S3 bucket" "a store that has a bucket cannot be mounted without it"
mount_is_refused "$etcd,$signed,s3=$server/bucket" "a different S3 bucket" \
  "a store cannot be mounted with a different bucket"

AWS_ACCESS_KEY_ID=temporary AWS_SECRET_ACCESS_KEY=secret/of+s3 AWS_SESSION_TOKEN=secret-token \
  AWS_REGION=eu-test-1 mount_host b "$chunks,gc_delay=3s" || exit 1
unmount_host a && mount_host a "$signed" || exit 1
is "$("$QUORUMFS" config "$work/a" gc_delay)" 3s "but keeps a saved one"
echo 3 503 SlowDown >"$work/fault"
passes "a large value is written although the first uploads fail" cp "$work/long" "$work/a/long"
is "$(grep -c ' 503$' "$etcd_dir/s3.log")" 3 "exactly three S3 requests failed with status 503"
passes "a host that uses an S3 session token reads the large value" cmp "$work/long" "$work/b/long"
passes "blobs are stored in a folder named after the store ID" \
  test -d "$work/s3/bucket/a/folder/$(host_status a .store_id)"

echo 2 200 Maintenance >"$work/fault"
cp "$work/long" "$work/a/long"
passes "an upload that is answered with a page of text is repeated" cmp "$work/long" "$work/b/long"

# The replacement has only claims, as after another host has unmounted.
mkdir "$work/s3/empty" && (cd "$work/s3/bucket" && cp -r --parents a/folder/*/owner ../empty 2>/dev/null)
mv "$work/s3/bucket" "$work/s3/real" && mv "$work/s3/empty" "$work/s3/bucket"
within 60 host_shows b '.bucket_error | tostring | contains("was replaced")'
is $? 0 "a host notices that the bucket is an empty replacement"
passes "it refuses to write a large file" not cp "$work/long" "$work/b/more"
echo small >"$work/b/small"
is "$(cat "$work/a/small")" small "small files still work"
is_empty "$(find "$work/s3/bucket" -type f -size +0)" "nothing was uploaded to the replacement"
rm -r "$work/s3/bucket" && mv "$work/s3/real" "$work/s3/bucket"
passes "large files can be written again once the objects are back" within 60 cp "$work/long" "$work/b/more"

echo 1000 403 QuotaExceeded >"$work/fault"
has "$(cp "$work/long" "$work/b/more" 2>&1)" "No space left" "a full bucket gives ENOSPC"
echo 1000 403 AccessDenied+Forbidden:+Bucket+size+quota+is+reached >"$work/fault"
has "$(cp "$work/long" "$work/b/more" 2>&1)" "No space left" "so does a full bucket of Garage"
is "$({ shown_by_host a && shown_by_host b; } | grep -c 'secret[-/]')" 0 "no output reveals the S3 secret or token"

kill_host a
expire_host a || exit 1
within 120 grep -q '^GET .*?marker=.* 200$' "$etcd_dir/s3.log"
is $? 0 "the blobs of a dead host are listed with pagination"
only_marker_is_left() { [ "$(count_objects)" = 1 ]; }
rm -f "$work/b/long" "$work/b/more"
within 120 only_marker_is_left
is $? 0 "the blobs of a deleted value are removed from the bucket"
is_empty "$(matching -E '^(GET|DELETE) .* 403$' "$etcd_dir/s3.log")" "the object store rejected no request signature"
unmount_host b
finish
