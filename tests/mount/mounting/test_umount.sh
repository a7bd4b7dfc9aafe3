#!/usr/bin/env bash
# Goal: status and umount never hang. They name the process that does not respond or that keeps the mount in use, and
# suggest a remedy. An exiting daemon unmounts only its own mount, never one that has replaced it.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

mount_store || exit 1
pause_daemon
silent="$mnt: the daemon (process $daemon) is suspended; resume it with 'kill -CONT $daemon',"
silent+=" or terminate it with 'kill -9 $daemon'"
fails_with 3 "$silent" "status reports that the daemon is stopped" "$QUORUMFS" status "$mnt"
fails_with 1 "$silent" "nodes reports that the daemon is stopped" "$QUORUMFS" nodes "$mnt"
fails_with 1 "$silent" "umount reports that the daemon is stopped" "$QUORUMFS" umount "$mnt"
fails_with 2 "$silent" "mount on the same mount point reports that the daemon is stopped" \
  "$QUORUMFS" mount -o "store=$work/other" "$mnt"
fails_with 2 "$silent" "get reports that the daemon is stopped" "$QUORUMFS" get "$mnt/k"
fails_with 1 "$silent" "put reports that the daemon is stopped" "$QUORUMFS" put "$mnt/k" x
fails_with 1 '{"code":"no-answer",' "put --json reports a stopped daemon with the code no-answer" \
  "$QUORUMFS" put --json "$mnt/k" x
kill -CONT "$daemon"
is "$("$QUORUMFS" status "$mnt" | head -1)" \
  "HEALTHY: all 5 nodes are up; any 2 may fail (warning: all nodes share one disk)" \
  "status works again after the daemon is resumed"

# hangs.py imitates a hung daemon. It holds the store's lock and the mount, but serves no request.
cat >"$work/hangs.py" <<'END'
import ctypes, os, signal, sys
store, mountpoint = sys.argv[1:]
with open(store + "/lock", "w") as lock:
    lock.write(f"{os.getpid()}\n")
options = f"fd={os.open('/dev/fuse', os.O_RDWR)},rootmode=40000,user_id=0,group_id=0"
libc = ctypes.CDLL(None, use_errno=True)
if libc.mount(store.encode(), mountpoint.encode(), b"fuse.quorumfs", 0, options.encode()) != 0:
    sys.exit(os.strerror(ctypes.get_errno()))
print("mounted", flush=True)
signal.pause()
END
if [ "$(id -u)" -eq 0 ]; then
  mkdir "$work/hung" "$work/hung-store"
  python3 "$work/hangs.py" "$work/hung-store" "$work/hung" >"$work/hangs" &
  hung=$!
  within 60 grep -q mounted "$work/hangs"
  silent="$work/hung: the daemon (process $hung) is not responding;"
  silent+=" terminate it with 'kill -9 $hung' and mount again; no acknowledged"
  fails_with 3 "$silent" "status reports a hung daemon" "$QUORUMFS" status "$work/hung"
  fails_with 1 "$silent" "umount reports a hung daemon" "$QUORUMFS" umount "$work/hung"
  fails_with 2 "$silent" "mount on the same mount point reports a hung daemon" \
    "$QUORUMFS" mount -o "store=$work/other" "$work/hung"
  fails_with 3 "$work/hung (daemon not responding)" "status without a path reports a hung daemon" \
    env -u QUORUMFS "$QUORUMFS" status
  kill -9 "$hung"
  wait "$hung" 2>/dev/null
  passes "umount succeeds after the hung daemon is killed" "$QUORUMFS" umount "$work/hung"
else
  skip "commands report a hung daemon" "only root can call mount(2)"
fi

