#!/usr/bin/env bash
# Goal: .quorumfs/events and `quorumfs watch` report every acknowledged change exactly once and in order, and nothing
# else.
. "$(dirname "$0")/../../lib/tap.sh"
overwrite_wait=60s
request_timeout_ms=30000
# Without noatime, updates of atime would add events at unpredictable times.
mount_store noatime && mount_witness || exit 1
events=$mnt/.quorumfs/events

# `news` prints the events since its previous call, without their times and timestamps.
echo 0 >"$work/since"
news() {
  tail -c "+$(($(cat "$work/since") + 1))" "$events" >"$work/news"
  echo $(($(cat "$work/since") + $(stat -c %s "$work/news"))) >"$work/since"
  cut -d ' ' -f 3- "$work/news"
}
news >/dev/null

began=$(date +%s)
echo blue >"$mnt/colour"
is "$(news)" $'put colour\nput colour' "a completed write appears in the events file, after the creation"
is "$(tail -1 "$events" | cut -d ' ' -f 2)" "$(stored timestamp colour)" "an event has the timestamp of its version"
event_time=$(date -d "$(tail -1 "$events" | cut -d ' ' -f 1)" +%s)
passes "an event starts with the time of the change" test "$began" -le "$event_time" -a "$event_time" -le "$(date +%s)"
echo more >>"$mnt/colour"
truncate -s 3 "$mnt/colour"
: >"$mnt/colour"
truncated() { [ "$(tail -c "+$(($(cat "$work/since") + 1))" "$events" | wc -l)" -ge 3 ]; }
within 60 truncated
is "$(news | sort | uniq -c | tr -s ' ')" " 3 put colour" "appending, truncating and emptying each produce a put event"
chmod 600 "$mnt/colour"
mkdir "$mnt/d"
ln -s colour "$mnt/link"
mkfifo "$mnt/fifo"
mv "$mnt/colour" "$mnt/d/shade"
rm "$mnt/link" "$mnt/fifo"
is "$(news)" "attr colour
mkdir d
symlink link
mknod fifo
rename colour	d/shade
delete link
delete fifo" "each kind of change produces its own kind of event"
"$QUORUMFS" put "$mnt/new/dir/k" v >/dev/null
"$QUORUMFS" delete "$mnt/absent" >/dev/null
"$QUORUMFS" delete "$mnt/absent-too/such/k" >/dev/null
is "$(news)" "mkdir new
mkdir new/dir
put new/dir/k
delete absent
delete absent-too/such/k" "put and delete produce events, including for the parent directories that put creates"
"$QUORUMFS" put "$mnt/t" v --timestamp 9 >/dev/null
"$QUORUMFS" put "$mnt/t" v --timestamp 5 >/dev/null
cat "$mnt/t" >/dev/null && ls "$mnt" >/dev/null
: >"$mnt/$(printf 'a b\nc\\d\te')"
is "$(news)" 'put t
put a b\nc\\d\te' "names in events are escaped, and reads and superseded puts produce no event"
is "$(printf '%b' 'a b\nc\\d\te')" "$(cd "$mnt" && ls -d a*)" "printf %b decodes an escaped name"
exec 7<>"$mnt/t"
rm "$mnt/t"
echo hidden >&7
exec 7>&-
is "$(news | grep -v '^attr ')" "delete t" "writes to an open, unlinked file produce no event after its delete event"
dir_times() { stored mtime_ns new; }
stored=$(dir_times)
echo x >"$mnt/new/x"
news >/dev/null
stored_again() { [ "$(dir_times)" != "$stored" ]; }
within 60 stored_again || not_ok "the times of a directory are stored"
is_empty "$(news)" "updating the times of a directory produces no event"
! is_over_etcd || unmount_host witness

# A change that is not acknowledged produces no event.
if has_nodes "a refused change produces no event"; then
  set_state 1 down && set_state 2 down && set_state 3 crash
  (echo refused >"$mnt/never") 2>/dev/null
  rm "$mnt/d/shade" 2>/dev/null
  for i in 1 2 3; do set_state $i up; done
  within 60 is_up 3
  within 60 bash -c "echo x >'$mnt/after'" 2>/dev/null
  is_empty "$(set -o pipefail && news | matching -v '^put after')" "a refused change produces no event"
