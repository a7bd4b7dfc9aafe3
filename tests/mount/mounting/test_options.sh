#!/usr/bin/env bash
# Goal: an invalid command line produces a one-line error and exit status 2, and creates or changes nothing.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

refused() { # OPTIONS PART
  fails_with 2 "$2" "mount rejects -o $1" "$QUORUMFS" mount -o "store=$store,$1" "$mnt"
}
refused nodes=0 "nodes=0"
refused nodes=65 "nodes=65"
refused nodes=many "many"
refused nodes=3,replicas=4 "replicas=4"
refused replicas=0 "replicas=0"
refused wibble "wibble"
refused wibble=3 "wibble"
refused timeout=5ms "timeout=5ms"
refused timeout=1h "timeout=1h: expected a duration from 100ms to 10m"
refused histroy=7d "unknown option 'histroy'; did you mean 'history'?"
refused sync=2 "sync=2: expected 'on' or 'off'"
refused tombstone_grace=-1 "tombstone_grace=-1"
refused node9=/tmp/x "node9"
refused engine=etcd "does not apply to engine=etcd"
refused engine=none "none"
refused ephemeral "cannot be used together"
fails_with 2 "store $store does not exist" "-o existing does not create a store" \
  "$QUORUMFS" mount -o "store=$store,existing" "$mnt/x"
mkdir -p "$work/disk/app" && ln -s disk/app "$work/app" || exit 1
fails_with 2 "'..' is ambiguous" "mount rejects store=../data in a directory that was entered through a link" \
  env -C "$work/app" PWD="$work/app" "$(realpath "$QUORUMFS")" mount -o store=../data "$mnt"
fails_with 2 "'..' is ambiguous" "a missing directory does not hide such a '..'" \
  env -C "$work/app" PWD="$work/app" "$(realpath "$QUORUMFS")" mount -o store=new/../../data,existing "$mnt"
refused "node1=$work/app/../data" "'..' is ambiguous"
fails_with 2 "store $work/disk/data does not exist" "mount accepts a '..' that follows no link" \
  "$QUORUMFS" mount -o "store=$work/disk/app/../data,existing" "$mnt"
rm "$work/app" && rmdir "$work/disk/app" "$work/disk"
fails_with 2 "needs a value" "mount rejects -o store without a value" "$QUORUMFS" mount -o store "$mnt"
fails_with 2 "overlap; neither may be inside the other" "mount rejects a mount point inside the store" \
  "$QUORUMFS" mount -o "store=$store" "$store/mnt"
fails_with 2 "overlap; neither may be inside the other" "mount rejects a store inside the mount point" \
  "$QUORUMFS" mount -o "store=$mnt/store" "$mnt"
fails_with 2 "log file $work/none/log: No such file" "mount rejects a log file in a missing directory" \
  "$QUORUMFS" mount -o "store=$store,log=$work/none/log" "$mnt"
fails_with 2 "log file $work: Is a directory" "mount rejects a directory as the log file" \
  "$QUORUMFS" mount -o "store=$store,log=$work" "$mnt"
fails_with 2 "log file $mnt/log must not be inside the mount point" "mount rejects a log file inside the mount point" \
  "$QUORUMFS" mount -o "store=$store,log=$mnt/log" "$mnt"
refused log= "option log needs a value: log=FILE"
refused log "option log needs a value"
touch "$work/file"
mkdir "$work/full" && touch "$work/full/x"
fails_with 2 "not a directory" "mount rejects a file as the mount point" \
  "$QUORUMFS" mount -o "store=$store" "$work/file"
fails_with 2 "move the files away, mount, and copy them into the store" "mount rejects a non-empty mount point" \
  "$QUORUMFS" mount -o "store=$store" "$work/full"
fails_with 2 "store $work/full: the directory contains other files, such as 'x', but no store" \
  "mount creates no store among other files" "$QUORUMFS" mount -o "store=$work/full" "$mnt"
fails_with 1 "mount point $work/none: No such file or directory" \
  "the helper for mount(8) rejects a missing mount point" "$QUORUMFS" "$store" "$work/none" -o rw
