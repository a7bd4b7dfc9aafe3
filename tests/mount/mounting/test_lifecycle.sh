#!/usr/bin/env bash
# Goal: mounting, unmounting, crashing and restarting leave no stale mount, cause no hang and lose no value.
. "$(dirname "$0")/../../lib/tap.sh"

daemon_pid() { sed -n 's/^  "pid": \([0-9]*\),*$/\1/p' "${1:-$mnt}/.quorumfs/status.json"; }
# Mounts in the background, as a user does.
mount_background() {
  limited 60 "$QUORUMFS" mount "$@" >"$work/said" 2>"$work/said.err" || return
  daemon=$(daemon_pid "${*: -1}")
  echo "$daemon" >>"$work/pids"
}

mount_background -o "store=$store,timeout=30000ms" "$mnt"
is "$?" 0 "mount returns once the store is being served"
has "$(cat "$work/said")" "$mnt" "mount prints the mount point"
has "$(cat "$work/said")" "new store in $store" "mount reports that it created a new store"
has "$(cat "$work/said")" "umount $mnt" "mount prints the command to unmount"
is_empty "$(cat "$work/said.err")" "mount prints nothing on standard error"
is "$(tr '\0' ' ' <"/proc/$daemon/cmdline" | grep -c mount)" 1 "status.json contains the daemon's PID"
is "$(readlink "/proc/$daemon/cwd")" / "the daemon's working directory is /"
is "$(readlink "/proc/$daemon/fd/0") $(readlink "/proc/$daemon/fd/2")" "/dev/null /dev/null" \
  "the daemon's standard input and error are /dev/null"
is "$(ps -o sid= -p "$daemon" | tr -d ' ')" "$daemon" "the daemon runs in its own session"
is "$(stat -c %a "$store")" 700 "only the owner can access the store's directory"
is "$(findmnt -n -o FSTYPE "$mnt")" fuse.quorumfs "the filesystem type is fuse.quorumfs"
echo kept >"$mnt/k"
passes "umount succeeds" "$QUORUMFS" umount "$mnt"
passes "the mount is gone after umount" not is_mounted
passes "umount returns only after the daemon has exited" dead "$daemon"
is_empty "$(ls -A "$mnt")" "the mount point is empty after umount"
mount_background -o "store=$store" "$mnt"
is "$?" 0 "the store mounts again at once"
is "$(sed -n 2p "$work/said")" "store in $store" "mount does not report an existing store as new"
is "$(cat "$mnt/k")" kept "the data survives a remount"

sleep 300 <"$mnt/k" & sleeper=$!
exec 7>"$mnt/open"
fails_with 1 "in use" "umount fails while files are open" "$QUORUMFS" umount "$mnt"
is "$(cat "$mnt/k")" kept "the mount keeps working after a refused umount"
kill -TERM "$daemon"
passes "SIGTERM with open files ends the daemon" within 60 dead "$daemon"
passes "SIGTERM unmounts the store although files are open" not is_mounted
exec 7>&-
kill "$sleeper"
wait "$sleeper" 2>/dev/null

for signal in INT HUP; do
  mount_background -o "store=$store" "$mnt"
  kill "-$signal" "$daemon"
  within 60 dead "$daemon"
  passes "SIG$signal unmounts the store" not is_mounted
done

