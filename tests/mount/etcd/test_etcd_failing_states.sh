#!/usr/bin/env bash
# Goal: while etcd or the object store makes calls fail, no report calls the store healthy, and afterwards all do.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/health.sh"
unset S3_SERVER
: >"$work/fault"
request_timeout_ms=3000 # Some of the failing calls wait for this long.
start_etcd single users && start_s3 --faults="$work/fault" && mount_host a || exit 1
mnt=$work/a
random_bytes 300000 >"$work/large"
remount() { unmount_host a && mount_host a; }
recovers() { # NAME
  passes "writes succeed $1" within 60 write_synced large "$work/large"
  passes "no fault of the object store lingers $1" \
    within 20 grep -qx "quorumfs_bucket_failing 0" "$mnt/.quorumfs/metrics"
  expect_health 0 HEALTHY "the store is healthy $1"
}
recovers "at first"

# ---- the object store ----
echo 1 503 SlowDown data >"$work/fault"
recovers "after one passing error"

echo 1000000 500 InternalError data >"$work/fault"
passes "a large write fails while the object store is full" not write_synced other "$work/large"
passes "the objects can still be read" within 60 "$QUORUMFS" scrub "$mnt"
health_is 2 "S3 object store" "failing uploads are reported although other requests succeed"
is "$(metric bucket_failing)" 1 "the metric of the object store agrees"
passes "the write counts as refused" test "$(metric refused_total)" -gt 0
: >"$work/fault"
recovers "when the object store has space"

s3_log=$etcd_dir/s3.log
uploads() { grep -v /owner/ "$1" | grep -c '^PUT .* 200$'; } # LOG
has_more_uploads() { [ "$(uploads "$1")" -gt "$2" ]; } # LOG COUNT
refused=$(metric refused_total) uploaded=$(uploads "$s3_log")
echo 1000000 200 4 data >"$work/fault"
passes "a large write fails while uploads take longer than the timeout" not write_synced other "$work/large"
passes "its upload succeeds late" within 60 has_more_uploads "$s3_log" "$uploaded"
passes "a small write succeeds" write_synced file
health_is 2 "S3 object store" "slow uploads are reported although they succeed"
passes "that write counts as refused too" test "$(metric refused_total)" -gt "$refused"
: >"$work/fault"
recovers "when uploads are fast again"

remount || exit 1
echo 1000000 403 AccessDenied downloads >"$work/fault"
passes "a large read fails while downloads are refused" not cmp "$work/large" "$mnt/large"
passes "uploads still succeed" within 60 write_synced other "$work/large"
health_is 2 "S3 object store" "failing downloads are reported although other requests succeed"
: >"$work/fault"
passes "the read succeeds when downloads are allowed" within 60 cmp "$work/large" "$mnt/large"
recovers "after that"

# ---- etcd refuses writes ----
etcd_ctl role grant-permission files --prefix read /quorumfs >/dev/null
passes "a write fails without the permission" not write_synced file
expect_health 2 "it may read, but not write" "the lost permission is reported"
etcd_ctl role grant-permission files --prefix readwrite /quorumfs >/dev/null
recovers "when the permission is back"

# etcdctl cannot raise an alarm.
python3 - "$(member_url 1)" <<'PYTHON'
import json, sys, urllib.request
def post(path, body, **headers):
    request = urllib.request.Request(sys.argv[1] + path, json.dumps(body).encode(), headers)
    return json.load(urllib.request.urlopen(request))
token = post("/v3/auth/authenticate", {"name": "root", "password": "secret-of-root"})["token"]
post("/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": "1"}, Authorization=token)
PYTHON
passes "a write fails under etcd's corruption alarm" not write_synced file
expect_health 2 "CORRUPT alarm" "the alarm is reported"
etcd_ctl alarm disarm >/dev/null
recovers "when the alarm is cleared"

pause_member 1
passes "a write fails while etcd hangs" not write_synced file
expect_health 2 "CANNOT WRITE" "a hanging etcd is reported"
resume_member 1
recovers "when etcd responds"

# ---- damage ----
request_timeout_ms=120000
remount || exit 1
cp -a "$work/s3/bucket" "$work/intact"
find_objects -size +100k -delete
passes "a file with a missing blob cannot be read" not cmp "$work/large" "$mnt/large"
expect_health 1 "missing or corrupt" "the missing blob is reported without a scrub"
passes "it is counted for the alert on corruption" test "$(metric 'corrupt_rows_total{kind="chunk"}')" -gt 0
"$QUORUMFS" scrub -q "$mnt" >/dev/null 2>&1
passes "a scrub reports the loss in both metrics of the alert" \
  test "$(metric lost_files)" -gt 0 -a "$(metric data_loss_timestamp_seconds)" -gt 0
cp -an "$work/intact/." "$work/s3/bucket"
"$QUORUMFS" scrub -q "$mnt" >/dev/null 2>&1
is "$(metric lost_files) $(metric data_loss_timestamp_seconds)" "0 0" "a scrub clears them when the blobs are back"
recovers "after that scrub"

echo blue >"$mnt/colour"
unmount_host a && etcd_ctl put /quorumfs/fs/e/1/colour rotten >/dev/null && mount_host a || exit 1
fails_with 1 "Input/output error" "a file with a corrupt record cannot be read" cat "$mnt/colour"
expect_health 1 "missing or corrupt" "the corrupt record is reported without a scrub"
passes "it is counted too" test "$(metric 'corrupt_rows_total{kind="record"}')" -gt 0
unmount_host a
finish