ln -s none "$work/dangling"
for path in dangling dangling/x; do
  fails_with 2 "dangling symbolic link" "mount rejects a mount point at or below a dangling symbolic link ($path)" \
    "$QUORUMFS" mount -o "store=$store" "$work/$path"
done
rm "$work/dangling"
fails_with 2 "Not a directory" "mount rejects a mount point below a file" \
  "$QUORUMFS" mount -o "store=$store" "$work/file/x"
fails_with 2 "not a directory" "mount rejects a file as the store's directory" \
  "$QUORUMFS" mount -o "store=$work/file" "$mnt"
fails_with 2 "not a directory" "mount rejects a file as a node's directory" \
  "$QUORUMFS" mount -o "store=$store,node3=$work/file" "$mnt"
fails_with 2 "store $work/file/x: $work/file is not" "mount rejects a store below a file" \
  "$QUORUMFS" mount -o "store=$work/file/x" "$mnt"
fails_with 2 "store /proc/x: cannot create a directory" "mount fails if the store's directory cannot be created" \
  "$QUORUMFS" mount -o store=/proc/x "$mnt"
fails_with 2 "node 1: $work/file: not a directory" "mount rejects a file as the directory of node 1" \
  "$QUORUMFS" mount -o "store=$store,node1=$work/file" "$mnt"
fails_with 2 "mount point /proc/xx" "mount fails if the mount point cannot be created" \
  "$QUORUMFS" mount -o "store=$store" /proc/xx
for command in mount umount get delete status; do
  # `status` uses the exit statuses 0 to 2 to report the store's health.
  [ "$command" = status ] && wrong_usage=3 || wrong_usage=2
  fails_with "$wrong_usage" "the path is empty" "$command rejects an empty path" \
    bash -c 'cd "$1" && "$2" "$3" ""' - "$mnt" "$QUORUMFS" $command
done
fails_with 2 "the path is empty" "put rejects an empty path" "$QUORUMFS" put "" v
for line in "config history=0" "partition heal" "snapshot list" "snapshot create s" "snapshot delete s" "diff a b" \
  "nodes 1 down" "undelete x" "copy $mnt"; do
  read -ra words <<<"$line"
  fails_with 2 "an argument is empty" "${line/$mnt/PATH} rejects an empty last argument" "$QUORUMFS" "${words[@]}" ""
done
if [ -e /sys/fs/selinux/enforce ]; then
  skip "mount rejects -o context= without SELinux" "SELinux is in use here"
else
  refused context=system_u:object_r:tmp_t:s0 "requires SELinux"
fi
refused fsname= "option fsname needs a value"
for flag in nosync ro ephemeral allow_other; do
  refused $flag=1 "option $flag takes no value"
done
fails_with 2 "missing argument MOUNTPOINT" "mount requires a mount point" "$QUORUMFS" mount -o "store=$store"
fails_with 2 "too many arguments; to select a store, use '-o store=DIR'" \
  "mount rejects a store as a positional argument" "$QUORUMFS" mount "$store" "$mnt"
fails_with 2 "--wibble" "mount rejects an unknown flag" "$QUORUMFS" mount --wibble "$mnt"
fails_with 2 "wibble" "quorumfs rejects an unknown command" "$QUORUMFS" wibble
fails_with 2 "missing" "quorumfs requires a command" "$QUORUMFS"
fails_with 2 "unknown command 'unmount'; did you mean 'umount'?" "quorumfs suggests umount for 'unmount'" \
  "$QUORUMFS" unmount "$mnt"
fails_with 2 "missing argument VALUE|-" "put requires a value" "$QUORUMFS" put "$mnt/k"
fails_with 2 "put '--' before a value that starts with '-'" "put explains how to pass a value that begins with '-'" \
  "$QUORUMFS" put "$mnt/k" -5
fails_with 2 "timestamp" "put rejects a non-numeric timestamp" "$QUORUMFS" put "$mnt/k" v --timestamp soon
fails_with 2 "timestamp" "put rejects a negative timestamp" "$QUORUMFS" put "$mnt/k" v --timestamp=-1
fails_with 2 "timestamp" "delete rejects a timestamp of 2^64" \
  "$QUORUMFS" delete "$mnt/k" --timestamp 18446744073709551616
