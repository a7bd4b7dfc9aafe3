#!/usr/bin/env bash
# Goal: every way of mounting and unmounting works for a store in etcd, which has no local directory.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd users || exit 1
export XDG_DATA_HOME=$work/data
options=$(etcd_options),timeout=$request_timeout_ms,lease=3600
note_daemon() { pid=$(status_number pid) && echo "$pid" >>"$work/pids"; }

fails_with 2 "endpoints=" "no endpoints" "$QUORUMFS" mount -c -o engine=etcd "$work/none"
fails_with 2 "does not apply" "nodes" "$QUORUMFS" mount -c -o "$options,nodes=3" "$work/none"
fails_with 2 "there is no store" "existing" "$QUORUMFS" mount -c -o "$options,existing" "$work/none"
fails_with 2 "there is no store" "a copy from no store" "$QUORUMFS" copy "$options" "store=$work/none"
passes "make no mountpoint" test ! -e "$work/none"

said=$(cd "$work" && "$QUORUMFS" mount -o "$options,password_file=password" "$mnt" 2>&1)
note_daemon
has "$said" "new store in /quorumfs of etcd $etcd_endpoints" "mount names the store"
is "$(sed -n 's/^warning: //p' <<<"$said")" "$(jq -r '.warning // ""' "$mnt/.quorumfs/status.json")" \
  "and shows the warning about etcd's version"
passes "the mount table has etcd and noatime" grep -q "^etcd $mnt fuse.quorumfs .*noatime" /proc/mounts
echo blue >"$mnt/colour"
has "$("$QUORUMFS" mount --reuse -o "$options" "$mnt" 2>/dev/null)" "already mounted" "--reuse"
fails_with 2 "already mounted" "is not for another prefix" \
  "$QUORUMFS" mount --reuse -o "$options,prefix=/quorumfs2" "$mnt"

mkdir "$work/tmp"
# shellcheck disable=SC2016
is "$(TMPDIR=$work/tmp "$QUORUMFS" with -o "$options,existing" sh -c 'cd $QUORUMFS; cat colour; echo x >new')" \
  blue "with mounts the store a second time"
is "$(cat "$mnt/new" && ls -A "$work/tmp")" x "and removes its mountpoint, but no files"

kill -STOP "$pid"
fails_with 3 "kill -CONT $pid" "a stopped daemon is named" "$QUORUMFS" status "$mnt"
kill -KILL "$pid"
within 60 has_ended "$pid"
fails_with 3 "endpoints=$etcd_endpoints" "after kill -9 status says how to mount" "$QUORUMFS" status "$mnt"
passes "a mount without options" "$QUORUMFS" mount "$mnt"
note_daemon
is "$(cat "$mnt/colour")" blue "is of the same store"
again=$("$QUORUMFS" umount "$mnt")
passes "umount says how to mount again" sh -c "${again#mount again with: }"
note_daemon
is "$(cat "$mnt/colour")" blue "the same store"
"$QUORUMFS" umount "$mnt" >/dev/null

if needs_root "the helper of mount(8) takes a line of fstab"; then
  ln -s "$QUORUMFS" "$work/mount.fuse.quorumfs"
  passes "the helper of mount(8) takes a line of fstab" \
    "$work/mount.fuse.quorumfs" etcd "$mnt" -o "rw,$options,allow_other,_netdev,nofail"
  note_daemon
  is "$(cat "$mnt/colour")" blue "and mounts the store"
  umount "$mnt"
  passes "umount(8) ends the daemon" within 60 has_ended "$pid"
fi

read -r -a command < <(sed -n 's/^ExecStart=[^ ]*//p' "$top/fs/dist/quorumfs@.service" |
  sed "s|\${QUORUMFS_STORE}|$options|; s|\${QUORUMFS_OPTIONS}||; s|%f|$mnt|")
"$QUORUMFS" "${command[@]}" 2>>"$work/log" &
daemon=$!
echo "$daemon" >>"$work/pids"
passes "the command of the systemd unit mounts it" within 60 grep -qx blue "$mnt/colour"
passes "no store was made on this machine" test ! -e "$XDG_DATA_HOME"
finish
