#!/usr/bin/env bash
# Goal: a host mounts while the object store is down, and checks the bucket before it uses it.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
unset S3_SERVER
start_etcd single && start_s3 && mount_host first || exit 1
random_bytes 200K >"$work/large"
cp "$work/large" "$work/first/large" && echo blue >"$work/first/colour"
unmount_host first
kill_s3
: >"$etcd_dir/s3.log"

# Each command waits for the bucket until its timeout, so they run concurrently.
options=$(etcd_options),timeout=15s,lease=3600s
commands=()
begin() { # NAME ARGUMENT...
  { said=$("$QUORUMFS" "${@:2}" 2>&1 9>&-); echo "$? $said" >"$work/$1.said"; } &
  commands+=($!)
}
begin a mount -q -o "$options" "$work/a"
begin foreign mount -q -o "$options,s3=s3+$s3_url/foreign" "$work/foreign"
begin new mount -q --create -o "$options,prefix=/new" "$work/new"
begin takeover takeover -o "$options"
wait "${commands[@]}"
for name in a foreign; do host_status $name .pid >>"$work/pids"; done
passes "the mount succeeds with a warning" grep -q "^0 .*large files are unavailable" "$work/a.said"
passes "a bucket cannot be added" grep -q "^2 .*cannot use S3 bucket" "$work/new.said"
passes "takeover fails" grep -q "^[12] .*cannot use S3 bucket" "$work/takeover.said"
echo green >>"$work/a/colour"
is "$(flock "$work/a/colour" cat "$work/a/colour")" $'blue\ngreen' "small files and locks work"
has "$("$QUORUMFS" status "$work/a")" "CANNOT WRITE: requests to the S3 object store" "status reports the outage"

cp "$work/large" "$work/foreign/upload" 2>/dev/null &
upload=$!
start_s3 || exit 1
passes "large files can be read when the object store is back" within 120 cmp "$work/large" "$work/a/large"
passes "they can be written too" cp "$work/large" "$work/a/second"
passes "the host is healthy" within 120 "$QUORUMFS" status "$work/a"
within 120 host_shows foreign '.ownership == "superseded"'
has "$("$QUORUMFS" status "$work/foreign")" "a different S3 bucket" "status explains a foreign bucket"
fails_with 1 "Host is down" "that host has stopped" cat "$work/foreign/colour"
wait $upload
is "$? $(grep foreign "$etcd_dir/s3.log" | sed 's/marker-.*/marker/' | sort -u)" "1 GET /bucket/foreign/marker" \
  "it has asked the bucket only for the marker"
for name in a foreign; do "$QUORUMFS" umount "$work/$name" >/dev/null; done
finish
