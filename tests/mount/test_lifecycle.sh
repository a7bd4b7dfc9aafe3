#!/usr/bin/env bash
# Goal: mounting, unmounting, crashing and restarting leave no stale mount, cause no hang and lose no value.
. "$(dirname "$0")/../lib/tap.sh"

daemon_pid() { sed -n 's/^  "pid" : \([0-9]*\),*$/\1/p' "${1:-$mnt}/.quorumfs/status.json"; }
# Mounts in the background, as a user does.
mount_background() {
  limited 60 "$QUORUMFS" mount "$@" >"$work/said" 2>"$work/said.err" || return
  daemon=$(daemon_pid "${*: -1}")
  echo "$daemon" >>"$work/pids"
}

mount_background -o "store=$store,timeout=30000" "$mnt"
is "$?" 0 "mount returns when it serves"
has "$(cat "$work/said")" "$mnt" "and names the mountpoint"
has "$(cat "$work/said")" "new store in $store" "and the store, which is new"
has "$(cat "$work/said")" "umount $mnt" "and how to unmount"
is "$(cat "$work/said.err")" "" "and has nothing else to say"
is "$(tr '\0' ' ' <"/proc/$daemon/cmdline" | grep -c mount)" 1 "status.json tells the daemon's process"
is "$(readlink "/proc/$daemon/cwd")" / "the daemon holds no directory busy"
is "$(readlink "/proc/$daemon/fd/0") $(readlink "/proc/$daemon/fd/2")" "/dev/null /dev/null" "nor a terminal"
is "$(ps -o sid= -p "$daemon" | tr -d ' ')" "$daemon" "it has a session of its own"
is "$(stat -c %a "$store")" 700 "the store is for its owner only"
is "$(findmnt -n -o FSTYPE "$mnt")" fuse.quorumfs "the file system has a name"
echo kept >"$mnt/k"
passes "umount" "$QUORUMFS" umount "$mnt"
passes "unmounts" not is_mounted
passes "and returns when the daemon has ended" dead "$daemon"
is "$(ls -A "$mnt")" "" "the mountpoint is there and empty"
mount_background -o "store=$store" "$mnt"
is "$?" 0 "the store mounts again at once"
is "$(sed -n 2p "$work/said")" "store in $store" "as one that was there"
is "$(cat "$mnt/k")" kept "with its data"

sleep 300 <"$mnt/k" & sleeper=$!
exec 7>"$mnt/open"
fails_with 1 "in use" "umount with open files says so" "$QUORUMFS" umount "$mnt"
is "$(cat "$mnt/k")" kept "and leaves the mount alone"
kill -TERM "$daemon"
passes "SIGTERM with open files ends the daemon" within 60 dead "$daemon"
passes "and unmounts" not is_mounted
exec 7>&-
kill "$sleeper"
wait "$sleeper" 2>/dev/null

for signal in INT HUP; do
  mount_background -o "store=$store" "$mnt"
  kill "-$signal" "$daemon"
  within 60 dead "$daemon"
  passes "SIG$signal unmounts" not is_mounted
done

mount_background -o "store=$store" "$mnt"
echo precious >"$mnt/p"
kill -KILL "$daemon"
within 60 dead "$daemon"
limited 60 cat "$mnt/p" >/dev/null 2>&1
fails_with 1 "Transport endpoint is not connected" "kill -9 leaves a dead mount" cat "$mnt/p"
gone="the daemon of the mount $mnt is gone; mount again with '$(readlink -f "$QUORUMFS") mount -o store=$store $mnt'"
fails_with 1 "$gone" "then put says so" "$QUORUMFS" put "$mnt/p" v
fails_with 2 "$gone" "and get" "$QUORUMFS" get "$mnt/p"
fails_with 1 "$gone" "and delete" "$QUORUMFS" delete "$mnt/p"
fails_with 3 "$gone" "and status, which cannot tell" "$QUORUMFS" status "$mnt"
said=$(cd / && limited 60 "$QUORUMFS" status 2>&1)
is "$(grep -cF "$mnt" <<<"$said")" 1 "status without a path tells of it, too"
mount_background -o "store=$store" "$mnt"
is "$?" 0 "the next mount cleans it up"
is "$(cat "$mnt/p")" precious "and has what was acknowledged"
is "$(grep -cF " $mnt " /proc/self/mountinfo)" 1 "there is one mount, not two"
kill -KILL "$daemon"
within 60 dead "$daemon"
export XDG_DATA_HOME=$work/data
mount_flags=noexec,sync${allow_other:+,allow_other}
mount_background -o "$mount_flags" "$mnt"
is "$? $(cat "$mnt/p")" "0 precious" "without store= the next mount takes the store of the dead one, not the default"
kill -KILL "$daemon"
within 60 dead "$daemon"
fails_with 2 " mount -o store=$store,$mount_flags $mnt'" "the command to mount again names all options" \
  "$QUORUMFS" get "$mnt/p"