mount_background -o "store=$store" "$mnt"
echo precious >"$mnt/p"
kill -KILL "$daemon"
within 60 dead "$daemon"
limited 60 cat "$mnt/p" >/dev/null 2>&1
fails_with 1 "Transport endpoint is not connected" "kill -9 leaves a dead mount" cat "$mnt/p"
gone="the daemon that served $mnt is no longer running; run 'quorumfs umount' on that mount point, \
or mount again with: $(readlink -f "$QUORUMFS") mount -o store=$store $mnt"
fails_with 1 "$gone" "put on a dead mount explains how to mount again" "$QUORUMFS" put "$mnt/p" v
fails_with 2 "$gone" "get on a dead mount explains how to mount again" "$QUORUMFS" get "$mnt/p"
fails_with 1 "$gone" "delete on a dead mount explains how to mount again" "$QUORUMFS" delete "$mnt/p"
fails_with 3 "$gone" "status on a dead mount exits 3 and explains how to mount again" "$QUORUMFS" status "$mnt"
said=$(cd / && limited 60 env -u QUORUMFS "$QUORUMFS" status 2>&1)
is "$(grep -cF "$mnt" <<<"$said")" 1 "status without a path reports the dead mount"
mount_background -o "store=$store" "$mnt"
is "$?" 0 "mount replaces a dead mount"
is "$(cat "$mnt/p")" precious "an acknowledged write survives kill -9"
is "$(grep -cF " $mnt " /proc/self/mountinfo)" 1 "only one mount remains after a dead mount is replaced"
kill -KILL "$daemon"
within 60 dead "$daemon"
export XDG_DATA_HOME=$work/data
mount_flags=noexec,nodev${allow_other:+,allow_other}
mount_background -o "$mount_flags" "$mnt"
is "$? $(cat "$mnt/p")" "0 precious" "without store=, mount uses the store of the dead mount instead of the default"
kill -KILL "$daemon"
within 60 dead "$daemon"
fails_with 2 " mount -o store=$store,$mount_flags $mnt" "the suggested mount command includes all options" \
  "$QUORUMFS" get "$mnt/p"
mount_background "$mnt"
is "$? $(cat "$mnt/p") $(findmnt -n -o OPTIONS "$mnt" | grep -o noexec)" "0 precious noexec" \
  "without -o, mount reuses the options of the dead mount"
unset XDG_DATA_HOME
kill -KILL "$daemon"
within 60 dead "$daemon"
passes "umount removes a dead mount" "$QUORUMFS" umount "$mnt"
passes "the dead mount is gone after umount" not is_mounted

ln -s "$mnt" "$work/link"
mount_background -o "store=$store" "$work/link"
is "$? $(cat "$mnt/p")" "0 precious" "a mountpoint may be a symlink"
passes "umount accepts a symlink to the mount point" "$QUORUMFS" umount "$work/link"
mkdir -p "$work/other/lost+found"
mount_background -o "store=$work/other" "$work/a/b c/d"
is "$?" 0 "mount creates a missing mount point and its parents, and a new store's directory may contain lost+found"
has "$(cat "$work/said")" "'$work/a/b c/d'" "mount quotes a mount point that contains a space"
passes "umount accepts a mount point that contains a space" "$QUORUMFS" umount "$work/a/b c/d"
passes "umount removes the directories that mount created" test ! -e "$work/a"
passes "umount keeps a mount point that existed before the mount" test -d "$mnt"
mount_background -o "store=$work/other" "$work/made"
kill "$daemon"
passes "the daemon removes the mount point that it created when it is terminated" within 60 test ! -e "$work/made"
within 60 dead "$daemon"

# A process keeps writing while the daemon is killed and the store is mounted again.
if [ "$(id -u)" -eq 0 ]; then
  mount_background -o "store=$store" "$mnt"
  (while [ ! -e "$work/stop" ]; do echo x >"$mnt/log"; done) 2>/dev/null &
  writer=$!
  refused=0
  for round in 1 2 3 4 5 6; do
    kill -KILL "$daemon"
    within 60 dead "$daemon"
    mount_background -o "store=$store" "$mnt" || refused=$((refused + 1))
  done
  is "$refused" 0 "a killed store can be mounted again while a program keeps writing to it"
  : >"$work/stop"
  wait "$writer"
  "$QUORUMFS" umount "$mnt"
  is_empty "$(ls -A "$mnt")" "no write reaches the directory underneath the mount during the remounts"
fi

mount_background -o ephemeral,nodes=3 "$mnt"
is "$?" 0 "an ephemeral store can be mounted"
temporary=$(sed -n 's/^  "store": "\(.*\)",*$/\1/p' "$mnt/.quorumfs/status.json")
echo x >"$mnt/k"
passes "an ephemeral store has a temporary directory" test -d "$temporary"
passes "umount of an ephemeral store succeeds" "$QUORUMFS" umount "$mnt"
passes "umount removes the directory of an ephemeral store" test ! -e "$(dirname "$temporary")"

