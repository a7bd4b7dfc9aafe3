#!/usr/bin/env bash
# Goal: one store can be used through bind mounts and by several users, or the commands say what is missing.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "bind mounts and other users" || finish
request_timeout_ms=60000
mount_store || exit 1
mkdir "$mnt/app" "$work"/{part,whole}
echo value >"$mnt/app/key"
mount --bind "$mnt/app" "$work/part"
mount --bind "$mnt" "$work/whole"
is "$("$QUORUMFS" get "$work/whole/app/key")" value "the commands work in a bind mount of the whole store"
for command in get delete status config watch undelete gc; do
  has "$("$QUORUMFS" $command "$work/part/key" 2>&1)" "whole mount point instead, or use the path $mnt/app" \
    "$command says what a bind mount of a subdirectory lacks"
done
fails_with 1 "mounted at $work/part" "umount refuses while a subdirectory is bound" "$QUORUMFS" umount "$mnt"
for bound in part whole; do
  is "$("$QUORUMFS" umount -q "$work/$bound" 2>&1; echo $?)" 0 "umount removes the bind mount of the $bound"
done
is "$(cat "$mnt/app/key")" value "the store stays mounted"
mount --bind "$mnt" "$mnt"
fails_with 1 "at $mnt keeps the store open" "umount reports a store that was bound onto itself" \
  "$QUORUMFS" umount "$mnt"
mount --bind "$mnt" "$work/whole"
fails_with 1 "at $work/whole keeps the store open" "umount reports a bind mount of the whole store" \
  "$QUORUMFS" umount "$mnt"
"$QUORUMFS" umount -q "$work/whole" && dead "$daemon"
is $? 0 "the store is closed once that is unmounted too"

mkdir -p "$work"/{shared/kv,peer} && mount --bind --make-shared "$work"/shared{,} && mount --bind "$work"/{shared,peer}
mnt=$work/shared/kv mount_store && is_mounted "$work/peer/kv" || exit 1
"$QUORUMFS" umount -q "$work/shared/kv" && dead "$daemon"
is $? 0 "a propagated copy of the mount is no obstacle"
unmount_store

chown -R nobody: "$store"
rm -r "$store/node-2"
mount_store "history=2d,noexec,node1=$work/moved" || exit 1
within 60 is_up 2
random_bytes 300000 >"$mnt/large"
is_empty "$(find "$store" "$work/moved" ! -user nobody)" "the files that root creates in a store belong to its owner"
rm -r "$store/node-3"
# Either the check of the files or that of the free space notices the deletion first.
is_noticed() { echo x >"$mnt/k$RANDOM" && grep -Eq "node 3.*(deleted|free disk space: No such file)" "$work/log"; }
within 60 is_noticed && within 60 is_up 3
is "$? $(grep -c "corrupt database" "$work/log")" "0 0" "a deleted node directory is not logged as corruption"
unmount_store

# The user now owns the store but not its root directory, as if the store had been created in a user namespace.
chmod 755 "$work"
chown nobody "$mnt"
cp "$QUORUMFS" "$work/quorumfs"
as_owner() { "$top/tests/lib/as_user.sh" nobody sh -c \
  '"$0" mount -q -o "store=$1,timeout=1m" "$2" && "$0" umount "$2" >/dev/null' "$work/quorumfs" "$store" "$mnt" 2>&1; }
has "$(as_owner)" "run: chown -R $(id -u nobody):" "the mount explains a root directory that its user cannot write to"
mount_store && chown -R nobody: "$mnt" && unmount_store
is "$(as_owner; echo $?)" 0 "the remedy works"

# The recipe of operations.md. A process in a mount namespace of its own stands for the container.
mkdir -p "$work/shared/kv" "$work/data"
mount --bind "$work/shared" "$work/shared" && mount --make-shared "$work/shared" # systemd shares all mounts.
mnt=$work/shared/kv
mount_store && echo before >"$mnt/key" || exit 1
unshare -m --propagation slave sh -c 'mount --rbind "$0/shared" "$0/data" && mount --make-rslave "$0/data" &&
  mount -o remount,bind,ro "$0/data" && mount -o remount,bind,ro "$0/data/kv" && exec sleep 600' "$work" &
container=$!
echo $container >>"$work/pids"
within 60 grep -qx sleep /proc/$container/comm
in_container() { nsenter -m -t $container "$@"; }
is "$(in_container cat "$work/data/kv/key")" before "a container sees the store below a bound parent"
has "$(in_container touch "$work/data/kv/new" 2>&1)" "Read-only" "the bind is read-only"
unmount_store
has "$(in_container rmdir "$work/data/kv" 2>&1)" "Read-only" "the container cannot replace the mount point meanwhile"
mount_store && echo after >"$mnt/key"
is "$(in_container cat "$work/data/kv/key")" after "with rslave, the container sees the next mount"
in_container touch "$work/data/kv/new"
is $? 0 "that mount is writable, as the guide warns"
kill $container
finish
