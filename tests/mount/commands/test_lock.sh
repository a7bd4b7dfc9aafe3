#!/usr/bin/env bash
# Goal: `quorumfs lock` stands in for its command, and stops it with all its descendants when the lock or one of its own
# processes is lost.
# shellcheck disable=SC2016
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/lock.sh"
request_timeout_ms=30000
mount_store || exit 1
lock() { "$QUORUMFS" lock "$@"; }

# ---- arguments and exit statuses ----
is "$(echo in | lock "$mnt/k" sh -c 'cat; echo "$@"; exit 7' sh --wait -- x; echo $?)" $'in\n--wait -- x\n7' \
  "the command gets its input and arguments, and its status is kept"
is_empty "$(getfattr -d "$mnt/k" 2>&1)" "the file stays, without a mark that would delay the next holder"
is "$(lock "$mnt/k" -- sh -c 'kill $$'; echo $?)" 143 "a command's death by a signal is passed on"
fails_with 127 "cannot run" "a missing command is reported" lock "$mnt/k" "$work/missing"
fails_with 126 "cannot run" "a command that is not executable is reported" lock "$mnt/k" "$mnt/k"
fails_with 125 "missing argument COMMAND" "a command is required" lock "$mnt/k"
fails_with 125 "invalid --wait" "a duration needs a unit" lock --wait 5 "$mnt/k" true
for seconds in 5s -1 nan ''; do
  fails_with 125 "invalid -w" "-w refuses '$seconds'" lock -w "$seconds" "$mnt/k" true
done
fails_with 125 "cannot be combined" "-w excludes --wait" lock -w 1 --wait 1s "$mnt/k" true
fails_with 125 "put options before FILE" "an option is not taken for the command" lock "$mnt/k" --wait 0 true
fails_with 125 "not in a mounted" "a file outside a store is refused" lock "$work/k" true
fails_with 125 "reserved" "a control file is refused" lock "$mnt/.quorumfs/status" true
fails_with 125 "No such file" "a missing directory is reported" lock "$mnt/no/k" true
mkdir "$mnt/directory" && mkfifo "$mnt/fifo"
for name in directory fifo new/; do
  fails_with 125 "not a regular file" "$name is refused" lock "$mnt/$name" true
done
for wait in 0 200ms; do
  is "$(flock "$mnt/k" "$QUORUMFS" lock --wait $wait "$mnt/k" echo ran 2>&1; echo $?)" 123 \
    "--wait $wait gives up silently"
done
is "$(lock "$mnt/k" flock -n -E 9 "$mnt/k" true; echo $?)" 9 "flock(1) is excluded"
passes "neither a write to the file nor the end of --wait stops the command" \
  lock --wait 500ms "$mnt/k" sh -c 'echo me >"$0"; sleep 1.5' "$mnt/k"
if is_timed; then
  is "$(lock "$mnt/k" bash -c 'echo piped > >(sleep 0.2; cat)' 2>&1)" piped "a helper may finish after the command"
fi

refuses_own_locks "$mnt"

# ---- what a successful command leaves running ----
leave_service() { # [OPTION]: the pipe would stay open if a detached process kept the caller's descriptors.
  local said
  said=$(lock "$@" "$mnt/k" sh -c 'sleep 600 >/dev/null 2>&1 7>&- & echo $! >"$0"' "$work/left" 2>&1 7>&1; echo $?)
  service=$(cat "$work/left") && echo "$service" >>"$work/pids"
  [ "$said" = 0 ] && alive "$service"
}
holder_pid() { getfattr --absolute-names --only-values -n user.lock-holder "$mnt/k" | cut -d' ' -f2; }
names_a_process() { alive "$(holder_pid)"; }
is_free() { flock -n "$mnt/k" true; }

leave_service
is $? 0 "lock returns while a service runs on"
is "$(lock -n "$mnt/k" true; echo $?)" 123 "the service keeps the lock"
passes "the file names the detached supervisor" within 60 names_a_process
kill "$service"
is "$(flock -w 60 "$mnt/k" getfattr -d "$mnt/k" 2>&1; echo $?)" 0 "the service's end unlocks, and leaves no mark"

leave_service && rm "$mnt/k"
passes "a service is stopped when its lock is lost" within 60 dead "$service"
leave_service && within 60 names_a_process && kill "$(holder_pid)"
passes "it is also stopped with its supervisor" within 60 dead "$service"

lock "$mnt/k" sh -c 'python3 -c "$0" >"$1" 2>&1 &' 'import subprocess
child = subprocess.Popen(["sleep", "600"])  # It does not inherit the lock.
print(child.pid, flush=True)
child.wait()' "$work/worker"
within 60 test -s "$work/worker" && cat "$work/worker" >>"$work/pids" && within 60 names_a_process
kill -KILL "$(ps -o ppid= -p "$(holder_pid)" | xargs)"
passes "it is stopped with its descendants when its guard is killed" within 60 dead "$(cat "$work/worker")"
passes "the lock is then free" within 60 is_free

leave_service && within 60 names_a_process
supervisor=$(holder_pid)
guard=$(ps -o ppid= -p "$supervisor" | xargs)
kill -STOP "$supervisor" # It must have no time to react.
kill -KILL "$guard" "$supervisor" && within 60 dead "$guard" && within 60 dead "$supervisor"
is "$(is_free; echo $?)" 1 "it keeps the lock if both processes of lock are killed"
kill "$service"