mount_background "$mnt"
is "$? $(cat "$mnt/p") $(findmnt -n -o OPTIONS "$mnt" | grep -o noexec)" "0 precious noexec" "without -o it is mounted as it was"
unset XDG_DATA_HOME
kill -KILL "$daemon"
within 60 dead "$daemon"
passes "umount removes a dead mount" "$QUORUMFS" umount "$mnt"
passes "it is gone" not is_mounted

ln -s "$mnt" "$work/link"
mount_background -o "store=$store" "$work/link"
is "$? $(cat "$mnt/p")" "0 precious" "a mountpoint may be a symlink"
passes "also for umount" "$QUORUMFS" umount "$work/link"
mkdir -p "$work/other/lost+found"
mount_background --create -o "store=$work/other" "$work/a/b c/d"
is "$?" 0 "--create makes a missing mountpoint, and a store is made on a disk that is empty but for lost+found"
has "$(cat "$work/said")" "'$work/a/b c/d'" "and quotes it where the shell needs that"
passes "umount" "$QUORUMFS" umount "$work/a/b c/d"
is "$(find "$work/a" -type d | wc -l)" 3 "the mountpoint stays"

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
  is "$refused" 0 "a killed store is mounted again under a program that goes on writing there"
  : >"$work/stop"
  wait "$writer"
  "$QUORUMFS" umount "$mnt"
  is "$(ls -A "$mnt")" "" "which never finds the bare directory"
fi

mount_background -o ephemeral,nodes=3 "$mnt"
is "$?" 0 "an ephemeral store"
temporary=$(sed -n 's/^  "store" : "\(.*\)",*$/\1/p' "$mnt/.quorumfs/status.json")
echo x >"$mnt/k"
passes "has a directory" test -d "$temporary"
passes "umount" "$QUORUMFS" umount "$mnt"
passes "which is gone after it" test ! -e "$(dirname "$temporary")"

mount_background -o "store=$store,ro" "$mnt"
is "$? $(cat "$mnt/p")" "0 precious" "mounted read-only"
fails_with 1 "Read-only file system" "nothing is written" bash -c "echo x > '$mnt/p'"
passes "umount" "$QUORUMFS" umount "$mnt"
mount_background -o "store=$store,fsname=my\\,name" "$mnt"
is "$(findmnt -n -o SOURCE "$mnt")" "my,name" "fsname= with a comma"
passes "umount" "$QUORUMFS" umount "$mnt"

ln -s "$QUORUMFS" "$work/mount.fuse.quorumfs"
passes "mount.fuse.quorumfs, as mount(8) calls it" "$work/mount.fuse.quorumfs" "$store" "$mnt" -o rw,noauto,_netdev
daemon=$(daemon_pid) && echo "$daemon" >>"$work/pids"
is "$(cat "$mnt/p")" precious "serves"
passes "umount" "$QUORUMFS" umount "$mnt"

mount_background -o "store=$store" "$mnt"
echo plain >"$mnt/plain"
umount "$mnt"
mount_background -o "store=$store" "$mnt"
is "$? $(cat "$mnt/plain")" "0 plain" "a mount right after a plain umount(8) waits for the former daemon"
passes "umount" "$QUORUMFS" umount "$mnt"
bash -c 'exec 9<>"$1" && flock 9 && echo $$ >"$1" && exec sleep 6' bash "$store/lock" &
late=$!
within 60 grep -qx "$late" "$store/lock"
mount_background -o "store=$store" "$mnt"
is "$? $(cat "$mnt/plain")" "0 plain" "also for one that takes seconds to end"
is "$(kill -0 "$late" 2>&1 | grep -c "No such process")" 1 "which has ended by then"
passes "umount" "$QUORUMFS" umount "$mnt"

for round in 1 2 3 4 5; do
  mount_background -o "store=$store" "$mnt" || break
  echo "$round" >"$mnt/round" || break
  "$QUORUMFS" umount "$mnt" || break
done
mount_background -o "store=$store" "$mnt"
is "$(cat "$mnt/round")" 5 "five times mounted, written, unmounted"
said=$("$QUORUMFS" umount "$mnt")
is "$said" "mount again with: $(readlink -f "$QUORUMFS") mount -o store=$store $mnt" "umount tells how to mount again what is not the default store"
eval "${said#*: }" >/dev/null
is "$(cat "$mnt/round")" 5 "which does it"
daemon_pid >>"$work/pids"
passes "umount" "$QUORUMFS" umount "$mnt"

# If the daemon starts with descriptors 0 to 2 closed, the files of the store must not get those numbers.
mount_without_files() { "$QUORUMFS" mount -q -o "store=$store" "$mnt" <&- >&- 2>&-; }
passes "a mount without standard files returns" mount_without_files
pid=$(sed -n 's/^  "pid" : \([0-9]*\),*$/\1/p' "$mnt/.quorumfs/status.json")
is "$(readlink "/proc/$pid/fd/0" "/proc/$pid/fd/1" "/proc/$pid/fd/2" | sort -u)" /dev/null "and none of them is a file of the store"
passes "umount" "$QUORUMFS" umount "$mnt"
finish
