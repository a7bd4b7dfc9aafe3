#!/usr/bin/env bash
# Goal: a store of version 0.2.0 is refused, and its files can be migrated as fs/doc/operations.md describes. The test builds
# version 0.2.0 to mount the old store.
. "$(dirname "$0")/../../lib/documents.sh"
page=fs/doc/operations.md
title="Migrate an older store"
if [ "$(git -C "$top" rev-parse --is-shallow-repository 2>/dev/null)" != false ]; then
  skip "$title" "needs the full git history"
  finish
fi
unset QUORUMFS_BUILD_DIR # Otherwise the mount.sh of 0.2.0 would use the current build.
ln -s "$QUORUMFS" /usr/local/bin/quorumfs
git clone -q --no-hardlinks "$top" ~/quorumfs && cd ~/quorumfs || exit 1
blocks $page "$title"
play "$work/blocks/01.sh"
has "$(cat ../quorumfs-0.2/meson.build)" "version: '0.2.0'" "the documented commands check out version 0.2.0"
CFLAGS=-O0 ../quorumfs-0.2/mount.sh ~/kv # This runs without `passes`, because the build could exceed its time limit.
is "$?" 0 "version 0.2.0 mounts a store"
echo blue >~/kv/colour
chmod 600 ~/kv/colour && setfacl -m u:nobody:r ~/kv/colour
setfattr -n user.taste -v sweet ~/kv/colour
lists=$(getfacl -cp ~/kv/colour)
../quorumfs-0.2/mount.sh -u ~/kv
fails_with 2 "'$title' in operations.md" "this version refuses a 0.2.0 store and points to the guide" quorumfs mount ~/kv
play "$work/blocks/02.sh"
is "$(cat ~/kv/colour) $(getfattr --only-values -n user.taste --absolute-names ~/kv/colour)" "blue sweet" \
  "the migrated store has the files and their xattrs"
is "$(getfacl -cp ~/kv/colour)" "$lists" "the migrated store has the ACLs"
quorumfs umount ~/kv
finish
