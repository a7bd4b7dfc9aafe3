#!/usr/bin/env bash
# Goal: racing shell commands give only results that ext4 could give. See racing_scripts.py.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "racing scripts of two users" || finish
request_timeout_ms=120000 HANG_SECONDS=$WATCHDOG_SECONDS
chmod 755 "$work" && mkdir "$work/plain" && cp "$QUORUMFS" "$work/quorumfs" && mount_store allow_other || exit 1
search() { relay_points env QUORUMFS="$work/quorumfs" python3 "$top/tests/mount/search/racing_scripts.py" "$@"; }
search 30 "$work/plain" # This checks the model.
search "${ROUNDS:-100}" "$mnt"
finish
