#!/usr/bin/env bash
# Goal: timestamps are unique and increasing and no data is lost, however the wall clock jumps during or between mounts.
# An explicit timestamp in the far future affects no other key. tests/lib/clockjump.c fakes the clock.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
preload clockjump.so QFS_CLOCK="$work/clock"
clock() { printf '%-31s\n' "$1" | dd of="$work/clock" bs=32 conv=notrunc status=none; }
# A mount over etcd refuses a clock that is over 15 minutes fast.
clock_for_mount() { if is_over_etcd && [ "$1" -gt 870 ]; then clock 870; else clock "$1"; fi; }
clock 0
mount_store || exit 1

n=0 some=$(scaled 40)
write_some() { # COUNT NAME: writes new keys and overwrites one key, all sequentially.
  local i bad=0
  for ((i = 0; i < $1; i++)); do
    n=$((n + 1))
    printf -v name '%06d' "$n"
    { echo "$n" >"$mnt/k$name" && echo "$n" >"$mnt/over"; } || bad=$((bad + 1))
  done
  is "$bad" 0 "$2: writes succeed"
}
# Prints the timestamps of the keys, in the order in which the keys were written.
timestamps() {
  local node
  if is_over_etcd; then
    (cd "$mnt" && getfattr -n user.quorumfs.timestamp k[0-9]*) |
      awk -F '[ "]' '/^#/ { name = $3 } /^user/ { printf "%s|%20s\n", name, $2 }' | tr ' ' 0
    return
  fi
  for node in 1 2 3 4 5; do
    sql "$node" "select name, printf('%020u', timestamp) from record where dir = '' and name glob 'k[0-9]*'"
  done | sort -u
}
check() { # NAME
  within 60 is_durable
  timestamps >"$work/timestamps"
  is "$(wc -l <"$work/timestamps")" "$n" "$1: each key has one timestamp, the same on all replicas"
  passes "$1: timestamps increase in the order of the writes" \
    bash -c "cut -d '|' -f 2 '$work/timestamps' | sort -c -u"
  is "$(cat "$mnt/over")" "$n" "$1: the newest value is the one written last"
  is "$(cat "$mnt"/k?????? | tail -1)" "$n" "$1: the last key written has its value"
}
jump() { # SECONDS NAME
  clock "$1"
  write_some "$some" "$2"
  check "$2"
}

write_some "$some" "correct clock"
check "correct clock"

for _ in 1 2 3; do unmount_store && mount_store && echo x >"$mnt/remounted"; done
passes "repeated mounts do not push the timestamps further ahead" test "$(status_number clock_lead_s)" -lt 90
clock 7200
mkdir "$mnt"/{stored,pending}
echo x | tee "$mnt"/stored/{removed,emptied} >/dev/null
sync "$mnt/stored"
touch "$mnt/pending/removed"
clock 0
mkdir "$mnt/new"
ln -s new "$mnt/link"
rm "$mnt"/{stored,pending}/removed
: >"$mnt/stored/emptied"
future_times() { find "$mnt" -newermt '1 hour' -o -newerct '1 hour'; }
is_empty "$(future_times)" "file times follow a clock that was set back"
unmount_store
mount_store || exit 1
is_empty "$(future_times)" "the stored file times follow a clock that was set back"
if is_over_etcd; then
  # Timestamps follow the store's clock, which ignores jumps but starts from the wall clock of the first host.
  passes "a jump of the wall clock leaves the timestamps alone" test "$(status_number clock_lead_s)" -lt 90
  unmount_store
  clock_for_mount 7200
  mount_store || exit 1
  echo x >"$mnt/remounted"
  unmount_store
  clock 0
  mount_store || exit 1
fi
has "$("$QUORUMFS" status "$mnt" | head -1)" "ahead of the system clock" \
  "status warns about timestamps that are far ahead"
others="not copied: the source's\|warning: with nodes=1,"
said=$("$QUORUMFS" copy "$mnt" "store=$work/copy,nodes=1,timeout=1m" 2>&1 >/dev/null)
is "$? $(grep -c "source: the store's timestamps are" <<<"$said") $(grep -cv "$others" <<<"$said")" \
  "0 1 1" "copy warns about timestamps that are far ahead"

jump -7200 "clock two hours back"
jump 36000 "clock ten hours ahead"
jump -36000 "clock twenty hours back"
jump 31536000 "clock a year ahead"
jump 0 "clock corrected from the future"
jump -2100000000 "clock before 1970"
jump 0 "clock corrected from before 1970"

