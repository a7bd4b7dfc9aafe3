#!/usr/bin/env bash
# Goal: a slow node, or lossy links, do not make puts and gets fail. With TIMED=1 the test also
# checks that they stay fast; the simulator's /slow scenarios check that in virtual time.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000
mount_store faults || exit 1
control=$mnt/.quorumfs
export keys=50

put_all() { # TEXT: puts all keys, and writes the sorted latencies in microseconds to $work/times.
  local i before
  for ((i = 0; i < keys; i++)); do
    before=${EPOCHREALTIME/[.,]/}
    echo "$1 $i" >"$mnt/key$i" || return 1
    echo $((${EPOCHREALTIME/[.,]/} - before))
  done | sort -n >"$work/times"
  [ "$(wc -l <"$work/times")" = "$keys" ]
}
get_all() { # TEXT: reads all keys, whose pages are not cached, and writes the sorted latencies to $work/times.
  local i before value
  for ((i = 0; i < keys; i++)); do
    before=${EPOCHREALTIME/[.,]/}
    read -r value <"$mnt/key$i"
    echo $((${EPOCHREALTIME/[.,]/} - before))
    [ "$value" = "$1 $i" ] || return 1
  done | sort -n >"$work/times"
  [ "$(wc -l <"$work/times")" = "$keys" ]
}
show() {
  diag "$1: median $(sed -n "$((keys / 2))p" "$work/times") us," \
    "95th percentile $(sed -n "$((keys * 95 / 100))p" "$work/times") us, worst $(tail -1 "$work/times") us"
}
# quick MS NAME COMMAND...: the puts or gets succeed; with TIMED, nine in ten take less than MS.
quick() {
  local most_us ms=$1 name=$2
  shift 2
  if ! "$@"; then not_ok "$name"; return; fi
  show "$name"
  most_us=$(sed -n "$((keys * 9 / 10))p" "$work/times")
  if ! is_timed || [ "$most_us" -lt $((ms * 1000)) ]; then ok "$name"; else not_ok "$name" "$most_us us"; fi
}
# in_time NAME COMMAND...: the command succeeds; with TIMED, in less time than the delay of node 4.
in_time() {
  local started elapsed name=$1
  shift
  started=$(now_ms)
  if ! "$@"; then not_ok "$name"; return; fi
  elapsed=$(($(now_ms) - started))
  if ! is_timed || [ "$elapsed" -lt 20000 ]; then ok "$name"; else not_ok "$name" "took $elapsed ms"; fi
}
is_suspected() { grep -q "continuing without it" "$work/log" && [[ $(state 4) = failed:* ]]; }
counter() { awk -v name="quorumfs_$1" '$1 == name { print $2 }' "$control/metrics"; }

quick 1000 "puts succeed with healthy links" put_all healthy
quick 1000 "gets succeed with healthy links" get_all healthy
within 60 is_durable
remember_owners

is "$(cat "$control/nodes/4/delay") $(cat "$control/nodes/4/drop")" "0 0" \
  "a node has no injected delay or message loss by default"
passes "a delay of 20 s can be injected for node 4" bash -c "echo 20000ms >'$control/nodes/4/delay'"
is "$(cat "$control/nodes/4/delay")" 20000 "the delay file shows the injected delay"
quick 1000 "puts succeed just after node 4 becomes slow" put_all slow
quick 1000 "gets succeed just after node 4 becomes slow" get_all slow
within 60 is_suspected
quick 1000 "puts succeed after node 4 has been slow for a while" put_all slower
quick 1000 "gets succeed after node 4 has been slow for a while" get_all slower
in_time "creating files does not wait for the slow node" \
  bash -c "mkdir '$mnt/new' && for i in {1..20}; do echo \$i >'$mnt/new/'\$i || exit 1; done"
in_time "listing a directory does not wait for the slow node" bash -c "[ \$(ls '$mnt/new' | wc -l) = 20 ]"
in_time "writing and syncing a large file does not wait for the slow node" \
  dd if=/dev/zero of="$mnt/large" bs=1M count=16 conv=fsync status=none
in_time "deleting files does not wait for the slow node" rm -r "$mnt/new"
has "$(state 4)" "failed: " "the slow node is reported as failed: $(state 4)"
started=$(grep -c 'node 4' "$work/log")
sleep 6
is "$(grep -c 'node 4' "$work/log")" "$started" "the slow node does not flap between up and failed"
within 60 is_durable && ok "writes become durable without the slow node" ||
  not_ok "writes become durable without the slow node"

echo 0 >"$control/nodes/4/delay"
if within 60 is_up 4; then
  ok "the slow node rejoins when its delay is removed"
else
  not_ok "the slow node rejoins when its delay is removed" "$(state 4)"
