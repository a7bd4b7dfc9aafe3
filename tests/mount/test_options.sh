#!/usr/bin/env bash
# Goal: an invalid command line produces a one-line error and exit status 2, and creates or changes nothing.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000

refused() { # OPTIONS PART
  fails_with 2 "$2" "-o $1" "$QUORUMFS" mount -o "store=$store,$1" "$mnt"
}
refused nodes=0 "nodes=0"
refused nodes=65 "nodes=65"
refused nodes=many "many"
refused nodes=3,replicas=4 "replicas=4"
refused replicas=0 "replicas=0"
refused wibble "wibble"
refused wibble=3 "wibble"
refused timeout=5 "timeout=5"
refused timeout=1s "timeout=1s"
refused tombstone_grace=-1 "tombstone_grace=-1"
refused node9=/tmp/x "node9"
refused engine=etcd "does not apply to engine=etcd"
refused engine=none "none"
refused ephemeral "exclude"
fails_with 2 "store $store: there is none" "existing makes no store" "$QUORUMFS" mount -c -o "store=$store,existing" "$mnt/x"
fails_with 2 "needs a value" "-o store without a value" "$QUORUMFS" mount -o store "$mnt"
fails_with 2 "mountpoint" "a mountpoint inside the store" "$QUORUMFS" mount -c -o "store=$store" "$store/mnt"
fails_with 2 "mountpoint" "a store inside the mountpoint" "$QUORUMFS" mount -o "store=$mnt/store" "$mnt"
fails_with 2 "log $work/none/log: No such file" "a log in a missing directory" "$QUORUMFS" mount -o "store=$store,log=$work/none/log" "$mnt"
fails_with 2 "log $work: Is a directory" "a directory as log" "$QUORUMFS" mount -o "store=$store,log=$work" "$mnt"
fails_with 2 "log $mnt/log: lies in the mountpoint" "a log in the mount" "$QUORUMFS" mount -o "store=$store,log=$mnt/log" "$mnt"
refused log= "a file is missing"
refused log "option log needs a value"
touch "$work/file"
mkdir "$work/full" && touch "$work/full/x"
fails_with 2 "not a directory" "a file as mountpoint" "$QUORUMFS" mount -o "store=$store" "$work/file"
fails_with 2 "move them away, mount, copy them in" "a non-empty mountpoint" "$QUORUMFS" mount -o "store=$store" "$work/full"
fails_with 2 "store $work/full: there is no store, but other files, such as 'x'" "a store among other files" \
  "$QUORUMFS" mount -o "store=$work/full" "$mnt"
fails_with 2 "No such file or directory; 'mount -c' makes it" "a missing mountpoint" "$QUORUMFS" mount -o "store=$store" "$work/none"
fails_with 2 "Not a directory" "a mountpoint below a file" "$QUORUMFS" mount -c -o "store=$store" "$work/file/x"
fails_with 2 "not a directory" "a file as store" "$QUORUMFS" mount -o "store=$work/file" "$mnt"
fails_with 2 "not a directory" "a file as a node's directory" \
  "$QUORUMFS" mount -o "store=$store,node3=$work/file" "$mnt"
fails_with 2 "store $work/file/x: $work/file is not" "a store below a file" \
  "$QUORUMFS" mount -o "store=$work/file/x" "$mnt"
fails_with 2 "store /proc/x: cannot be made" "a store that cannot be made" \
  "$QUORUMFS" mount -o store=/proc/x "$mnt"
fails_with 2 "node 1: $work/file: is not" "a file as node 1" "$QUORUMFS" mount -o "store=$store,node1=$work/file" "$mnt"
fails_with 2 "mountpoint /proc/xx" "a mountpoint that cannot be made" \
  "$QUORUMFS" mount -c -o "store=$store" /proc/xx
for command in mount umount get delete status; do
  [ "$command" = status ] && wrong_usage=3 || wrong_usage=2 # `status` uses the exit statuses 0 to 2 to report the store's health.
  fails_with "$wrong_usage" "the path is empty" "$command of an empty path" bash -c 'cd "$1" && "$2" "$3" ""' - "$mnt" "$QUORUMFS" $command
done
fails_with 2 "the path is empty" "put of an empty path" "$QUORUMFS" put "" v
if [ -e /sys/fs/selinux/enforce ]; then
  skip "-o context=" "SELinux is in use here"
else
  refused context=system_u:object_r:tmp_t:s0 "SELinux is not in use"
