#!/usr/bin/env bash
# Goal: racing shell commands give only results that ext4 could give. See racing_scripts.py.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
needs_root "racing scripts of two users" || finish
request_timeout_ms=120000
chmod 755 "$work" && mkdir "$work/plain" && cp "$QUORUMFS" "$work/quorumfs" && mount_store allow_other || exit 1
QUORUMFS=$work/quorumfs
search racing_scripts 30 "$work/plain" # This checks the model.
search racing_scripts "${ROUNDS:-$(sized 25 100)}" "$mnt"
finish
