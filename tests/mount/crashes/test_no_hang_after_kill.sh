#!/usr/bin/env bash
# Goal: no process hangs after the daemon is killed, even if the kernel does not notice that the daemon is gone. A
# thread that waits in the kernel can keep /dev/fuse open after kill -9. The test simulates this with another process.
. "$(dirname "$0")/../../lib/tap.sh"
# The watcher needs the connection's abort file, which only root can reach if fusectl is not mounted.
if ! is_root && ! mountpoint -q /sys/fs/fuse/connections; then
  skip "the watcher of a killed daemon" "needs root, or fusectl mounted at /sys/fs/fuse/connections"
  finish
fi
request_timeout_ms=30000
mount_store || exit 1

hold_device() { # PID: duplicates the process's descriptor of /dev/fuse, prints a line, and keeps the duplicate open.
  exec python3 - "$1" <<'END'
import ctypes, os, signal, sys
pid, libc = int(sys.argv[1]), ctypes.CDLL(None, use_errno=True)
process = libc.syscall(434, pid, 0)
def target(fd):
    try:
        return os.readlink(f"/proc/{pid}/fd/{fd}")
    except FileNotFoundError:  # The descriptor was closed in the meantime.
        return None
held = [libc.syscall(438, process, int(fd), 0) for fd in os.listdir(f"/proc/{pid}/fd") if target(fd) == "/dev/fuse"]
print("held" if held and min(held) >= 0 else "failed: " + os.strerror(ctypes.get_errno()), flush=True)
os.close(process)
signal.pause()
END
}

watcher() { pgrep -P "$1" -x qfs-watcher; }
ended() { case $(ps -o stat= -p "$1") in "" | Z*) ;; *) return 1 ;; esac }
gone() { timeout -k 1 10 stat "$mnt/k" 2>&1 | grep -q 'not connected'; }

echo value >"$mnt/k"
has_watcher() { [ "$(watcher "$daemon" | wc -l)" = 1 ]; }
within 60 has_watcher
is "$(watcher "$daemon" | wc -l)" 1 "the daemon has a watcher process"
# The watcher may still be closing the descriptors that it inherited.
other_open_files() { readlink "/proc/$(watcher "$daemon")"/fd/* | grep -v -e '/abort$' -e '^/dev/fuse$'; }
within 60 not other_open_files
is_empty "$(set -o pipefail &&
  readlink "/proc/$(watcher "$daemon")"/fd/* | matching -v -e '/abort$' -e '^/dev/fuse$')" \
  "the watcher has only the FUSE device and its abort file open"
is_empty "$(matching -F "$store" "/proc/$(watcher "$daemon")/maps")" "the watcher maps no file of the store"

coproc HOLDER { hold_device "$daemon"; }
# shellcheck disable=SC2154
holder=$HOLDER_PID
echo "$holder" >>"$work/pids"
read -r line <&"${HOLDER[0]}"
if ! is_root && [ "$line" = "failed: Operation not permitted" ]; then
  skip "another process keeps the daemon's /dev/fuse descriptor open" "needs root" # The kernel may restrict ptrace.
else
  is "$line" held "another process keeps the daemon's /dev/fuse descriptor open"
fi
guard=$(watcher "$daemon")
kill -9 "$daemon"
passes "access to the mount fails instead of hanging after the daemon is killed" within 60 gone
passes "the watcher exits after the daemon is killed" within 60 ended "$guard"
passes "umount succeeds after the daemon is killed" limited 60 "$QUORUMFS" umount "$mnt"
mount_store || exit 1

kill "$holder"
wait "$holder" 2>/dev/null

# Kill the daemon while names are created, renamed and removed through system calls and through the quorumfs command.
# Every second round kills the watcher first, so that mount and umount must release the dead mount themselves.
churn_files() { echo x >"$mnt/$1" && mv "$mnt/$1" "$mnt/$1-moved" && rm "$mnt/$1-moved"; }
churn_commands() { "$QUORUMFS" put "$mnt/$1" x && "$QUORUMFS" delete "$mnt/$1"; }
# Runs the command until the round ends, and appends a line to $work/cycles each time it succeeds.
repeat() { while [ ! -e "$work/stop" ]; do "$@" && echo >>"$work/cycles"; done; }
has_cycles() { [ "$(wc -l <"$work/cycles")" -ge "$1" ]; }
hung=0
for ((round = 1; round <= ${KILL_ROUNDS:-$(sized 3 10)}; round++)); do
  rm -f "$work/stop"
  : >"$work/cycles"
  loops=()
  for name in a b; do
    repeat churn_files "$name" >/dev/null 2>&1 &
    loops+=($!)
    repeat churn_commands "$name-put" >/dev/null 2>&1 &
    loops+=($!)
  done
  within 60 has_watcher || not_ok "round $round: the daemon has a watcher"
  guard=$(watcher "$daemon")
  within 60 has_cycles $((10 + RANDOM % 30)) ||
    not_ok "round $round: files are created, renamed and removed before the kill"
  [ $((round % 2)) -eq 0 ] || kill -9 "$guard" 2>/dev/null
  kill -9 "$daemon"
  touch "$work/stop"
  limited 60 "$QUORUMFS" umount --lazy "$mnt" >/dev/null 2>&1 || hung=$((hung + 1))
  wait "${loops[@]}"
  mount_store || { not_ok "round $round: the store mounts again"; break; }
done
is "$hung" 0 "umount never hangs after a kill during file operations ($((round - 1)) rounds)"
is "$(cat "$mnt/k")" value "a file is readable after all the kills"
finish