fi
refused fsname= "option fsname needs a value"
for flag in sync ro ephemeral allow_other; do
  refused $flag=1 "option '$flag' takes no value"
done
fails_with 2 "an argument is missing: MOUNTPOINT" "no mountpoint" "$QUORUMFS" mount -o "store=$store"
fails_with 2 "too many arguments: a store is named with '-o store=DIR'" "a store as argument" "$QUORUMFS" mount "$store" "$mnt"
fails_with 2 "--wibble" "an unknown flag" "$QUORUMFS" mount --wibble "$mnt"
fails_with 2 "wibble" "an unknown command" "$QUORUMFS" wibble
fails_with 2 "missing" "no command" "$QUORUMFS"
fails_with 2 "unknown command 'unmount': it is called umount" "unmount" "$QUORUMFS" unmount "$mnt"
fails_with 2 "an argument is missing: VALUE|-" "put without a value" "$QUORUMFS" put "$mnt/k"
fails_with 2 "(a value that begins with '-' goes after '--')" "a negative number as value" "$QUORUMFS" put "$mnt/k" -5
fails_with 2 "timestamp" "a wrong timestamp" "$QUORUMFS" put "$mnt/k" v --timestamp soon
fails_with 2 "timestamp" "a negative timestamp" "$QUORUMFS" put "$mnt/k" v --timestamp=-1
fails_with 2 "timestamp" "a timestamp of 2^64" "$QUORUMFS" delete "$mnt/k" --timestamp 18446744073709551616
fails_with 1 "not in a mounted" "put outside a mount" "$QUORUMFS" put "$mnt/k" v
fails_with 2 "not in a mounted" "get outside a mount" "$QUORUMFS" get "$mnt/k"
fails_with 1 "no quorumfs store is mounted" "umount of what is not mounted" "$QUORUMFS" umount "$mnt"
is "$(cd "$work" && find . -path ./log -prune -o -path ./pids -prune -o -printf '%p\n' | sort | tr '\n' ' ')" \
  ". ./file ./full ./full/x ./mnt " "nothing was made"

for command in "" mount umount put get delete status nodes top watch gc scrub repair partition copy; do
  # shellcheck disable=SC2086
  output=$(limited 60 "$QUORUMFS" $command --help)
  is "$?" 0 "quorumfs $command --help"
  has "$output" "Usage" "quorumfs $command --help tells the usage"
done
for command in "" mount umount put get delete status nodes top watch gc scrub repair partition copy; do
  # shellcheck disable=SC2086
  has "$(limited 60 "$QUORUMFS" $command --version)" "quorumfs 0." "quorumfs $command --version"
done

mount_store nodes=3,replicas=3,node2="$work/second",sync,x-test,noauto,defaults || exit 1
is "$(ls "$work/second/replica.db")" "$work/second/replica.db" "node2= puts a node elsewhere"
is "$(grep -c . "$mnt/.quorumfs/status.json" >/dev/null && status_number replicas)" 3 "replicas= counts"
fails_with 2 "in use by another mount" "a second mount of the same store" "$QUORUMFS" mount -c -o "store=$store,node2=$work/second" "$work/mnt2"
fails_with 2 "already mounted" "a second mount on the same mountpoint" "$QUORUMFS" mount -o "store=$store" "$mnt"
fails_with 2 "already mounted" "another store on the same mountpoint" \
  "$QUORUMFS" mount --reuse -o "store=$work/other" "$mnt"
passes "--reuse of what is mounted" "$QUORUMFS" mount --reuse -o "store=$store,node2=$work/second" "$mnt"
has "$("$QUORUMFS" mount --reuse -o "store=$store,ro" "$mnt" 2>&1 >/dev/null)" "unmount first" \
  "--reuse with other options says that they are not used"
is "$("$QUORUMFS" mount --reuse -o "store=$store,nodes=3" "$mnt" 2>&1 >/dev/null)" "" "not if they only name the store"
fails_with 2 "node 1: $work/file" "--reuse with a wrong value" \
  "$QUORUMFS" mount --reuse -o "store=$store,node1=$work/file" "$mnt"
fails_with 2 "in use by another mount" "other nodes= while it is mounted" "$QUORUMFS" mount -c -o "store=$store,nodes=5" "$work/mnt2"
passes "nothing was made by those" test ! -e "$work/mnt2" -a ! -e "$work/other"
unmount_store
fails_with 2 "option nodes=2: the store has 3 replicas of each key" "fewer nodes than the store has replicas" \
  "$QUORUMFS" mount -o "store=$store,nodes=2" "$mnt"