fails_with 2 "not in a mounted" "put fails outside a mount" "$QUORUMFS" put "$mnt/k" v
fails_with 2 "not in a mounted" "get fails outside a mount" "$QUORUMFS" get "$mnt/k"
fails_with 2 "no quorumfs store is mounted" "umount fails if nothing is mounted" "$QUORUMFS" umount "$mnt"
is "$(cd "$work" && find . -path ./log -prune -o -path ./pids -prune -o -printf '%p\n' | sort | tr '\n' ' ')" \
  ". ./file ./full ./full/x ./mnt " "the rejected commands create no files"

for command in "" mount umount put get delete status nodes top watch gc scrub partition copy; do
  # shellcheck disable=SC2086
  output=$(limited 60 "$QUORUMFS" $command --help)
  is "$?" 0 "quorumfs $command --help succeeds"
  has "$output" "Usage" "quorumfs $command --help prints the usage"
done
for command in "" mount umount put get delete status nodes top watch gc scrub partition copy; do
  # shellcheck disable=SC2086
  has "$(limited 60 "$QUORUMFS" $command --version)" "quorumfs 1." "quorumfs $command --version prints the version"
done

mount_store nodes=3,replicas=3,node2="$work/second",sync,x-test,noauto,defaults || exit 1
is "$(ls "$work/second/replica.db")" "$work/second/replica.db" "node2= sets the directory of node 2"
is "$(grep -c . "$mnt/.quorumfs/status.json" >/dev/null && status_number replicas)" 3 \
  "replicas= sets the number of replicas"
fails_with 2 "in use by another mount" "a second mount of the same store is rejected" \
  "$QUORUMFS" mount -o "store=$store,node2=$work/second" "$work/mnt2"
fails_with 2 "already mounted" "a second mount on the same mount point is rejected" \
  "$QUORUMFS" mount -o "store=$store" "$mnt"
fails_with 2 "already mounted" "--reuse rejects another store on the same mount point" \
  "$QUORUMFS" mount --reuse -o "store=$work/other" "$mnt"
passes "--reuse succeeds if the store is already mounted" \
  "$QUORUMFS" mount --reuse -o "store=$store,node2=$work/second" "$mnt"
has "$("$QUORUMFS" mount --reuse -o "store=$store,ro" "$mnt" 2>&1 >/dev/null)" "unmount it first" \
  "--reuse with other options says that they are not used"
is_empty "$("$QUORUMFS" mount --reuse -o "store=$store,nodes=3" "$mnt" 2>&1 >/dev/null)" \
  "--reuse prints no warning if the options only describe the store"
fails_with 2 "node 1: $work/file" "--reuse rejects an invalid option value" \
  "$QUORUMFS" mount --reuse -o "store=$store,node1=$work/file" "$mnt"
fails_with 2 "in use by another mount" "nodes= cannot be changed while the store is mounted" \
  "$QUORUMFS" mount -o "store=$store,nodes=5" "$work/mnt2"
passes "the rejected second mounts create no directory" test ! -e "$work/mnt2" -a ! -e "$work/other"
unmount_store
fails_with 2 "option nodes=2: the store has 3 replicas of each key" "mount rejects fewer nodes than replicas" \
  "$QUORUMFS" mount -o "store=$store,nodes=2" "$mnt"
mount_store existing,nosync,node2="$work/second" || exit 1
is "$(jq ".node | length" "$mnt/.quorumfs/status.json") $(status_number replicas)" "3 3" \
  "an existing store remembers its numbers of nodes and replicas"

# ---- copies of a store that has one node in an external directory ----
echo original >"$mnt/k"
within 60 is_durable
unmount_store
original=$store copy=$work/backup/store
mkdir "$work/backup"
cp -a "$store" "$copy"
cp -a "$work/second" "$work/backup"
cp -a "$work/second" "$work/untouched"
fails_with 2 "node2=$work/second" "a copied store refuses to use the original's external node" \
  "$QUORUMFS" mount -o "store=$copy" "$mnt"
