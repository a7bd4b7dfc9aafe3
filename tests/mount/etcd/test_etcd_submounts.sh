#!/usr/bin/env bash
# Goal: a directory with a mount below it cannot be renamed, because the kernel could remove that mount.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
needs_root "mounts inside the store" || finish
start_etcd single && mount_host a && cd "$work/a" || exit 1
is_busy() { fails_with 1 "Device or resource busy" "$@"; }
exchange() {
  python3 -c 'import ctypes, os, sys
AT_FDCWD, RENAME_EXCHANGE = -100, 2
one, two = map(os.fsencode, sys.argv[1:])
if ctypes.CDLL(None, use_errno=True).renameat2(AT_FDCWD, one, AT_FDCWD, two, RENAME_EXCHANGE) != 0:
    sys.exit(os.strerror(ctypes.get_errno()))' "$@"
}

mkdir -p "old/my app"/{cache,logs} "$work/part" && : >old/file || exit 1
passes "a directory without mounts is renamed" mv old top
mkdir top/my other && mount -t tmpfs none "top/my app/cache" && echo kept >"top/my app/cache/file" || exit 1
is_busy "the parent of a mount point is not renamed" mv "top/my app" top/new
is_busy "nor is a higher directory" mv top new
is_busy "nor is it the target of an exchange" exchange other top
is "$(cat "top/my app/cache/file")" kept "the mount stays"
passes "a directory beside the mount point is renamed" mv "top/my app"/{logs,logs.1}
passes "so is one whose name begins alike" mv top/my top/mine
umount "top/my app/cache"
passes "the rename succeeds after the unmount" mv "top/my app" top/app

mount --bind top "$work/part" || exit 1
passes "the source of a bind mount is renamed" mv top tree
mount -t tmpfs none "$work/part/app/cache" || exit 1
is_busy "a mount counts that was made through a bind mount" mv tree/app tree/new
umount "$work/part/app/cache" "$work/part"

: >"$work/file" && mount --bind "$work/file" tree/file || exit 1
is_busy "a mount on a file counts" mv tree new
umount tree/file
is_busy "a mount in the caller's own namespace counts" \
  unshare -m sh -c 'mount -t tmpfs none tree/app/cache && mv tree new'
cd / && unmount_host a
finish
