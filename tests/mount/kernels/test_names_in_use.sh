#!/usr/bin/env bash
# Goal: an eviction from inode_cache spares the names that a mount or an overlay uses.
. "$(dirname "$0")/../../lib/tap.sh"
needs_linux 6.18 "evictions" && needs_root "evictions" || finish
request_timeout_ms=60000
mount_store inode_cache=20 || exit 1

mkdir "$mnt"/{upper,work,many} "$work"/{lower,merged}
echo outside >"$work/file" && : >"$mnt/file" && mount --bind "$work/file" "$mnt/file" &&
  mount -t overlay -o "lowerdir=$work/lower,upperdir=$mnt/upper,workdir=$mnt/work" overlay "$work/merged" || exit 1
echo monday >"$work/merged/log"

# Each of these files makes the daemon evict others, so it comes to the names in use many times.
for i in {1..300}; do : >"$mnt/many/$i"; done

is "$(cat "$mnt/file")" outside "a mount on a file stays"
rotate() {
  for day in tuesday wednesday; do mv "$work"/merged/log{,.1} && echo $day >"$work/merged/log" || return; done
}
passes "an overlay can rename its file again and again" rotate
umount "$mnt/file" "$work/merged"
finish