fi
within 60 is_durable
agreement 3 "all replicas agree after the slow node has rejoined"

# A node that is slow but answers within the timeout stays in sync.
echo 200ms >"$control/nodes/2/delay"
quick 100 "puts succeed while a node is delayed by 200 ms" put_all late
quick 100 "gets succeed while a node is delayed by 200 ms" get_all late
sleep 2
is "$(state 2)" up "a slow node that answers within the timeout stays in sync"
echo 0 >"$control/nodes/2/delay"
diag "hedged reads so far: $(counter hedged_reads_total)"

echo 0.3 >"$control/nodes/1/drop"
echo 0.3 >"$control/nodes/5/drop"
is "$(cat "$control/nodes/5/drop")" 0.3 "the drop file shows the injected loss rate"
quick 1000 "puts succeed while two nodes lose messages" put_all lossy
quick 1000 "gets succeed while two nodes lose messages" get_all lossy
passes "a large file is written and read back while two nodes lose messages" \
  bash -c "random_bytes 8M >'$work/data' && cp '$work/data' '$mnt/data' && cmp '$work/data' '$mnt/data'"
passes "rename and delete succeed while two nodes lose messages" \
  bash -c "mv '$mnt/data' '$mnt/moved' && rm '$mnt/moved'"
passes "writes become durable while two nodes lose messages" within 60 is_durable
echo 0 >"$control/nodes/1/drop"
echo 0 >"$control/nodes/5/drop"
within 60 is_up 1 && within 60 is_up 5
is "$(state 1) $(state 5)" "up up" "both nodes are in sync after the message loss ends"
passes "every key has its latest value after the message loss" get_all lossy
within 60 is_durable
agreement 3 "all replicas agree after the message loss"

for value in '' -1 abc 600001 1e3 '5 5' 0x10; do
  fails_with 1 "Invalid argument" "a delay of '$value' is refused" bash -c "echo '$value' >'$control/nodes/3/delay'"
done
has "$(cat "$control/last-error")" "nodes/3/delay: the delay must be a duration" \
  "last-error explains why the delay was refused"
for value in '' -0.1 1.1 nan inf 1e-1 0x1 half '0.1 0.2'; do
  fails_with 1 "Invalid argument" "a loss rate of '$value' is refused" bash -c "echo '$value' >'$control/nodes/3/drop'"
done
is "$(cat "$control/nodes/3/delay") $(cat "$control/nodes/3/drop")" "0 0" \
  "the refused values leave the delay and the loss rate unchanged"

# Every metric has HELP and TYPE lines, and the counters increase.
cat "$control/metrics" >"$work/metrics"
passes "metrics are well formed" awk '
  /^# HELP quorumfs_[a-z_]+ .+\.$/ { help[$3] = 1; next }
  /^# TYPE quorumfs_[a-z_]+ (counter|gauge|histogram)$/ { type[$3] = $4; next }
  /^quorumfs_[a-z_]+({[a-z_]+="[^"]*"(,[a-z_]+="[^"]*")*})? [0-9]+(\.[0-9]+)?$/ {
    name = $1; sub(/{.*/, "", name)
    whole = name; sub(/_(bucket|sum|count)$/, "", whole)
    if (type[whole] == "histogram") name = whole
    if (!(name in help) || !(name in type)) { print "no HELP or TYPE: " $0; bad = 1 }
    if (type[name] == "counter" && name !~ /_total$/) { print "counter: " $0; bad = 1 }
    if ($1 in seen) { print "twice: " $0; bad = 1 }
    seen[$1] = 1; next }
  { print "malformed line: " $0; bad = 1 }
  END { exit bad }' "$work/metrics"
before=$(counter puts_total)
echo x >"$mnt/counted"
passes "puts are counted" test "$(counter puts_total)" -gt "$before"
before=$(counter deletes_total)
rm "$mnt/counted"
is "$(counter deletes_total)" $((before + 1)) "a delete is counted"
passes "messages are counted by type" test "$(counter 'messages_sent_total{type="apply"}')" -gt 100
is "$(counter 'node_state{node="3",state="up"}')" 1 "the metrics report the state of a node"
passes "the metrics count the records copied during catch-up" \
  test "$(counter 'catchup_copied_total{kind="record"}')" -gt 0

unmount_store
mount_store || exit 1
fails_with 1 "Operation not permitted" "injecting a delay is refused without the option faults" \
  bash -c "echo 5ms >'$control/nodes/3/delay'"
has "$(cat "$control/last-error")" "-o faults" "last-error names the missing option faults"
fails_with 1 "Operation not permitted" "injecting message loss is refused without the option faults" \
  bash -c "echo 0.5 >'$control/nodes/3/drop'"
finish
