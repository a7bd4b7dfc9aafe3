#!/usr/bin/env bash
# Goal: on a full ext4 disk, thousands of files are removed in random order while another program takes each freed
# block.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
disk=$work/disk store=$work/disk/store
mkdir "$disk"
truncate -s 192M "$work/image"
if ! mkfs.ext4 -q -b 4096 "$work/image" 2>/dev/null || ! mount -o loop "$work/image" "$disk" 2>/dev/null; then
  skip "a full ext4 disk" "needs mkfs.ext4 and a loop device"
  finish
fi
files() { python3 "$(dirname "$0")/full_removals.py" "$1" "$mnt/files" "${@:2}" 2>&1; }

mount_store || exit 1
for kinds in small:6000 "open:500 linked:500 directory:500 emptied:500"; do
  # shellcheck disable=SC2086 # Each kind is an argument.
  is_empty "$(files create $kinds)" "$kinds: the files are created"
  unmount_store # The logs are now empty, so that they hold no space that removals could use.
  mount_store || exit 1
  is_empty "$(files remove "$disk/other")" "$kinds: all are removed while another program takes each freed block"
  is_empty "$(ls "$mnt/files")" "$kinds: the directory is empty"
  rm "$disk/other"
  within 60 grep -q ^HEALTHY "$mnt/.quorumfs/status"
done
is_empty "$(matching 'node . failed' "$work/log")" "no node has failed"
unmount_store
umount "$disk"
finish