mkdir "$mnt/dir"
tail -f "$mnt/.quorumfs/status" >/dev/null 2>&1 &
reader=$!
has_it_open() { grep -q "$mnt" <(readlink "/proc/$reader"/fd/*); }
within 60 has_it_open
fails_with 1 "is in use by process $reader (tail, in $mnt/.quorumfs/status)" \
  "umount names the process that has a file open" "$QUORUMFS" umount "$mnt"
kill "$reader"
wait "$reader" 2>/dev/null
if [ "$(id -u)" -eq 0 ]; then
  mount -t tmpfs none "$mnt/dir"
  fails_with 1 "$mnt: $mnt/dir is mounted inside it; unmount that first" \
    "umount names a filesystem that is mounted inside the mount" "$QUORUMFS" umount "$mnt"
  umount "$mnt/dir"
fi
(cd "$mnt/dir" && exec sleep 1000) &
worker=$!
works_there() { [ "$(readlink "/proc/$worker/cwd")" = "$mnt/dir" ] && [ "$(cat "/proc/$worker/comm")" = sleep ]; }
within 60 works_there
fails_with 1 "is in use by process $worker (sleep, in $mnt/dir)" \
  "umount names the process whose working directory is in the mount" "$QUORUMFS" umount "$mnt"
kill "$worker"
wait "$worker" 2>/dev/null

if [ "$(id -u)" -eq 0 ] && unshare -m true 2>/dev/null; then
  unshare -m --propagation private sleep 1000 &
  worker=$!
  has_own_namespace() { [ "$(cat "/proc/$worker/comm")" = sleep ]; }
  within 60 has_own_namespace
  fails_with 1 "in the mount namespace of process $worker; stop the daemon with 'kill $daemon', \
or unmount it there with: nsenter -t $worker -m umount $mnt" \
    "umount names another mount namespace that has the mount" "$QUORUMFS" umount "$mnt"
  fails_with 2 "(process $daemon); run 'kill $daemon' to unmount it and stop its daemon" \
    "mount explains how to stop the daemon that still uses the store" "$QUORUMFS" mount -o "store=$store" "$mnt"
  nsenter -t "$worker" -m umount "$mnt"
  passes "the nsenter command that umount suggests makes the daemon exit" within 60 dead "$daemon"
  kill "$worker"
  wait "$worker" 2>/dev/null

  mount_store || exit 1
  touch "$mnt/bound" "$work/bound" && mount --bind "$mnt/bound" "$work/bound" && rm "$mnt/bound"
  passes "umount does not take the bind mount of a deleted file for the store's last mount" \
    "$QUORUMFS" umount "$work/bound"
  unmount_store

  "$QUORUMFS" mount -o "store=$store" "$work/made" >/dev/null
  unshare -m --propagation private sleep 1000 &
  worker=$!
  within 60 has_own_namespace
  passes "umount also ends the copies of a mount in other namespaces if mount created its mount point" \
    "$QUORUMFS" umount "$work/made"
  passes "umount removes the mount point that mount created" test ! -e "$work/made"
  kill "$worker"
  wait "$worker" 2>/dev/null
else
  skip "umount names another mount namespace that has the mount" "no mount namespace can be made here"
  unmount_store
fi

# A running `quorumfs watch` does not prevent an unmount.
mount_store || exit 1
"$QUORUMFS" watch "$mnt" >"$work/watched" 2>"$work/watch.err" &
reader=$!
waits_for_changes() { grep -q "$mnt/.quorumfs/events" <(readlink "/proc/$reader"/fd/*); }
within 60 waits_for_changes
passes "umount succeeds while quorumfs watch is running" "$QUORUMFS" umount "$mnt"
wait "$reader"
is "$? $(cat "$work/watch.err")" "1 quorumfs: watch: the store was unmounted" \
  "watch reports that the store was unmounted and exits with status 1"

# An attempt to mount a store that is in use reports the existing mount point, or the process if that mount is detached.
mount_store || exit 1
fails_with 2 \
  "(process $daemon), mounted on $mnt; to mount a second store, give it its own directory with -o store=DIR" \
  "mounting a store that is in use reports its current mount point" \
  "$QUORUMFS" mount -o "store=$store" "$work/second"
echo x >"$mnt/k"
tail -f "$mnt/k" >/dev/null 2>&1 &
reader=$!
within 60 has_it_open
"$QUORUMFS" umount --lazy "$mnt"
if grep -qs fuse_connection "/proc/$daemon"/fdinfo/*; then
  fails_with 2 "which was unmounted lazily but is still in use by process $reader (tail, in " \
    "mounting a lazily unmounted store names the process that still uses it" "$QUORUMFS" mount -o "store=$store" "$mnt"
else
  skip "mounting a lazily unmounted store names the process that still uses it" \
    "this kernel does not report a daemon's FUSE connection"
fi
kill "$reader"
wait "$reader" 2>/dev/null
passes "the daemon of a detached mount exits when the last file is closed" within 60 dead "$daemon"

mount_store || exit 1
pause_daemon
"$QUORUMFS" umount --lazy "$mnt" 2>/dev/null
fails_with 2 "(process $daemon), which is stopped; resume it with 'kill -CONT $daemon'" \
  "mounting a store that is in use reports that its daemon is stopped" \
  "$QUORUMFS" mount -o "store=$store" "$mnt"
kill -CONT "$daemon"
passes "the daemon of a detached mount exits after it is resumed" within 60 dead "$daemon"

mount_tmpfs() { mount -t tmpfs none "$mnt"; }
mount_other() { store=$work/other mount_store; }
leaves() { # SUCCESSOR NAME SIGNAL...: the signals arrive together.
  local successor=$1 name=$2 former held
  shift 2
  mount_store || exit 1
  former=$daemon
  echo old >"$mnt/k"
  exec {held}<"$mnt/k"
  passes "$name: umount --lazy detaches a mount that is in use" "$QUORUMFS" umount --lazy "$mnt"
  "$successor" || exit 1
  echo new >"$mnt/k"
  pause_process "$former"
  for signal in "$@"; do kill -"$signal" "$former"; done
  kill -CONT "$former"
  passes "$name: the daemon of the detached mount exits" within 60 dead "$former"
  is "$(cat "$mnt/k")" new "$name: the exiting daemon leaves the new mount in place"
  exec {held}<&-
  if [ "$daemon" = "$former" ]; then umount "$mnt"; else unmount_store; fi
}
leaves mount_other "replaced by another store" TERM
leaves mount_other "replaced by another store, two signals" TERM INT
if [ "$(id -u)" -eq 0 ] && unshare -m true 2>/dev/null; then
  leaves mount_tmpfs "replaced by a tmpfs" TERM
  leaves mount_tmpfs "replaced by a tmpfs, two signals" TERM INT
else
  skip "an exiting daemon leaves a tmpfs on its mount point in place" "only root can mount a tmpfs"
fi

mount_store || exit 1
said=$(cd "$mnt/dir" && echo x >k && { "$QUORUMFS" umount "$mnt" <k 2>&1; true; })
is "$(grep -o 'process [0-9]* ([a-z]*' <<<"$said" | sed 's/ [0-9]*//')" "process (bash" \
  "umount run inside the mount names the calling shell, but not itself"
passes "umount succeeds if it is itself the only process that uses the mount" \
  bash -c 'cd "$1/dir" && exec "$2" umount "$1" <k' bash "$mnt" "$QUORUMFS"
# ---- only directories that mount created are removed ----
mount_new() { "$QUORUMFS" mount -q -o "store=$work/store-${1##*/},nodes=1" "$1"; } # MOUNTPOINT
mount_new "$work/moved"
exec 7>"$work/moved/file"
"$QUORUMFS" umount -l "$work/moved" >/dev/null 2>&1 7>&-
mv "$work/moved" "$work/original" && mkdir "$work/moved"
exec 7>&-
within 60 flock -n "$work/store-moved/lock" true
passes "the daemon keeps a directory that has replaced its mount point" test -d "$work/moved"
cp -a "$work/original" "$work/copied"
mount_new "$work/copied" && "$QUORUMFS" umount "$work/copied" >/dev/null
passes "umount keeps a copy of a mount point that mount created" test -d "$work/copied"
mount_new "$work/parent/a" && mount_new "$work/parent/b"
"$QUORUMFS" umount "$work/parent/a" >/dev/null && "$QUORUMFS" umount "$work/parent/b" >/dev/null
passes "the last umount removes a parent directory that an earlier mount created" test ! -e "$work/parent"
finish