passes "the refused mount leaves the original's external node unchanged" diff -r "$work/second" "$work/untouched"
store=$copy
mount_store node2="$work/backup/second" || exit 1
is "$(cat "$mnt/k")" original "a copied store mounts with a copy of the external node"
echo copy >"$mnt/k"
within 60 is_durable
unmount_store
mount_store || exit 1
is "$(cat "$mnt/k") $(state 2)" "copy up" "the copied store remembers the new directory of its node"
unmount_store
passes "using the copied store leaves the original's external node unchanged" diff -r "$work/second" "$work/untouched"
store=$original
mount_store || exit 1
is "$(cat "$mnt/k") $(state 1) $(state 2) $(state 3)" "original up up up" \
  "the original store is unaffected by writes to its copy"
unmount_store
store=$work/moved
mv "$original" "$store"
mount_store || exit 1
is "$(cat "$mnt/k") $(state 2)" "original up" "a renamed store finds its external node"
unmount_store
store=$work/elsewhere
cp -a "$work/moved" "$store"
rm -r "$work/moved" # Copy and remove, as mv does between filesystems.
fails_with 2 "if it was moved, mount with -o node2=$work/second" \
  "a store moved between filesystems is treated as a copy" "$QUORUMFS" mount -o "store=$store" "$mnt"
mount_store node2="$work/second" || exit 1
is "$(cat "$mnt/k") $(state 2)" "original up" "the moved store mounts when node2= confirms the external node"

# ---- a different number of nodes ----
unmount_store
mount_store nodes=4 || exit 1
has "$(cat "$work/out")" "resizing the store from 3 nodes, 3 replicas to 4 nodes, 3 replicas" \
  "mount reports that a new number of nodes moves data"
unmount_store

# ---- resource limits: the error names the limit instead of blaming a disk ----
limited_mount() { (ulimit "$@" && "$QUORUMFS" mount -o "store=$work/limits,timeout=30000ms" "$mnt"); }
passes "a low soft limit of open files is raised" limited_mount -S -n 20
passes "all nodes are up despite the low soft limit" grep -q '^HEALTHY' "$mnt/.quorumfs/status"
"$QUORUMFS" umount "$mnt"
fails_with 1 "the limit of 100 open files is too low: 5 nodes need 224; raise the hard limit (ulimit -H -n)" \
  "mount reports a low hard limit of open files" limited_mount -n 100
fails_with 1 "KiB of memory is too low" "mount reports a low memory limit" limited_mount -v 400000
# The limit on threads does not apply to root, so this check runs as another user.
mkdir "$work/user" && cp "$QUORUMFS" "$work/user/quorumfs" && mkdir "$work/user/mnt"
chmod 755 "$work"
as_user_of_few() {
  mknod "$work/user/fuse" c 10 229 && chmod 666 "$work/user/fuse" && mount --bind "$work/user/fuse" /dev/fuse &&
    chown -R 54321 "$work/user" &&
    setpriv --reuid=54321 --regid=54321 --clear-groups bash -c 'ulimit -u 12; exec "$0" "$@"' "$@"
}
export -f as_user_of_few
export work
if unshare -m bash -c 'as_user_of_few true' 2>/dev/null; then
  rm "$work/user/fuse"
  fails_with 1 "which cannot be started" "mount reports a low limit of threads" \
    unshare -m bash -c 'as_user_of_few "$work/user/quorumfs" mount -o ephemeral "$work/user/mnt"'
else
  skip "mount reports a low limit of threads" "needs the right to mount"
fi

# Try each flag that is passed on to the kernel. The output goes to a pipe, which no background process may keep open.
mkdir "$work/flags"
for flag in auto_unmount nodiratime noatime nostrictatime nosuid nodev noexec exec rw; do
  passes "mount accepts -o $flag" \
    limited 60 bash -o pipefail -c '"$0" mount -o "ephemeral,$1" "$2" 2>&1 | cat' "$QUORUMFS" "$flag" "$work/flags"
  limited 60 "$QUORUMFS" umount "$work/flags" >/dev/null
done

fails_with 2 "use sync" "dirsync is refused" "$QUORUMFS" mount -o ephemeral,dirsync "$work/flags"
for flag in strictatime norelatime nolazytime iversion subtype=other; do
  has "$("$QUORUMFS" with -o "$flag" true 2>&1)" "option ${flag%=*} is not supported" "$flag causes a warning"
done
finish
