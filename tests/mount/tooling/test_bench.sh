#!/usr/bin/env bash
# Goal: the benchmarks run and produce their reports. The results are not checked against any limit.
. "$(dirname "$0")/../../lib/tap.sh"
if [ "$(id -u)" -ne 0 ]; then
  skip "benchmarks" "only root may run them"
  finish
  exit
fi
build=${QUORUMFS%/*}
bench() { # PROGRAM ARGUMENT...
  local program=$1
  shift
  limited 200 python3 "$top/tests/bench/$program" --build "$build" --dir "$work" "$@" 2>&1
}
# above_zero PLACE...: checks that the results at these places in figures.json are all positive.
above_zero() {
  python3 - "$work/figures.json" "$@" <<'END'
import json, sys
figures = json.load(open(sys.argv[1]))["figures"]
for place in sys.argv[2:]:
    case, peer = place.split("/")
    assert figures[case][peer]["value"] > 0, place
END
}

output=$(bench bench.py --quick --rounds 1 --only get --only put-durable --peer ext4 --before "$build" \
  --json "$work/figures.json")
is $? 0 "bench.py runs a comparison with ext4: $(tail -n 1 <<<"$output")"
has "$output" "get, hot, µs" "bench.py prints a table of results"
has "$output" "durable put / ext4 write and fsync" "bench.py compares the results with the targets"
passes "bench.py --json saves the results" \
  above_zero get/quorumfs get/ext4 get/before put-durable/quorumfs put-durable/ext4
output=$(bench bench.py --only nothing)
is $? 1 "bench.py refuses an unknown case"
has "$output" "no such case" "bench.py says that the case is unknown"
output=$(bench scale.py --part keys --keys 100 --keys 300 --rounds 1)
is $? 0 "scale.py runs: $(tail -n 1 <<<"$output")"
has "$output" "300 keys" "scale.py reports on the requested numbers of keys"
chmod 755 "$work"
output=$(bench everyday.py --files 20 --rounds 1 --only copy --only commit --only updates --only copy-large \
  --peer ext4 -o history=0)
is $? 0 "everyday.py runs: $(tail -n 1 <<<"$output")"
is "$(awk '/^(cp|git|8 KiB)/ && $NF >= 3 && $(NF - 1) >= 1' <<<"$output" | wc -l)" 4 \
  "everyday.py reports the requests and node steps per change"
output=$(bench everyday.py --files 20 --rounds 1 --only get-command --only write-floats --peer ext4)
is "$? $(grep -cE '^(quorumfs get|\.\.\. of floating)' <<<"$output")" "0 2" \
  "everyday.py measures the get command and data that hardly compresses"
output=$(bench clients.py --rounds 1 --seconds 0.02)
is $? 0 "clients.py runs: $(tail -n 1 <<<"$output")"
is "$(awk '/^put of 1,024 B, [0-9]+ clients / && $NF > 0 && $(NF - 1) > 0' <<<"$output" | wc -l)" 4 \
  "clients.py reports how long both locks are held"
features() { bench features.py --engine embedded --scale 0.01 "$@"; }
output=$(QUORUMFS=$QUORUMFS features --only get-large --worst-first)
is $? 0 "features.py runs: $(tail -n 1 <<<"$output")"
has "$output" "× before" "features.py measures the build in \$QUORUMFS too"
ratios=$(awk '$1 == "get-large" && $NF > 0 { print $NF }' <<<"$output")
is "$(wc -l <<<"$ratios") $ratios" "2 $(sort -rn <<<"$ratios")" "features.py lists both sizes, the worse one first"
printf '#!/bin/sh\n[ "$1" = get ] || exec "%s" "$@"\n' "$QUORUMFS" >"$work/silent"
chmod +x "$work/silent"
output=$(features --only get --size usual --before "$work/silent")
is "$? $(grep -c '^get ' <<<"$output")" "1 0" "features.py gives no figure for a get that prints nothing"
has "$output" "failed: get, embedded, size 20: before:" "features.py names the row and the build that failed"
features --only overwrite --size usual --json "$work/figures.json" >/dev/null
is "$(jq -c '.results[0].rounds | [.quorumfs[0].later_cpu_s > 0, .ext4[0].later_cpu_s]' "$work/figures.json")" \
  "[true,null]" "features.py measures the later cost of a trash entry"
output=$(features --only nothing)
is $? 2 "features.py refuses an unknown row"
has "$output" "no such row" "features.py says that the row is unknown"
timeout 200 python3 "$top/tests/bench/everyday.py" --build "$build" --dir "$work" --files 20 --rounds 100000 \
  --only find --peer ext4 >/dev/null 2>&1 &
endless=$!
passes "a long benchmark mounts its store" within 60 grep -q "$work/quorumfs-everyday-" /proc/mounts
kill -TERM "$endless"
wait "$endless"
is $? 1 "SIGTERM ends the benchmark with status 1"
passes "the benchmarks leave nothing mounted" bash -c "! grep -q '$work/quorumfs-' /proc/mounts"
finish
