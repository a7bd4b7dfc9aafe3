#!/usr/bin/env bash
# Goal: a mount does not silently create an empty store in place of the one that the user means.
. "$(dirname "$0")/../../lib/tap.sh"
cd "$work" && mkdir home first second disk away || exit 1
export HOME=$work/home
unset XDG_DATA_HOME XDG_STATE_HOME
ln -s "$QUORUMFS" mount.fuse.quorumfs
helper=$work/mount.fuse.quorumfs

# visit COMMAND...: runs a command that mounts on $mnt, prints its messages and the keys, adds a key, and unmounts.
visit() {
  "$@" 2>&1 || return
  status_number pid >>"$work/pids"
  ls "$mnt" && echo value >"$mnt/key"
  "$QUORUMFS" umount -q "$mnt"
}
visit_store() { visit "$QUORUMFS" mount -q -o "store=$1" "$mnt"; }
# refuses PART NAME COMMAND...: checks that a command that would mount on $mnt is refused. The helper
# exits with 1 then, as mount(8) expects.
refuses() {
  local status=2
  [ "$3" != "$helper" ] || status=1
  fails_with $status "$@"
  ! is_mounted || "$QUORUMFS" umount -q "$mnt"
}

before=$(ls -A)
for path in "\"$store\"" "'$store'" '“'"$store"'”' $'\xef\xbb\xbf'"$store" " $store" "\$HOME/store" "~alice/store"; do
  refuses "give the plain path" "the source ${path//$work/} is refused" "$helper" "$path" "$mnt"
