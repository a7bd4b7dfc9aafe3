#!/usr/bin/env bash
# Goal: fstrim frees the unused space of a large ext4 image in the mount and leaves its filesystem intact.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
image=$mnt/image disk=$work/disk
mkdir "$disk"
truncate -s 64G "$image"
if ! command -v mkfs.ext4 >/dev/null || [ ! -w /dev/loop-control ]; then
  skip "trimming a disk image" "needs mkfs.ext4 and a loop device"
  finish
fi
passes "mkfs.ext4 formats an image of 64 GiB" mkfs.ext4 -q -J size=16 "$image"
mount -o loop "$image" "$disk" || exit 1
random_bytes 5000000 | tee "$work/kept" >"$disk/kept"
random_bytes 30000000 >"$disk/removed"
sync -f "$disk" && rm "$disk/removed" && sync -f "$disk"
before=$(stat -c %b "$image")
passes "fstrim succeeds" fstrim "$disk"
umount "$disk"
passes "fstrim frees the blocks of a removed file" test "$(stat -c %b "$image")" -lt $((before - 40000))
passes "e2fsck finds no error" e2fsck -fn "$image"
passes "the remaining file is intact" cmp "$work/kept" <(debugfs -R 'cat kept' "$image" 2>/dev/null)
finish
