#!/usr/bin/env bash
# Goal: a store of version 0.2.0 is refused, and that version can still read it afterwards. The test builds version
# 0.2.0.
. "$(dirname "$0")/../../lib/documents.sh"
if [ "$(git -C "$top" rev-parse --is-shallow-repository 2>/dev/null)" != false ]; then
  skip "a store of version 0.2.0" "needs the full git history"
  finish
fi
unset QUORUMFS_BUILD_DIR # Otherwise the mount.sh of 0.2.0 would use the current build.
git clone -q --no-hardlinks "$top" ~/quorumfs && cd ~/quorumfs || exit 1
git checkout -q "$(git log --format=%H -S"version: '0.3.0'" -- meson.build | tail -1)^"
has "$(cat meson.build)" "version: '0.2.0'" "version 0.2.0 is checked out"
CFLAGS=-O0 ./mount.sh ~/kv # This runs without `passes`, because the build could exceed its time limit.
is "$?" 0 "version 0.2.0 mounts a store"
echo blue >~/kv/colour
./mount.sh -u ~/kv
fails_with 2 "mount it with that version" "this version refuses a 0.2.0 store and says what to do" \
  "$QUORUMFS" mount ~/kv
./mount.sh ~/kv
is "$(cat ~/kv/colour)" blue "version 0.2.0 still reads the store"
./mount.sh -u ~/kv
finish
