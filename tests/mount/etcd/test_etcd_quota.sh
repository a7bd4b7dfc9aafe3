#!/usr/bin/env bash
# Goal: a store never raises etcd's NOSPACE alarm, and a full store recovers without an operator.
# QUOTA_MIB sets the quota. Two hosts overwrite a quarter more than the quota, and continue until OVERWRITE_SECONDS have
# passed.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
quota_mib=${QUOTA_MIB:-128}
start_etcd single --quota-backend-bytes=$((quota_mib << 20)) && mount_host a && mount_host b || exit 1
a=$work/a b=$work/b
random_bytes 4M >"$work/value"

has_no_alarm() { [ -z "$(etcd_ctl alarm list)" ]; }
is_collected() { # etcd counts the pages that a compaction has freed only after a later write.
  "$QUORUMFS" gc --history "$a" &>/dev/null && "$QUORUMFS" gc "$a" >/dev/null &&
    etcd_ctl put neighbour value >/dev/null &&
    host_shows a '.db_used_bytes < 16777216'
}
show_size() {
  diag "$(host_status a \
    '"\(.db_bytes / 1048576 | floor) MiB in the file, \(.db_used_bytes / 1048576 | floor) MiB in use"')"
}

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
is_empty "$(cat "$work"/errors.*)" "two hosts overwrite more than the quota"
has_no_alarm
is $? 0 "overwriting raises no alarm"
is $refused 0 "another client of etcd can always write"
passes "the overwritten file is intact" cmp "$work/value" "$b/one"

# Together, these values are larger than the default quota of this test.
random_bytes 8000000 >"$work/large"
within 120 is_collected || exit 1
writers=()
for _ in {1..17}; do
  "$QUORUMFS" put "$a/one" - <"$work/large" >>"$work/puts" 2>&1 &
  writers+=($!)
done
wait "${writers[@]}"
is "$(grep -v "No space left" "$work/puts" | sort -u)" applied "concurrent puts do not crowd each other out"
has_no_alarm
is $? 0 "concurrent puts raise no alarm"

# ---- a full store ----

rm "$a/one" "$a/two"
unmount_host b
within 120 is_collected && echo text >"$a/small" && mkdir "$a/files" || exit 1
head -c 1M "$work/value" >"$work/file"
fill() { # PREFIX
  local i=0
  while cp "$work/file" "$1.$((i++))"; do :; done 2>/dev/null
}
is_slowed() { # Less than an eighth of the usable space is left.
  [ "$(($(stat -f -c '%a * %S' "$a") * 7))" -lt "$(host_status a .db_used_bytes)" ]
}
writers=()
for i in {1..24}; do
  fill "$a/files/$i" &
  writers+=($!)
done
within 300 is_slowed
passes "creating and deleting do not wait behind slowed writers" \
  bash -c "touch '$a'/files/empty{1..5} && rm '$a'/files/empty{1..5}"
wait "${writers[@]}"
# The collector may free some space after the writers have failed, so the ballast keeps the store full.
for i in {1..3}; do etcd_ctl put "ballast$i" <"$work/file" >/dev/null; done
within 120 host_shows a .nearly_full
show_size
fails_with 1 "No space left" "a full store refuses writes" cp "$work/value" "$a/small"
has "$(cat "$a/.quorumfs/last-error")" "etcd is nearly full" "last-error says that etcd is nearly full"
has "$("$QUORUMFS" status "$a")" "only deletions are accepted" "status says that the store is full"
is "$(stat -f -c %a "$a")" 0 "df shows no free space"
fails_with 1 "No space left" "put is refused in a full store" "$QUORUMFS" put "$a/small" more
passes "locking works in a full store" flock "$a/small" true
is "$(cat "$a/small")" text "the refused writes have changed nothing"
passes "truncating works in a full store" truncate -s 0 "$a/small"
passes "rm works in a full store" rm -r "$a/files"
has "$("$QUORUMFS" status "$a")" "files not kept for lack of space" "status says that the trash has not kept them"
within 120 "$QUORUMFS" put "$a/small" more
is "$(cat "$a/small")" more "writes resume without an operator"
within 120 is_collected
is $? 0 "the garbage is collected"
show_size
has_no_alarm && host_shows a '.db_bytes < .quota_bytes * 0.95'
is $? 0 "filling the store and deleting everything raises no alarm"
mount_host b etcd_quota=32M || exit 1
within 120 host_shows b '.quota_bytes == 33554432'
is $? 0 "etcd_quota lowers the quota"

# ---- the alarm of another program ----

python3 "$top/tests/mount/etcd/etcd_locks.py" alarm "$a" "$b" "$work/locked" &
locker=$!
within 120 test -e "$work/locked"
etcd_flags+=(--quota-backend-bytes=1)
restart_member 1 || exit 1
etcd_ctl put neighbour value >/dev/null 2>&1
wait $locker
is $? 0 "under the alarm, a lock that its holder has closed is refused with ENOSPC"
unmount_host a
unmount_host b
finish
