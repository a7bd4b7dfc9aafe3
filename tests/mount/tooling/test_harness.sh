#!/usr/bin/env bash
# Goal: tests/lib/tap.sh and tests/lib/report.py never count a failure as a pass, or a running process as ended.
. "$(dirname "$0")/../../lib/tap.sh"

# script_ends STATUS NAME CODE: runs a test script that consists of CODE.
script_ends() {
  printf '. %q\nok first\n%s\nfinish\n' "$top/tests/lib/tap.sh" "$3" >"$work/script.sh"
  bash "$work/script.sh" >"$work/output" 2>&1
  is $? "$1" "$2"
}
script_ends 0 "a correct script passes" 'mount_store && kill_daemon && mount_store'
script_ends 1 "a daemon that crashes fails the script" \
  'ulimit -c 0; mount_store && kill -SEGV "$daemon" && within 60 dead "$daemon"'
# The main thread of this process exits first, as that of a crashed daemon may.
cat >"$work/slow_crash.py" <<'END'
import ctypes, os, threading
threading.Timer(1, os.abort).start()
ctypes.CDLL(None).pthread_exit(None)
END
script_ends 1 "so does a crashed process whose threads have not all exited" \
  "ulimit -c 0; python3 ${work@Q}/slow_crash.py &"' echo $! >>"$work/pids"; within 60 dead $!'
script_ends 1 "a mistyped check fails the script" 'PATH=/nonexistent pases name true'
script_ends 1 "a failed check in a subshell fails the script" ': "$(is 1 2 lost)"'
script_ends 1 "an early exit fails the script" 'exit 0'

printf '#!/bin/bash\nsleep 1 && exec %q "$@"\n' "$QUORUMFS" >"$work/slow-wrapper"
chmod +x "$work/slow-wrapper"
QUORUMFS=$work/slow-wrapper script_ends 0 "mount_store waits for a wrapper of any name" 'mount_store || exit 1'
QUORUMFS=/bin/false script_ends 1 "mount_store fails if the daemon exits" 'mount_store || exit 1'

# For the inner script, this process stands for an unrelated one that has reused the PID of its daemon.
ln -s "$(command -v bash)" "$work/quorumfs"
coproc "$work/quorumfs" -c 'read -r'
unrelated=$!
script_ends 0 "a script passes after its daemon's PID is reused" "daemon=$unrelated"
passes "the process that reused the PID is not stopped" alive "$unrelated"
kill "$unrelated"
passes "a process that has exited is dead" within 60 dead "$unrelated"

# summary TAP [ARGUMENT]...: prints the last line of the report on a program that printed TAP and exited with 0.
summary() {
  jq -nc --arg tap "$(printf '%b' "$1")" '{name: "t", result: "OK", stdout: $tap}' >"$work/log.json"
  python3 "$top/tests/lib/report.py" --logs "$work/log.json" --expect t "${@:2}" | tail -1
}
is "$(summary 'ok 1\nok 2 # skip why\n1..2')" "1 passed, 0 failed, 1 skipped" "a lower-case skip directive is counted"
is "$(summary 'ok 1 # SKIP\n1..1')" "0 passed, 1 failed, 0 skipped" "a skip without a reason is a failure"
is "$(summary 'ok 1 # SKIP why\n1..1' --strict)" "0 passed, 1 failed, 0 skipped" "--strict refuses an avoidable skip"
is "$(summary 'ok 1')" "1 passed, 1 failed, 0 skipped" "a test without a TAP plan is a failure"
is "$(summary 'ok 1\n1..1' t)" "1 passed, 1 failed, 0 skipped" "a run without a result is a failure"
is "$(summary 'not ok 1 # TODO why\n1..1' --tier soak)" "0 passed, 0 failed, 1 skipped" \
  "the soak tier accepts a TODO failure"
is "$(summary 'not ok 1 # TODO why\n1..1')" "0 passed, 1 failed, 1 skipped" "other tiers refuse a TODO failure"
is "$(summary 'ok 1\n# tolerated: 1 of 2 reads\n1..1')" "1 passed, 1 failed, 0 skipped" \
  "other tiers refuse tolerated samples"

# The test burns CPU time only in a process that has left it, as a daemon does.
python3 "$top/tests/lib/count_cpu.py" bash -c '(python3 -c "import time
while time.process_time() < 0.3: pass" & echo $! >"$0")
  while [ -e "/proc/$(cat "$0")" ]; do sleep 0.05; done; exit 3' "$work/orphan" 2>"$work/stderr"
is $? 3 "count_cpu.py passes on the status of its test"
jq -nc --rawfile stderr "$work/stderr" \
  '{name: "t", result: "FAIL", stdout: "ok 1 - early\nnot ok 2\n1..2", stderr: $stderr}' >"$work/log.json"
said=$(python3 "$top/tests/lib/report.py" --logs "$work/log.json" --expect t --keep "$work/kept")
passes "the report shows the CPU time of a test's detached processes" \
  awk '$2 == "t" && $1 >= 0.3 { found = 1 } END { exit !found }' <(echo "$said")
passes "the whole output of a failed test is kept" grep -qx 'ok 1 - early' "$work"/kept/t-*.log
script_ends 1 "a script with a failed check fails" 'echo "from the daemon" >>"$work/log"; not_ok second'
has "$(cat "$work/output")" "from the daemon" "its output has the log of its daemon"

# This meson fails while it writes the second of three results.
mkdir "$work/bin" "$work/meson-logs"
cat >"$work/bin/meson" <<'END'
#!/bin/sh
printf '%s\n%s' '{"name": "a", "result": "OK", "stdout": "ok 1\n1..1"}' '{"name": "b' >"$3/meson-logs/$6-python3.json"
echo "OSError: No space left on device" >&2
exit 2
END
chmod +x "$work/bin/meson"
. "$top/tests/lib/meson_tests.sh"
PATH=$work/bin:$PATH run_tests "$work" "$work/half.json" 1 a b c
said=$(python3 "$top/tests/lib/report.py" --logs "$work/half.json" --expect a b c)
is "$? ${said##*$'\n'}" "1 1 passed, 1 failed, 0 skipped" "a failure of meson counts once"
has "$said" "OSError: No space left on device" "the report shows meson's error"
has "$said" "without a result for b, c" "the report names the tests that have no result"
finish
