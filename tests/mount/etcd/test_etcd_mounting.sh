#!/usr/bin/env bash
# Goal: every way of mounting and unmounting works for a store in etcd, which has no local directory.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd any users || exit 1
export XDG_DATA_HOME=$work/data
options=$(etcd_options),timeout=${request_timeout_ms}ms,lease=3600s
note_daemon() { pid=$(status_number pid) && echo "$pid" >>"$work/pids"; }

fails_with 2 "endpoints=" "engine=etcd without endpoints= is refused" "$QUORUMFS" mount -o engine=etcd "$work/none"
fails_with 2 "does not apply" "nodes= is refused with engine=etcd" "$QUORUMFS" mount -o "$options,nodes=3" "$work/none"
fails_with 2 "no store exists" "copy fails if etcd has no source store" "$QUORUMFS" copy "$options" "store=$work/none"
ln -s "$QUORUMFS" "$work/mount.fuse.quorumfs"
fails_with 1 " mount --create -o " "mount(8) creates no store in etcd" \
  "$work/mount.fuse.quorumfs" etcd "$mnt" -o "$options"
passes "the refused commands create no directory" test ! -e "$work/none"

said=$(cd "$work" && "$QUORUMFS" mount --create -o "$options,password_file=password" "$mnt" 2>&1)
note_daemon
has "$said" "new store in /quorumfs of etcd $etcd_endpoints" "mount prints the prefix and endpoints of the new store"
has "$said" "compacts the history of the whole etcd cluster" "it says that the store compacts the cluster"
has "$said" "config $mnt compact=0" "and how to turn that off"
has "$(cat "$mnt/.quorumfs/log")" "compacts the history" "the log says so too, because a mount can be quiet"
for case in "an existing store:prefix=/quorumfs" "a new store with compact=0:prefix=/quorumfs-kept,compact=0"; do
  : >"$work/log"
  mount_host other "${case#*:}" || exit 1
  passes "the mount of ${case%:*} does not say so" not grep -q compacts "$work/out" "$work/log"
  unmount_host other
done
warning=$(sed -n '/ compacts /d; s/^quorumfs: warning: //p' <<<"$said")
is "$warning" "$(jq -r '.warning // ""' "$mnt/.quorumfs/status.json")" \
  "mount prints the same warning about etcd's version as status.json"
passes "the mount table shows the source etcd and noatime" grep -q "^etcd $mnt fuse.quorumfs .*noatime" /proc/mounts
echo blue >"$mnt/colour"
has "$("$QUORUMFS" mount --reuse -o "$options" "$mnt" 2>/dev/null)" "already mounted" \
  "mount --reuse accepts the same store"
fails_with 2 "already mounted" "mount --reuse refuses a mount of another prefix" \
  "$QUORUMFS" mount --reuse -o "$options,prefix=/quorumfs2" "$mnt"

mkdir "$work/tmp"
# shellcheck disable=SC2016
is "$(TMPDIR=$work/tmp "$QUORUMFS" with -o "$options,existing" sh -c 'cd $QUORUMFS; cat colour; echo x >new')" \
  blue "'quorumfs with' mounts the store a second time"
is "$(cat "$mnt/new" && ls -A "$work/tmp")" x "'quorumfs with' removes its mount point and keeps the files"

pause_process "$pid"
fails_with 3 "kill -CONT $pid" "status reports a stopped daemon and how to resume it" "$QUORUMFS" status "$mnt"
kill -KILL "$pid"
within 60 has_ended "$pid"
fails_with 3 "endpoints=$etcd_endpoints" "after kill -9 status says how to mount" "$QUORUMFS" status "$mnt"
passes "mount without options succeeds after kill -9" "$QUORUMFS" mount "$mnt"
note_daemon
is "$(cat "$mnt/colour")" blue "mount without options mounts the same store again"
again=$("$QUORUMFS" umount "$mnt")
passes "the mount command that umount prints succeeds" sh -c "${again#*mount again with: }"
note_daemon
is "$(cat "$mnt/colour")" blue "the mount command that umount prints mounts the same store"
"$QUORUMFS" umount "$mnt" >/dev/null

if needs_root "the mount(8) helper accepts fstab options"; then
  passes "the mount(8) helper accepts fstab options" \
    "$work/mount.fuse.quorumfs" etcd "$mnt" -o "rw,$options,allow_other,_netdev,nofail"
  note_daemon
  is "$(cat "$mnt/colour")" blue "the mount(8) helper mounts the store"
  umount "$mnt"
  passes "umount(8) stops the daemon" within 60 has_ended "$pid"
fi

read -r -a command < <(sed -n 's/^ExecStart=[^ ]*//p' "$top/fs/dist/quorumfs@.service" |
  sed "s|\${QUORUMFS_STORE}|$options|; s|\${QUORUMFS_OPTIONS}||; s|%f|$mnt|")
"$QUORUMFS" "${command[@]}" 2>>"$work/log" &
daemon=$!
echo "$daemon" >>"$work/pids"
passes "the command of the systemd unit mounts the store" within 60 grep -qx blue "$mnt/colour"
passes "no local store was created" test ! -e "$XDG_DATA_HOME"
finish