done
refuses "give the plain path" "a node's path in quotes is refused" "$helper" "$store" "$mnt" -o "node1=\"$work/node\""
refuses "ends in white space" "a carriage return does not select a new store" "$helper" "$store"$'\r' "$mnt"
refuses "mount --create -o store=$work/srv/kv $mnt" "a relative source creates no store" "$helper" srv/kv "$mnt"
refuses "mount --create -o store=$work/kv $mnt" "nor does store= in fstab" "$helper" kv "$mnt" -o store=kv
refuses "mount(8) creates none" "nor does an empty directory" "$helper" "$work/first" "$mnt" -o existing
refuses "not an absolute path" "a relative HOME gives no default store" env HOME=home "$QUORUMFS" mount "$mnt"
is "$(ls -A . home)" "$(printf '.:\n%s\n\nhome:' "$before")" "the refused mounts create nothing"
is_empty "$(ls -A first)" "the empty directory stays empty"
created() { echo "quorumfs: created a new store in $work/$1"; }
advice=$("$helper" "$work/advised" "$mnt" -o rw,nodes=3,replicas=3,history=1h,nofail 2>&1)
is "$(eval "visit ${advice##*with: } -q")" "$(created advised)" "the advised command creates the store, and says so"
passes "that store has the settings of the fstab line" grep -qx history=1h advised/store.conf
is "$(visit "$helper" "$work/advised" "$mnt")" key "mount(8) then mounts it silently"
is_empty "$(visit "$QUORUMFS" mount -q -o ephemeral "$mnt")" "an ephemeral store is created silently"
is "$(visit_store './"kv' >/dev/null; visit "$helper" './"kv' "$mnt")" key "./ allows any local name"
is "$(visit_store local/kv >/dev/null; visit "$helper" local/kv "$mnt")" key "a relative source finds an existing store"

visit_default() { visit env -C "$1" XDG_DATA_HOME=data "$QUORUMFS" mount -q "$mnt"; }
is "$(visit_default first >/dev/null; visit_default second)" key "a relative XDG_DATA_HOME is ignored"

needs_root "a store whose disk is not mounted" || finish
mount -t tmpfs -o size=256m none disk && mkdir disk/v2 && ln -s v2 disk/current && ln -s disk link || exit 1
is "$(visit_store disk/store; visit_store link/current/store)" "$(created disk/store; created link/current/store)" \
  "the first mounts on a disk give no other warning"
mount --bind disk away && umount disk
for path in disk/store link/store link/current/store disk/v2/store; do
  refuses "disk at $work/disk, which is not mounted" "$path is not created again while its disk is away" \
    "$QUORUMFS" mount -o "store=$path" "$mnt"
done
refuses "which is not mounted" "nor does fstab create it" "$helper" "$work/disk/store" "$mnt"
is_empty "$(ls -A disk)" "nothing is written below the disk's mount point"
mount --bind away disk
is "$(visit_store disk/store)" key "the store returns with its disk"
rm -r disk/store
is "$(visit_store disk/store)" "$(created disk/store)" "a deleted store can be created again"
umount disk && mount -t tmpfs -o size=256m none disk
has "$(visit_store disk/store)" "creating a new, empty store" "a quiet mount says that the disk is another one"
umount disk away
rm "$(visit_store disk/store | sed -n 's/.* delete \(.*\) to allow a new store/\1/p')"
is "$(visit_store disk/store)" "$(created disk/store)" "deleting the note that the error names allows a new store"
mount -t tmpfs -o size=256m none disk && visit_store disk/store && umount disk
refuses "which is not mounted" "an older store beneath the absent disk is not served" \
  "$QUORUMFS" mount -o store=disk/store "$mnt"

mkdir bound && mount --bind second bound && visit_store bound/store && umount bound
refuses "which is not mounted" "a bind mount counts as a disk" "$QUORUMFS" mount -o store=bound/store "$mnt"
mount --bind home home && visit_store home/store && umount home && rm -r home/store
is "$(visit_store home/store)" "$(created home/store)" "a container's mount of the home directory does not"

# Node 3 is in a directory on its disk, and node 4 is the mount point of its disk.
mkdir real3 real4 disk3 disk4 && mount --bind real3 disk3 && mount --bind real4 disk4 || exit 1
mount_store "node3=$work/disk3/node,node4=$work/disk4" && unmount_store && umount disk3 disk4 || exit 1
mount_store "node3=$work/disk3/node" || exit 1
advises() { "$QUORUMFS" status "$mnt" | grep -q "$1"; }
passes "status says to mount the absent disk of a node" within 60 advises "mount the disk that holds $work/disk3/node;"
passes "it does so if the node's directory is the mount point" \
  within 60 advises "mount the disk that holds $work/disk4;"
fails_with 1 "has no replica" "'nodes up' does not create the node either" "$QUORUMFS" nodes "$mnt" 3 up
mount --bind real4 disk4 && "$QUORUMFS" nodes -q "$mnt" 4 up
passes "a node returns with its disk" within 60 is_up 4
passes "status names replace for a lost disk" within 60 advises "only if that disk .* is lost.* 3 replace"
"$QUORUMFS" nodes -q "$mnt" 3 evict && unmount_store && mount_store || exit 1
passes "an evicted node is not created by the next mount" within 60 advises "node 3 failed: its directory is missing"
is_empty "$(ls -A disk3)" "nothing is written beneath the absent disk"
"$QUORUMFS" nodes -q "$mnt" 3 replace
passes "replace rebuilds the node" within 60 is_up 3
unmount_store
umount disk4

# The disk of node 3 belongs on its default directory, and that of node 4 elsewhere inside the store's.
store=$work/inner
mkdir -p inner/{node-3,disk} inner-real{3,4} || exit 1
mount --bind inner-real3 inner/node-3 && mount --bind inner-real4 inner/disk || exit 1
mount_store "node4=$store/disk/node" && unmount_store && umount inner/{node-3,disk} && mount_store || exit 1
for place in node-3 disk/node; do
  passes "a node waits for its disk at $place inside the store" \
    within 60 advises "mount the disk that holds $store/$place;"
done
unmount_store
mount_store "node3=$store/node-3" || exit 1
passes "so it does if an option names its default directory" \
  within 60 advises "mount the disk that holds $store/node-3;"
is_empty "$(find inner/{node-3,disk} -mindepth 1)" "nothing is written beneath those disks"
"$QUORUMFS" nodes -q "$mnt" 3 replace
passes "replace rebuilds a node in its empty directory" within 60 is_up 3
unmount_store

# killed_at_creation NODE OPTIONS: kills a mount when it first opens the lock file of NODE, and mounts again.
killed_at_creation() {
  strace -f -o /dev/null -P "$store/node-$1/replica.lock" -e inject=openat:signal=KILL \
    "$QUORUMFS" mount -f -o "store=$store,$2" "$mnt" &>/dev/null &
  wait $! 2>/dev/null
  is $? 137 "the daemon is killed while it creates node $1"
  mount_store "$2" || exit 1
  passes "node $1 does not wait for a disk afterwards" within 60 is_up "$1"
  unmount_store
}
store=$work/crashing
mount_store && unmount_store && rm -r "$store/node-2" || exit 1
killed_at_creation 2 nodes=5
mkdir "$store/node-6"
killed_at_creation 6 nodes=6

[ -n "${IN_NAMESPACE-}" ] || finish # The rest covers /etc/passwd.
mkdir guest && chown 12345 guest && mount -t tmpfs -o size=256m none disk
printf 'root:x:0:0::%s:/bin/sh\n' "$work/home" >passwd && mount --bind passwd /etc/passwd
HOME=$work/guest visit_store disk/other
umount /etc/passwd disk
is_empty "$(ls -A guest)" "root leaves no note in another user's home"
refuses "which is not mounted" "it uses its own home instead" "$QUORUMFS" mount -o store=disk/other "$mnt"
finish