mount_store existing,node2="$work/second" || exit 1
is "$(status_number nodes) $(status_number replicas)" "3 3" "an existing store gives the defaults"

# ---- copies of a store that has one node in an external directory ----
echo original >"$mnt/k"
within 60 is_settled
unmount_store
original=$store copy=$work/backup/store
mkdir "$work/backup"
cp -a "$store" "$copy"
cp -a "$work/second" "$work/backup"
cp -a "$work/second" "$work/untouched"
fails_with 2 "node2=$work/second" "a copy does not take the original's node" "$QUORUMFS" mount -o "store=$copy" "$mnt"
passes "nor changes it" diff -r "$work/second" "$work/untouched"
store=$copy
mount_store node2="$work/backup/second" || exit 1
is "$(cat "$mnt/k")" original "with the copy of the node it is mounted"
echo copy >"$mnt/k"
within 60 is_settled
unmount_store
mount_store || exit 1
is "$(cat "$mnt/k") $(state 2)" "copy up" "and knows it from then on"
unmount_store
passes "the original's node is as it was" diff -r "$work/second" "$work/untouched"
store=$original
mount_store || exit 1
is "$(cat "$mnt/k") $(state 1) $(state 2) $(state 3)" "original up up up" "the original is as it was"
unmount_store
store=$work/moved
mv "$original" "$store"
mount_store || exit 1
is "$(cat "$mnt/k") $(state 2)" "original up" "a store that was renamed finds its node elsewhere"
unmount_store
store=$work/elsewhere
cp -a "$work/moved" "$store"
rm -r "$work/moved" # Copy and remove, as mv does between filesystems.
fails_with 2 "if it was moved, mount with -o node2=$work/second" "a store on another filesystem may be a copy" \
  "$QUORUMFS" mount -o "store=$store" "$mnt"
mount_store node2="$work/second" || exit 1
is "$(cat "$mnt/k") $(state 2)" "original up" "with the same directory again it is mounted"

# ---- a different number of nodes ----
unmount_store
mount_store nodes=4 || exit 1
has "$(cat "$work/out")" "moving its data from 3 nodes, 3 replicas to 4 nodes, 3 replicas" "mount tells that another number moves data"
unmount_store

# ---- resource limits: the error names the limit instead of blaming a disk ----
limited_mount() { (ulimit "$@" && "$QUORUMFS" mount -o "store=$work/limits,timeout=30000" "$mnt"); }
passes "a low soft limit of open files is raised" limited_mount -S -n 20
passes "all nodes are up" grep -q '^HEALTHY' "$mnt/.quorumfs/status"
"$QUORUMFS" umount "$mnt"
fails_with 1 "the limit of 100 open files is too low: 5 nodes need 224; raise it (ulimit -H -n)" "a low hard one is named" \
  limited_mount -n 100
fails_with 1 "KiB of memory is too low" "as is one of memory" limited_mount -v 400000
# The limit on threads does not apply to root, so this check runs as another user.
mkdir "$work/user" && cp "$QUORUMFS" "$work/user/quorumfs" && mkdir "$work/user/mnt"
chmod 755 "$work"
as_user_of_few() {
  mknod "$work/user/fuse" c 10 229 && chmod 666 "$work/user/fuse" && mount --bind "$work/user/fuse" /dev/fuse &&
    chown -R 54321 "$work/user" && setpriv --reuid=54321 --regid=54321 --clear-groups bash -c 'ulimit -u 12; exec "$0" "$@"' "$@"
}
export -f as_user_of_few
export work
if unshare -m bash -c 'as_user_of_few true' 2>/dev/null; then
  rm "$work/user/fuse"
  fails_with 1 "which cannot be started" "and one of threads" \
    unshare -m bash -c 'as_user_of_few "$work/user/quorumfs" mount -o ephemeral "$work/user/mnt"'
else
  skip "and one of threads" "needs the right to mount"
fi

# Try each flag that is passed on to the kernel. The output goes to a pipe, which no background process may keep open.
mkdir "$work/flags"
for flag in auto_unmount nodiratime noatime nostrictatime dirsync nosuid nodev noexec exec rw; do
  passes "$flag mounts" limited 60 bash -o pipefail -c '"$0" mount -o "ephemeral,$1" "$2" 2>&1 | cat' "$QUORUMFS" "$flag" "$work/flags"
  limited 60 "$QUORUMFS" umount "$work/flags" >/dev/null
done
finish
