#!/usr/bin/env bash
# Goal: a store never releases space that its next start needs. An ordinary user's store on a full ext4 disk serves
# every file and allows removals after each clean unmount and each crash, while root takes every freed block.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
disk=$work/disk store=$work/disk/store
mkdir "$disk" "$work/dev" "$work/original"
truncate -s 192M "$work/image"
if [ -z "${IN_NAMESPACE-}" ] || ! mkfs.ext4 -q -b 4096 -m 5 "$work/image" 2>/dev/null ||
  ! mount -o loop "$work/image" "$disk" 2>/dev/null; then
  skip "a full ext4 disk" "needs root, mkfs.ext4 and a loop device"
  finish
fi

# As in as_user.sh, the user gets a FUSE device in the test's mount namespace only.
mount -t tmpfs none "$work/dev" && mknod -m 666 "$work/dev/fuse" c 10 229 && mount --bind "$work/dev/fuse" /dev/fuse
chmod 755 "$work" && chown nobody "$disk" "$mnt"
as_user=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)
cp "$QUORUMFS" "$work/quorumfs"
QUORUMFS=daemon_of_user
daemon_of_user() { exec "${as_user[@]}" env HOME="$work" "$work/quorumfs" "$@"; }
# This replaces the function of tap.sh, because root cannot read the user's mount.
serves() { grep -q '^mounted' "$work/out"; }

# Root also fills the 5 % that ext4 reserves for it, so the user cannot get a block back even between two calls.
fill_disk() { dd if=/dev/zero of="$disk/other" bs=4k oflag=append conv=notrunc status=none 2>/dev/null; }

random_bytes 600000 | split -b 2000 -d -a 4 - "$work/original/small"
random_bytes 2000000 | split -b 200000 -d -a 1 - "$work/original/large"
for end in unmount_store kill_daemon; do
  rm -rf "$store" "$disk/other" "$work/expected"
  cp -r "$work/original" "$work/expected"
  mount_store || exit 1
  "${as_user[@]}" cp -r "$work/expected" "$mnt/files"
  for round in {0..9}; do
    $end
    fill_disk
    mount_store || exit 1
    fill_disk
    passes "$end $round: every file is served" "${as_user[@]}" diff -r "$work/expected" "$mnt/files"
    names=("small00$round"{0..9} "large$round")
    passes "$end $round: files can be removed" "${as_user[@]}" rm "${names[@]/#/$mnt/files/}"
    rm "${names[@]/#/$work/expected/}"
    fill_disk
  done
  unmount_store
done
is_empty "$(matching 'node . failed' "$work/log")" "no node has failed"
umount "$disk"
finish