leave_service -o
passes "with -o, a service holds nothing" is_free
kill "$service"
mkfifo "$work/go"
lock "$mnt/k" python3 -c 'import os, sys, time
if os.fork() == 0:
    print(os.getpid(), file=open(sys.argv[1], "w"), flush=True)
    open(sys.argv[2]).read()
    os.closerange(0, 1024)
    time.sleep(600)' "$work/agent" "$work/go" >/dev/null 2>&1
within 60 names_a_process && supervisor=$(holder_pid) && : >"$work/go"
passes "an agent that closes its descriptors gives the lock up" within 60 is_free
within 60 dead "$supervisor"
passes "it is not stopped" kill "$(cat "$work/agent")"

contend "$mnt"{,,,}{,,,,}

for signal in TERM HUP INT; do
  env --default-signal "$QUORUMFS" lock "$mnt/k" \
    sh -c 'trap "exit 5" $0; setsid sleep 600 & echo $! >"$1"; wait' $signal "$work/$signal" &
  within 60 test -s "$work/$signal"
  kill -$signal $!
  within 60 dead $! && reap $!
  is $? 5 "SIG$signal is passed to the command"
  passes "the process that it left behind has ended" dead "$(cat "$work/$signal")"
done

setfattr -n user.lock-holder -v "elsewhere 1" "$mnt/k"
started=$(now_ms)
passes "a holder that did not release gets three seconds to stop" \
  test "$(lock --wait 0 "$mnt/k" date +%s%3N)" -ge $((started + 3000))

# ---- losses ----
for change in 'rm "$0"' 'mv "$0" "$0.old"' '"$1" put -q "$0" new'; do
  fails_with 124 "removed or replaced" "the command is stopped after $change" \
    lock -o "$mnt/k" sh -c "$change; exec sleep 60" "$mnt/k" "$QUORUMFS"
done
touch "$mnt/linked" && ln "$mnt/linked" "$mnt/alias" && rm "$mnt/alias"
fails_with 124 "removed or replaced" "it is also stopped after a put that keeps the inode number" \
  lock -o "$mnt/linked" sh -c '"$1" put -q "$0" new; exec sleep 60' "$mnt/linked" "$QUORUMFS"

env --default-signal "$QUORUMFS" lock "$mnt/k" sh -c '(trap "" TERM; : >"$0"; exec sleep 600) & wait' "$work/deaf" \
  2>"$work/said" &
within 60 test -e "$work/deaf" && kill $! && rm "$mnt/k"
reports_loss $! "removed or replaced" # An orderly shutdown is awaited only while the lock holds.

start_candidate "$mnt"
takes_over "the first candidate runs"
is "$(getfattr --absolute-names --only-values -n user.lock-holder "$mnt/leader")" "$(uname -n) $holder" \
  "the file names its holder"
start_candidate "$mnt"
kill -KILL "$(pgrep -P "$holder")"
takes_over "a holder is replaced when its guard is killed"
no_overlap
reports_loss "$previous" "guard process was killed"

start_candidate "$mnt"
kill -KILL -- "-$holder" && reap "$holder"
takes_over "a holder is replaced when its process group is killed"
no_overlap

kill_daemon
mount_store || exit 1
start_candidate "$mnt"
takes_over "a holder is replaced when the daemon is killed and started again"
! is_timed || no_overlap # A stall of one second would use up the margin.
reports_loss "$previous" "daemon has ended"
unmount_store
reports_loss "$holder" "daemon has ended"

if is_root; then
  mount_store allow_other || exit 1
  chmod 755 "$work" && mkdir -m 777 "$mnt/public" && cp "$QUORUMFS" "$work/quorumfs"
  install -m 711 /bin/sleep "$work/hidden" # A program that its user cannot read is not dumpable.
  fails_with 124 "removed or replaced" "a process that /proc hides is stopped too" \
    timeout -s KILL 60 unshare -m sh \
    -c 'mount -t proc -o hidepid=2 proc /proc && exec setpriv --reuid 65534 --regid 65534 --clear-groups "$@"' sh \
    "$work/quorumfs" lock "$mnt/public/k" sh -c 'rm "$0"; "$1" 90; :' "$mnt/public/k" "$work/hidden"
  unmount_store
fi

mount_store || exit 1
mkfifo "$work/stalled" && exec {stalled}<>"$work/stalled"
dd if=/dev/zero of="$work/stalled" bs=4096 oflag=nonblock 2>/dev/null
timeout -s KILL 60 "$QUORUMFS" lock "$mnt/stalled" sh -c 'sleep 90 & exit 3' 2>&"$stalled"
is $? 3 "a blocked standard error does not keep the lock after a failure"
exec {stalled}>&-
unmount_store

mount_store || exit 1
touch "$mnt/k" && "$QUORUMFS" nodes -q "$mnt" 1 2 3 crash
fails_with 125 "Host is down" "an outage is not reported as another holder" lock -n "$mnt/k" true
unmount_store

mount_store ro || exit 1
fails_with 125 "Read-only" "a read-only mount is refused" lock "$mnt/k" true
finish
