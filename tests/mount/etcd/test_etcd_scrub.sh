#!/usr/bin/env bash
# Goal: a scrub of a store in etcd finds damaged files and raises no false alarm, and commands name the service that has
# failed.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd single && start_s3 && mount_host a gc_delay=3s,history=1s && mount_host b gc_delay=3s || exit 1
a=$work/a b=$work/b
clean="0 corrupt pages, records or chunks found, 0 repaired, 0 unrecoverable"
random_bytes 3M >"$work/value"

mkdir -p "$a/d/e"
head -c 150000 "$work/value" | "$QUORUMFS" put -q "$a/d/e/corrupt" - && corrupt=$(find_objects -size +100k)
head -c 500000 "$work/value" | "$QUORUMFS" put -q "$a/missing" - && object=$(find_objects -size +400k)
echo small >"$a/lost"
ln -s lost "$a/symlink" && mkfifo "$a/fifo" && cp "$work/value" "$a/large" && ln "$a/large" "$a/d/link"
for offset in 1 40; do dd if="$work/value" of="$a/sparse" bs=1M seek=$offset count=1 conv=notrunc status=none; done
truncate -s 100M "$a/sparse" && fallocate -p -o 1100000 -l 300000 "$a/sparse"
"$QUORUMFS" copy -q "$a" "$(etcd_options),timeout=${request_timeout_ms}ms,$(own_place /copy)" || exit 1
is "$("$QUORUMFS" scrub "$a")" "$clean" "scrub finds nothing in an intact store"
mount_host copy "$(own_place /copy)" || exit 1
is "$("$QUORUMFS" scrub "$work/copy")" "$clean" "scrub finds nothing in a copy of the store"
unmount_host copy

# ---- another host writes, and garbage is collected ----
churn() {
  local round
  for ((round = 0; ; round++)); do
    [ ! -e "$work/stop" ] || return 0
    mkdir "$b/new" && head -c 200000 "$work/value" >"$b/new/file" && ln "$b/new/file" "$b/link" &&
      dd if="$work/value" of="$b/large" bs=1M count=1 seek=$((round % 3)) conv=notrunc status=none &&
      mv "$b/new" "$b/d/moved" && mv "$b/link" "$b/d/renamed" && rm -r "$b/d/moved" "$b/d/renamed" || return
  done
}
churn &
writer=$!
results=
for ((i = 0; i < ${SCRUBS:-$(sized 2 5)}; i++)); do results+=$("$QUORUMFS" scrub "$a")$'\n'; done
scrub_until_collected() { results+=$("$QUORUMFS" scrub "$a")$'\n' && host_shows a '.blobs_collected > 2'; }
within 120 scrub_until_collected
touch "$work/stop"
wait $writer
is "$? $(printf %s "$results" | sort -u)" \
  "0 $clean" "scrub finds nothing while another host writes and garbage is collected"

# ---- a wrong reply from S3 ----
mount_host reader && mv "$object" "$work/missing" || exit 1
passes "a read fails while S3 denies that an object exists" not cat "$work/reader/missing"
mv "$work/missing" "$object"
has "$(host_status reader '.remedies[]')" "run 'quorumfs scrub'" "status advises a scrub"
"$QUORUMFS" scrub -q "$work/reader"
is "$? $(host_status reader '.summary | contains("corrupt")')" "0 false" "a clean scrub ends the warning"
unmount_host reader

# ---- damage ----
cat "$a/d/e/corrupt" "$a/missing" "$a/lost" >/dev/null # A scrub must not use the caches.
cp "$corrupt" "$work/intact"
printf rottenrotten | dd of="$corrupt" bs=1 seek=70000 conv=notrunc status=none
mv "$object" "$work/missing"
etcd_ctl del /quorumfs/fs/e/1/lost >/dev/null
said=$("$QUORUMFS" scrub "$a")
is "$? ${said#*repaired, }" "1 3 unrecoverable in d/e/corrupt, lost, missing" "scrub names exactly the damaged files"
has "$(cat "$a/.quorumfs/log")" "'missing' is damaged: the S3 object" "the log names the missing object"
has "$("$QUORUMFS" status "$a")" "DEGRADED: the last scrub found 3 damaged files" "status reports the damage"
is "$(host_status a '.data_loss_since | fromdate > 0')" true "and since when it is known"
cp "$work/intact" "$corrupt" && mv "$work/missing" "$object"
is "$("$QUORUMFS" scrub --json "$a" | jq .lost_rows) $(host_status a '.lost_names | join(" ")')" "1 lost" \
  "the next scrub accepts the objects that were put back"

# ---- the object store is down ----
# Without history=0, the trash could still hold the removed file when gc looks for garbage.
unmount_host a && unmount_host b && mount_host a timeout=10000ms &&
  "$QUORUMFS" config -q "$a" gc_delay=1h history=0 || exit 1
rm "$a/missing"
kill_s3
"$QUORUMFS" scrub "$a" 2>"$work/scrub.error" >/dev/null &
scrub=$!
"$QUORUMFS" gc "$a" 2>"$work/gc.error" >/dev/null &
gc=$!
fails_with 1 "requests to the S3 object store are failing" "put names S3" "$QUORUMFS" put "$a/new" - <"$work/value"
wait $scrub
has "$? $(<"$work/scrub.error")" "1 quorumfs: scrub: not finished: waiting for the S3 object store" "scrub names S3"
wait $gc
has "$? $(<"$work/gc.error")" "1 quorumfs: gc: not finished: waiting for the S3 object store" "gc names S3"
start_s3 || exit 1
passes "both jobs finish when the object store is back" within 120 host_shows a '(.gc_running or .scrub_running) | not'
passes "gc has then deleted the garbage" test ! -e "$object"
unmount_host a
finish