# The clock jumps while writers are running.
stop=$work/stop
writer() {
  local m=0
  while [ ! -e "$stop" ]; do
    m=$((m + 1))
    { echo "$m" >"$mnt/writer$1" && echo "$m" >>"$work/acked$1"; } || touch "$work/failed"
  done
}
acknowledged() { wc -l <"$work/acked$1"; }
both_reached() { [ "$(acknowledged 1)" -ge "$1" ] && [ "$(acknowledged 2)" -ge "$2" ]; }
touch "$work"/acked{1,2}
for w in 1 2; do writer "$w" & writers[w]=$!; done
for seconds in 3600 -3600 86400 -86400 0 5 -5 1 -1 700000000 0; do
  clock "$seconds"
  within 60 both_reached $(($(acknowledged 1) + some)) $(($(acknowledged 2) + some)) ||
    not_ok "the writers make progress with the clock at $seconds"
done
touch "$stop"
wait "${writers[@]}"
passes "no write failed while the clock jumped" test ! -e "$work/failed"
is "$(cat "$mnt/writer1") $(cat "$mnt/writer2")" "$(tail -1 "$work/acked1") $(tail -1 "$work/acked2")" \
  "each writer's last value is stored after the clock jumps"

# The clock jumps between mounts, both after a kill and after a clean unmount.
for seconds in -86400 86400 -7200; do
  kill_daemon
  clock_for_mount "$seconds"
  mount_store || exit 1
  write_some "$some" "clock offset $seconds s after a kill"
  check "clock offset $seconds s after a kill"
  unmount_store
  clock_for_mount $((-seconds))
  mount_store || exit 1
  write_some "$some" "clock offset $((-seconds)) s after a remount"
  check "clock offset $((-seconds)) s after a remount"
done

# A clock that jumps forward ends the grace period of tombstones early. Deleted keys still must not reappear.
if has_nodes "a clock jump does not purge tombstones while a node is down"; then
  clock 0
  set_state 2 down
  deleted=("$mnt"/k0001??)
  passes "keys are deleted while node 2 is down" rm "${deleted[@]}"
  clock 8640000
  write_some 5 "clock 100 days ahead"
  within 60 is_durable
  has "$("$QUORUMFS" gc "$mnt" 2>&1)" "waiting for node 2" "gc still waits for node 2 with the clock 100 days ahead"
  set_state 2 up
  within 60 is_up 2
  clock 0
  # The command fails while data is still moving back to node 2.
  passes "gc purges the tombstones when node 2 is back" within 60 "$QUORUMFS" gc "$mnt"
  is "$(find "$mnt" -name 'k0001??' | grep -cxFf <(printf '%s\n' "${deleted[@]}"))" 0 \
    "none of the deleted keys reappears"
fi

# An explicit timestamp in the far future affects only its own key.
"$QUORUMFS" put "$mnt/far" x --timestamp 18446744073709551000 >/dev/null
"$QUORUMFS" delete "$mnt/gone" --timestamp 18446744073709551000 >/dev/null
before=$(timestamps | tail -n 1)
write_some 1 "explicit timestamps"
after=$(timestamps | tail -n 1)
# Compare the timestamps as text, because they can overflow the shell's integers.
# shellcheck disable=SC2071
if [[ ${after#*|} > ${before#*|} &&
  ${after#*|} < 18000000000000000000 ]]; then ok "a future timestamp does not affect other keys"
else not_ok "a future timestamp does not affect other keys" "from $before to $after"; fi
passes "a file with a future timestamp can be overwritten" bash -c "echo y >'$mnt/far'"
is "$(cat "$mnt/far")" y "the write supersedes the value with the future timestamp"
passes "a file that was deleted with a future timestamp can be created again" bash -c "echo y >'$mnt/gone'"
is "$(cat "$mnt/gone")" y "the write supersedes the deletion with the future timestamp"
kill_daemon
mount_store || exit 1
is "$(cat "$mnt/far") $(cat "$mnt/gone")" "y y" "writes that superseded future timestamps survive a kill of the daemon"

# Among values with equal timestamps, the same one wins on all replicas, in any order of arrival.
for order in "a b c" "c b a" "b c a"; do
  for value in $order; do "$QUORUMFS" put "$mnt/tie-${order// /}" "$value" --timestamp 77 >/dev/null; done
done
within 60 is_durable
is "$(cat "$mnt"/tie-* | sort -u | wc -l)" 1 "among equal timestamps, the same value wins in any order of arrival"
has_nodes "all replicas choose the same value among equal timestamps" || finish
for order in abc cba bca; do
  is "$(for i in 1 2 3 4 5; do sql "$i" "select hex(data) from record where name = 'tie-$order'"; done | sort |
    uniq -c | wc -l)" 1 "order $order: all replicas choose the same value among equal timestamps"
done
agreement 3 "all replicas have the same rows"
finish
