#!/usr/bin/env bash
# Goal: the FUSE front end behaves correctly over an engine in memory that is slow or has no quorum
# on command. The checks are in fs_memory.py.
. "$(dirname "$0")/../../lib/tap.sh"
export QUORUMFS
relay_points python3 "$top/tests/mount/files/fs_memory.py" "${QUORUMFS%/*}/tests/mount/fs_memory" "$mnt"
finish
