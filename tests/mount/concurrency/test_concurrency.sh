#!/usr/bin/env bash
# Goal: concurrent readers see only complete values, and concurrent writers lose no data.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
overwrite_wait=60s
mount_store || exit 1
touch "$work/bad"

# Two writers overwrite one key with `>` while two readers read it. A value is one letter repeated,
# with a length that depends on the letter.
rounds=$(scaled "${ROUNDS:-500}")
overwrite() { # VALUE
  while [ ! -e "$work/stop" ]; do
    echo "$1" >"$mnt/shared" || echo "write failed" >>"$work/bad"
  done
}
watch_values() {
  local i value
  for ((i = 0; i < rounds; i++)); do
    value=$(cat "$mnt/shared") || echo "read failed" >>"$work/bad"
    case $value in
    "$a" | "$b") ;;
    *) echo "a wrong value of ${#value} bytes" >>"$work/bad" ;;
    esac
  done
}
a=$(printf '%3000s' "" | tr ' ' a)
b=$(printf '%700s' "" | tr ' ' b)
echo "$a" >"$mnt/shared"
overwrite "$a" & writers=($!)
overwrite "$b" & writers+=($!)
within 60 grep -q b "$mnt/shared" && within 60 grep -q a "$mnt/shared"
is $? 0 "a reader sees the values of both writers"
watch_values & pids=($!)
watch_values & pids+=($!)
wait "${pids[@]}"
touch "$work/stop"
wait "${writers[@]}"
is_empty "$(set -o pipefail && sort "$work/bad" | uniq -c)" "no read beside two writers is empty or mixed"

lines=$rounds
append() { # NUMBER
  local i
  for ((i = 0; i < lines; i++)); do echo "appender $1 line $i end" >>"$mnt/appended" || echo failed >>"$work/bad"; done
}
pids=()
for n in 1 2 3 4 5 6 7 8; do append "$n" & pids+=($!); done
wait "${pids[@]}"
is "$(wc -l <"$mnt/appended")" $((8 * lines)) "8 concurrent appenders lose no line"
# An append to a file that another process has opened with O_TRUNC is ordered after the truncation.
python3 - "$mnt/replaced" <<'END'
import subprocess, sys
path = sys.argv[1]
open(path, "w").write("an older value")
file = open(path, "w")
subprocess.run(f"seq 1 3 >>'{path}'", shell=True, check=True)
file.write("#\n")
file.close()
END
is "$(cat "$mnt/replaced")" $'#\n2\n3' "an append after another process's O_TRUNC open survives that process's write"
is "$(grep -c -x 'appender [1-8] line [0-9]* end' "$mnt/appended")" $((8 * lines)) \
  "concurrently appended lines are intact"
is "$(sort -u "$mnt/appended" | wc -l)" $((8 * lines)) "no concurrently appended line is duplicated"
in_order=0
for n in 1 2 3 4 5 6 7 8; do
  grep "^appender $n " "$mnt/appended" | awk '{ print $4 }' | sort -c -n 2>/dev/null && in_order=$((in_order + 1))
done
is "$in_order" 8 "each appender's lines are in order"

lost=0
for ((i = rounds; i > 0; i--)); do
  : >"$mnt/truncated"
  echo "$i" >"$mnt/truncated"
  [ "$(cat "$mnt/truncated")" = "$i" ] || lost=$((lost + 1))
done
is "$lost" 0 "': > k; echo x > k' always leaves x in the file"

echo old >"$mnt/held"
exec 7<"$mnt/held"
echo new >"$mnt/held"
is "$?" 0 "a file can be replaced while a reader has it open"
is "$(cat "$mnt/held")" new "a new reader sees the new value while the old one is still open"
exec 7<&-

race() { # ROUND NUMBER
  set -C
  { echo "$2" >"$mnt/exclusive$1"; } 2>/dev/null && echo "$2" >>"$work/won$1"
  mkdir "$mnt/lock$1" 2>/dev/null && echo "$2" >>"$work/locked$1"
}
wrong=0
for ((round = 0; round < 20; round++)); do
  pids=()
  touch "$work/won$round" "$work/locked$round"
  for n in 1 2 3 4 5 6 7 8; do race "$round" "$n" & pids+=($!); done
  wait "${pids[@]}"
  [ "$(wc -l <"$work/won$round")" = 1 ] && [ "$(wc -l <"$work/locked$round")" = 1 ] &&
    [ "$(cat "$mnt/exclusive$round")" = "$(cat "$work/won$round")" ] || wrong=$((wrong + 1))
done
is "$wrong" 0 "exactly one of 8 concurrent exclusive creates or mkdirs succeeds, in each of 20 rounds"

counter() { # NUMBER: repeatedly renames its own file over the shared file.
  local i
  for ((i = $(scaled 100); i > 0; i--)); do
    printf '%2000s\n' "$1" >"$mnt/tmp$1" && mv "$mnt/tmp$1" "$mnt/moved"
  done
}
printf '%2000s\n' 0 >"$mnt/moved"
rm -f "$work/stop"
: >"$work/bad"
check_moved() {
  while [ ! -e "$work/stop" ]; do
    [ "$(wc -c <"$mnt/moved")" = 2001 ] || echo "incomplete file" >>"$work/bad"
  done
}
check_moved & checker=$!
pids=()
for n in 1 2 3 4; do counter "$n" & pids+=($!); done
wait "${pids[@]}"
touch "$work/stop"
wait "$checker"
is_empty "$(cat "$work/bad")" "readers see complete files while other files are renamed over the name"
within 60 is_durable
agreement 3 "all replicas have the same rows"
cat >"$work/made.py" <<'END'
"""made.py DIRECTORY ROUNDS: counts the listings that miss a new file during its close or its first write."""
import os
import sys
import threading

top, missed = sys.argv[1], 0
os.mkdir(top)
for i in range(int(sys.argv[2])):
    fds = [os.open(f"{top}/{i}-{k}", os.O_WRONLY | os.O_CREAT) for k in range(4)]
    writer = threading.Thread(target=os.write, args=(fds[0], b"x"))
    writer.start()
    for fd in fds[1:]:
        os.close(fd)
    missed += len(os.listdir(top)) != 4
    writer.join()
    os.close(fds[0])
    for k in range(4):
        os.unlink(f"{top}/{i}-{k}")
print(missed)
END
is "$(for i in 1 2 3 4; do python3 "$work/made.py" "$mnt/made$i" "$(scaled 400)" 2>&1 & done | xargs)" "0 0 0 0" \
  "a listing includes every new file, even one that is being stored"
finish
