#!/usr/bin/env bash
# Goal: a store never raises etcd's NOSPACE alarm, and a full store recovers without an operator.
# QUOTA_MIB sets the quota. Two hosts overwrite a quarter more than the quota, and continue until OVERWRITE_SECONDS have passed.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
quota_mib=${QUOTA_MIB:-128}
start_etcd single --quota-backend-bytes=$((quota_mib << 20)) && mount_host a && mount_host b || exit 1
a=$work/a b=$work/b
random_bytes 4M >"$work/value"

has_no_alarm() { [ -z "$(etcd_ctl alarm list)" ]; }
show_size() { diag "$(host_status a '"\(.db_bytes / 1048576 | floor) MiB in the file, \(.db_used_bytes / 1048576 | floor) MiB in use"')"; }

# ---- garbage ----

# overwrite FILE: prints the errors of its writes. ENOSPC is allowed, because a stalled collector may fall behind.
overwrite() {
  local copies=0 end=$((SECONDS + ${OVERWRITE_SECONDS:-0})) error
  while [ $((copies * 4 * 2)) -lt $((quota_mib * 5 / 4)) ] || [ $SECONDS -lt $end ]; do
    if error=$(cp "$work/value" "$1" 2>&1); then
      copies=$((copies + 1))
    elif [[ $error == *"No space left"* ]] && has_no_alarm; then
      diag "refused after $copies copies" >&2
      within 120 host_shows a '.nearly_full | not' || echo "the store stays full"
    else
      echo "$error"
      return
    fi
  done
  diag "$copies copies of 4 MiB" >&2
}
overwrite "$a/one" >"$work/errors.a" &
first=$!
overwrite "$b/two" >"$work/errors.b" &
second=$!
refused=0
until has_ended $first && has_ended $second; do
  etcd_ctl put neighbour value >/dev/null || refused=$((refused + 1))
  sleep 0.5
done
wait $first $second
show_size
is "$(cat "$work"/errors.*)" "" "two hosts overwrite more than the quota"
has_no_alarm
is $? 0 "overwriting raises no alarm"
is $refused 0 "another client of etcd can always write"
passes "the overwritten file is intact" cmp "$work/value" "$b/one"

# ---- a full store ----

# A lower quota makes this part quicker.
rm "$a/one" "$a/two"
"$QUORUMFS" gc "$a" >/dev/null
unmount_host a
unmount_host b
mount_host a etcd_quota=32M || exit 1
echo text >"$a/small"
within 120 host_shows a '.quota_bytes == 33554432 and .db_used_bytes < 8388608'
is $? 0 "etcd_quota lowers the quota, and the garbage is collected"
cp "$work/value" "$a/file1" && cp "$work/value" "$a/file2" || exit 1
head -c 1M "$work/value" >"$work/ballast"
for i in {1..19}; do etcd_ctl put "ballast$i" <"$work/ballast" >/dev/null; done
within 120 host_shows a .nearly_full
fails_with 1 "No space left" "a full store refuses writes" cp "$work/value" "$a/small"
has "$(cat "$a/.quorumfs/last-error")" "etcd is nearly full" "last-error says that etcd is nearly full"
has "$("$QUORUMFS" status "$a")" "only deletions are accepted" "status says that the store is full"
is "$(stat -f -c %a "$a")" 0 "df shows no free space"
fails_with 1 "No space left" "put is refused in a full store" "$QUORUMFS" put "$a/small" more
passes "locking works in a full store" flock "$a/small" true
is "$(cat "$a/small")" text "the refused writes have changed nothing"
passes "truncating works in a full store" truncate -s 0 "$a/small"
passes "rm works in a full store" rm "$a/file1" "$a/file2"
within 120 "$QUORUMFS" put "$a/small" more
is "$(cat "$a/small")" more "writes resume without an operator"
has_no_alarm
is $? 0 "filling the store raises no alarm"
unmount_host a
finish
