#!/usr/bin/env bash
# Goal: the options of one mount are not silently lost at the next mount, even after a kill. Commands report what is
# missing.
. "$(dirname "$0")/../../lib/tap.sh"
export NO_COLOR=1 # The checks on a terminal compare plain text.
mount_it() { # ARGUMENT...
  "$QUORUMFS" mount "$@" "$mnt" >"$work/out" 9>&- || exit 1
  daemon=$(status_number pid)
  echo "$daemon" >>"$work/pids"
}
kill_it() { kill_daemon; within 60 dead "$daemon"; }

rmdir "$mnt"
mount_it -o "store=$store,sync,size=50M,timeout=9000ms,noexec,inode_cache=500"
kill_it
mount_it -o existing
has "$(findmnt -n -o OPTIONS "$mnt")" noexec "after a kill, -o existing alone keeps the previous options"
is "$(status_number size_max_bytes)" $((50 << 20)) "after a kill, the store still has its settings"
has "$("$QUORUMFS" status -v "$mnt")" "sync       each write" "status reports that -o sync is in effect"
has "$("$QUORUMFS" umount "$mnt" 2>&1)" "mount -o store=$store," \
  "umount prints the command to mount again with the same options"
passes "umount removes the mount point although the daemon that created it was killed" test ! -e "$mnt"
fails_with 3 "run 'quorumfs mount MOUNTPOINT'" "status of an unmounted path suggests the mount command" \
  "$QUORUMFS" status "$mnt"

mount_it -o "store=$store,timeout=8000ms"
is "$(grep ^options "$work/out")" "options of the previous mount that are no longer in effect: noexec,inode_cache=500" \
  "mount lists the options of the last mount that are now omitted"
"$QUORUMFS" umount "$mnt" >/dev/null 2>&1
mount_it -o "store=$store,timeout=8000ms,noexec"
"$QUORUMFS" umount "$mnt" >/dev/null 2>&1
mount_it -q -o "store=$store,timeout=8000ms"
has "$(cat "$mnt/.quorumfs/log")" "options of the previous mount that are no longer in effect: noexec" \
  "with -q, mount lists the omitted options in the log"
"$QUORUMFS" umount "$mnt" >/dev/null 2>&1
mount_it -o "store=$store,timeout=8000ms,noexec"
kill_it
sed -i s/noexec/noexeb/ "$store/options"
mount_it -o existing
passes "saved options that do not match their checksum are not used" not grep -q noexe "$work/out" "$store/options"
fails_with 3 "specify its mount point" "status of the store's directory asks for the mount point" \
  "$QUORUMFS" status "$store"
fails_with 2 "use '2 down'" "the nodes command corrects the order of its arguments" "$QUORUMFS" nodes "$mnt" down 2
fails_with 2 "use '2 3 up'" "also without a path" "$QUORUMFS" nodes up 2 3
fails_with 2 "missing action; use 'create NAME'" "the snapshot command lists its actions" "$QUORUMFS" snapshot
fails_with 2 "expected a node number and a state" "the nodes command requires a node number before the state" \
  "$QUORUMFS" nodes "$mnt" down
has "$("$QUORUMFS" help put)" "--if-timestamp" "'help put' prints the options of put"
echo kept >"$mnt/k"
fails_with 1 "standard input" "put fails if standard input is closed" sh -c '"$0" put "$1" - <&-' "$QUORUMFS" "$mnt/k"
is "$(cat "$mnt/k")" kept "put with a closed standard input keeps the old value"

mkdir "$mnt/d" && ln -s d "$mnt/current"
write_until_reported() { echo 1 >"$mnt/current/f" && grep -q "put d/f" "$work/told"; }
for path in current/ current/f; do
  : >"$work/told"
  timeout 60 "$QUORUMFS" watch -n 1 "$mnt/$path" >>"$work/told" 9>&- &
  passes "watch $path follows the symbolic link" within 30 write_until_reported
  wait $!
done

set_state 2 down
on_terminal() {
  python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' sh \
    -c 'stty rows $2 cols 80; "$0" status -v "$1"' "$QUORUMFS" "$mnt" "$1"
}
has "$(on_terminal 24 | tail -6)" "DEGRADED: node 2 is down" \
  "on a short terminal, status repeats its verdict at the end"
is "$(on_terminal 99 | grep -c DEGRADED)" 1 "on a tall terminal, status prints its verdict once"

kill_it
"$QUORUMFS" umount "$mnt" >/dev/null 2>&1
passes "umount of a dead mount also removes the mount point that mount created" test ! -e "$mnt"
mkdir "$mnt"
passes "quorumfs mounts when it is called with the arguments of mount.fuse" "$QUORUMFS" "$store" "$mnt" -o rw 9>&-
"$QUORUMFS" umount "$mnt" >/dev/null 2>&1
passes "umount keeps a mount point that the user created" test -d "$mnt"

if needs_root "mount warns that auto_unmount has no effect if it replaces a dead mount"; then
  mount_it -o "store=$store"
  kill_it
  mount_it -q -o "store=$store,auto_unmount" 2>"$work/warning"
  has "$(cat "$work/warning")" "auto_unmount has no effect" \
    "mount warns that auto_unmount has no effect if it replaces a dead mount"
  "$QUORUMFS" umount "$mnt" >/dev/null 2>&1
  mount_it -q -o "store=$store,auto_unmount" 2>"$work/warning"
  is_empty "$(cat "$work/warning")" "the next mount needs no warning"
  "$QUORUMFS" umount "$mnt" >/dev/null 2>&1
fi
finish
