#!/usr/bin/env bash
# Goal: a command aborts the connection of a dead mount only if that mount still exists once the command has opened the
# abort file. Otherwise the device number may belong to a new mount.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "only a dead mount is aborted" || finish
connections=/sys/fs/fuse/connections
is_mounted $connections || mount -t fusectl none $connections || exit 1

# The parent never reaps the daemon, which therefore still counts as dying after it was killed.
sh -c '"$@" & exec sleep infinity' sh "$QUORUMFS" mount -f -o "nodes=1,store=$store" "$mnt" >"$work/out" 2>"$work/log" &
echo $! >>"$work/pids"
within 120 serves || exit 1
abort=$connections/$(stat -c %Ld "$mnt")/abort killed=$(status_number pid)
exec 7<"$mnt" # This keeps the abort file in place after the mount is detached.
kill -KILL "$killed" && within 60 dead "$killed" || exit 1

# count_aborts COMMAND...: runs the command while an unrelated umount is stopped at its open of the abort file.
count_aborts() {
  rm -f "$work/trace"
  strace -o "$work/trace" -P "$abort" -e trace=openat,write -e inject=openat:signal=STOP \
    "$QUORUMFS" umount "$work" >/dev/null 2>&1 &
  within 60 grep -q "stopped by SIGSTOP" "$work/trace" && "$@" && kill -CONT "$(pgrep -P $!)" || return
  wait $!
  grep -c '^write' "$work/trace"
}
is "$(count_aborts true)" 1 "a dead mount is aborted"
is "$(count_aborts umount -lci "$mnt")" 0 "a device number is left alone once its dead mount has gone"
exec 7<&-
finish