fi

# The events file grows, and readers can follow it.
# Create the files first, because a new file takes two puts.
for i in $(seq 200); do echo 0 >"$mnt/f$i"; done
timeout 600 tail -n 0 -s 0.1 -f "$events" >"$work/tail" 2>"$work/tail.err" &
tail_pid=$!
follows() { echo x >"$mnt/marker" && grep -q marker "$work/tail"; }
within 60 follows && ok "tail -f follows the events file" ||
  not_ok "tail -f follows the events file" "$(cat "$work/tail" "$work/tail.err")"
for i in $(seq 200); do echo "$i" >"$mnt/f$i"; done
within 60 grep -q 'put f200$' "$work/tail"
is "$(grep -c 'put f[0-9]*$' "$work/tail")" 200 "tail -f misses no event"
is_empty "$(cat "$work/tail.err")" "tail -f of the events file prints no error"
kill "$tail_pid"
wait "$tail_pid" 2>/dev/null
before=$(stat -c %s "$events")
echo x >"$mnt/f1"
is "$(($(stat -c %s "$events") - before))" "$(tail -1 "$events" | wc -c)" \
  "the events file grows by the size of each event"
is "$(wc -l <"$events")" "$(grep -c . "$events")" "cat reads the events file as complete, nonempty lines"
is "$(tail -n 3 "$events" | wc -l)" 3 "tail reads the last events"
fails_with 1 "Permission denied" "the events file cannot be written" bash -c "echo x >'$events'"

# Test `quorumfs watch`.
watch_out() { # NAME ARGUMENT...: starts a watcher in the background. Its PID is $!.
  local name=$1
  shift
  "$QUORUMFS" watch "$@" >"$work/$name" 2>"$work/$name.err" &
}
watch_out all "$mnt"
all=$!
watch_out json --json "$mnt/d"
json=$!
watch_out two --count 2 "$mnt/d"
two=$!
mkdir "$mnt/d/e"
listens() { : >"$mnt/d/e/marker" && rm "$mnt/d/e/marker" && [ -s "$work/$1" ]; }
within 60 listens all && within 60 listens json
# The watcher may have started after all the changes above, so keep making changes until it has seen two.
ended() { : >"$mnt/d/e/marker" && rm "$mnt/d/e/marker" && dead "$two"; }
within 60 ended
wait "$two"
is "$?" 0 "watch --count exits with status 0"
is "$(wc -l <"$work/two")" 2 "watch --count 2 prints two changes"
echo 1 >"$mnt/elsewhere"
echo 2 >"$mnt/d/k"
"$QUORUMFS" put "$mnt/d/$(printf 'x\xffy')" v >/dev/null
mv "$mnt/d/k" "$mnt/gone"
within 60 grep -q 'gone' "$work/json" || not_ok "watch reports a change promptly"
within 60 grep -q 'gone' "$work/all"
has "$(cat "$work/all")" "put elsewhere" "watch of the mount reports changes anywhere in it"
is "$(grep -c elsewhere "$work/json")" 0 "watch of a directory omits changes outside it"
is "$(grep -v marker "$work/json" |
  sed 's/"command":"watch","token":"[0-9a-f]*-[0-9]*","time":"[0-9T:-]*Z","timestamp":"[0-9]*"/T/' |
  sed 's/,"author":{"uid":'"$(id -u)"',[^}]*}}$/}/' | tail -3)" \
  "$(printf '%s\n' '{T,"change":"put","key":"d/k"}' '{T,"change":"put","key":"d/x�y","key_uri":"d/x%FFy"}' \
    '{T,"change":"rename","key":"d/k","new_key":"gone"}')" "watch --json prints one object per change"
