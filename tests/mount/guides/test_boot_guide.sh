#!/usr/bin/env bash
# Goal: a clone of the repository installs as "Mount at boot" in fs/doc/operations.md says, and the fstab line there
# mounts a store once the clone is gone.
. "$(dirname "$0")/../../lib/documents.sh"
. "$top/tests/lib/copy_checkout.sh"
copy_checkout "$top" ~/origin && rm -rf ~/origin/.git && git -C ~/origin init -q && git -C ~/origin add . &&
  git -C ~/origin -c user.name=test -c user.email=test@example.org commit -q -m test &&
  git clone -q "file://$HOME/origin" ~/clone && cd ~/clone || exit 1
play_section fs/doc/operations.md "Mount at boot"
cd && rm -rf origin clone || exit 1

sed -n 's,^    \(/.* fuse.quorumfs .*\),\1,p' "$top/fs/doc/operations.md" >/etc/fstab
passes "mount(8) mounts the documented fstab line" mount /mnt/kv
is "$(echo blue >/mnt/kv/colour && /usr/bin/quorumfs status --json /mnt/kv | jq -r .store)" /srv/kv "it uses that store"
passes "umount(8) unmounts it" umount /mnt/kv
is "$(mount /mnt/kv && cat /mnt/kv/colour)" blue "the line mounts the same store again"

# The undo guide rescues a copy that was made while the store was mounted.
copy=/backup/home/me/.local/share/quorumfs/default
sync /mnt/kv && mkdir -p "${copy%/*}" && cp -a /srv/kv "$copy" || exit 1
blocks fs/doc/undo.md "Rescue a copy of a mounted store"
bash "$work/blocks/01.sh" &>"$work/said"
is "$? $(cat ~/rescued/colour)" "1 blue" "the installed quorumfs-extract rescues the copy"
umount /mnt/kv
finish