mount_background -o "store=$store,ro" "$mnt"
is "$? $(cat "$mnt/p")" "0 precious" "a read-only mount serves reads"
fails_with 1 "Read-only file system" "a read-only mount rejects writes" bash -c "echo x > '$mnt/p'"
passes "umount of a read-only mount succeeds" "$QUORUMFS" umount "$mnt"
mount_background -o "store=$store,fsname=my\\,name" "$mnt"
is "$(findmnt -n -o SOURCE "$mnt")" "my,name" "fsname= accepts an escaped comma"
passes "umount of a mount with fsname= succeeds" "$QUORUMFS" umount "$mnt"

ln -s "$QUORUMFS" "$work/mount.fuse.quorumfs"
passes "mount.fuse.quorumfs accepts the arguments of mount(8)" \
  "$work/mount.fuse.quorumfs" "$store" "$mnt" -o rw,noauto,_netdev
daemon=$(daemon_pid) && echo "$daemon" >>"$work/pids"
is "$(cat "$mnt/p")" precious "a mount made by mount.fuse.quorumfs serves reads"
passes "umount of a mount made by mount.fuse.quorumfs succeeds" "$QUORUMFS" umount "$mnt"

mount_background -o "store=$store" "$mnt"
echo plain >"$mnt/plain"
umount "$mnt"
mount_background -o "store=$store" "$mnt"
is "$? $(cat "$mnt/plain")" "0 plain" "a mount right after a plain umount(8) waits for the former daemon"
passes "umount succeeds after a mount that waited for the former daemon" "$QUORUMFS" umount "$mnt"
bash -c 'exec 9<>"$1" && flock 9 && echo $$ >"$1" && exec sleep 6' bash "$store/lock" &
late=$!
within 60 grep -qx "$late" "$store/lock"
mount_background -o "store=$store" "$mnt"
is "$? $(cat "$mnt/plain")" "0 plain" "mount waits for a lock holder that takes seconds to exit"
is "$(kill -0 "$late" 2>&1 | grep -c "No such process")" 1 "the lock holder has exited when mount returns"
passes "umount succeeds after a mount that waited for the lock" "$QUORUMFS" umount "$mnt"

for round in 1 2 3 4 5; do
  mount_background -o "store=$store" "$mnt" || break
  echo "$round" >"$mnt/round" || break
  "$QUORUMFS" umount "$mnt" || break
done
mount_background -o "store=$store" "$mnt"
is "$(cat "$mnt/round")" 5 "the last write survives five cycles of mount, write and umount"
said=$("$QUORUMFS" umount "$mnt")
is "$said" "unmounted $mnt
mount again with: $(readlink -f "$QUORUMFS") mount -o store=$store $mnt" \
  "umount of a non-default store prints the command to mount it again"
eval "${said#*: }" >/dev/null
is "$(cat "$mnt/round")" 5 "the command that umount prints mounts the store again"
daemon_pid >>"$work/pids"
passes "umount succeeds after a mount with the printed command" "$QUORUMFS" umount "$mnt"

# If the daemon starts with descriptors 0 to 2 closed, the files of the store must not get those numbers.
mount_without_files() { "$QUORUMFS" mount -q -o "store=$store" "$mnt" <&- >&- 2>&-; }
passes "mount succeeds with descriptors 0 to 2 closed" mount_without_files
pid=$(sed -n 's/^  "pid": \([0-9]*\),*$/\1/p' "$mnt/.quorumfs/status.json")
is "$(readlink "/proc/$pid/fd/0" "/proc/$pid/fd/1" "/proc/$pid/fd/2" | sort -u)" /dev/null \
  "the daemon opens /dev/null on closed descriptors 0 to 2"
passes "umount succeeds after a mount with closed descriptors" "$QUORUMFS" umount "$mnt"
finish