is_empty "$(cat "$work/all.err" "$work/json.err")" "watch prints no error"
kill "$json"
wait "$json" 2>/dev/null
("$QUORUMFS" watch "$mnt"; : >"$work/watch_ended") | head -1 >"$work/head" &
within 60 listens head
watch_ended() { touch "$mnt/d/e/again" && [ -e "$work/watch_ended" ]; }
passes "watch exits when its output pipe is closed" within 60 watch_ended
fails_with 2 "--count" "watch refuses --count 0" "$QUORUMFS" watch --count 0 "$mnt"
fails_with 2 "not in a mounted" "watch refuses a path outside a mount" "$QUORUMFS" watch /tmp

# With concurrent writers, each acknowledged write appears once, and each key's events are in the order of its versions.
touch "$mnt"/{shared,w{1..4}} # A creation would be an additional event.
news >/dev/null
before=$(stat -c %s "$events")
for w in 1 2 3 4; do
  (for i in $(seq 50); do
    echo "$w $i" >"$mnt/w$w"
    echo "$w $i" >>"$mnt/shared"
  done) &
done
# shellcheck disable=SC2046 # Each process ID is a word.
wait $(jobs -p | grep -vxF -e "$all" -e "$daemon" -e "$watchdog")
tail -c "+$((before + 1))" "$events" >"$work/parallel"
is "$(grep -c 'put w[1-4]$' "$work/parallel") $(grep -c 'put shared$' "$work/parallel")" "200 200" \
  "each write of concurrent writers produces exactly one event"
for key in w1 w2 shared; do
  awk -v key="$key" '$4 == key { print $2 }' "$work/parallel" >"$work/order"
  passes "the events of $key are in timestamp order" sort -c -n -u "$work/order"
done

if at_full_size "old events are discarded"; then
  # The memory for events is bounded, so old lines are discarded.
  all_read() { [ "$(grep -c 'put shared$' "$work/all")" -ge 201 ]; }
  within 60 all_read
  python3 - "$mnt" <<'END'
import os, sys
name = "n" * 200
for i in range(6000):
    with open(f"{sys.argv[1]}/{name}{i % 50}", "wb") as f:
        f.write(b"x")
END
  [ "$(stat -c %s "$events")" -gt 1100000 ] && ok "over 1 MiB of events was produced" ||
    not_ok "over 1 MiB of events was produced"
  cat "$events" >"$work/cat"
  size=$(stat -c %s "$work/cat")
  [ "$size" -le 1048576 ] && [ "$size" -gt 1000000 ] && ok "the latest MiB of events is kept" ||
    not_ok "the latest MiB of events is kept" "$size"
  is "$(head -1 "$work/cat" | cut -d ' ' -f 3)" put "old events are discarded in whole lines"
  fails_with 1 "No data" "reading at the offset of a discarded event fails" \
    dd if="$events" of=/dev/null bs=1 skip=10 count=1 status=none
  reported_or_lost() { awk '/ put nnnn/ { n++ } $3 == "lost" { n += $4 } END { print n + 0 }' "$work/all"; }
  all_reported() { [ "$(reported_or_lost)" -ge 6050 ]; } # This includes the creations.
  within 60 all_reported
  is "$(reported_or_lost)" 6050 "watch reports every event or counts it as lost"

  # A watcher that falls too far behind is notified that it has missed events.
  exec 8<"$events"
  cat <&8 >/dev/null
  python3 - "$mnt" <<'END'
import sys
name = "m" * 240
for i in range(6000):
    with open(f"{sys.argv[1]}/{name}", "wb") as f:
        f.write(b"x")
END
  cat <&8 >"$work/late"
  exec 8<&-
  lost=$(sed -n '1s/^[^ ]* 0 lost \([0-9]*\)$/\1/p' "$work/late")
  is "$((lost + $(grep -c ' put mmm' "$work/late")))" 6001 "a reader that falls behind gets the number of lost events"
fi

# Unmounting terminates the watchers that are waiting for events.
unmount_store
wait "$all"
is "$?" 1 "watch exits with status 1 when the store is unmounted"
has "$(cat "$work/all.err")" "unmounted" "watch reports that the store was unmounted"
finish
