#!/usr/bin/env bash
# Goal: no short sequence of puts and deletes with explicit timestamps revives a deleted key or drops a put silently,
# even if a name is used both as a key and as a directory. The search is in timestamp_search.py.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
relay_points python3 "$top/tests/mount/files/timestamp_search.py" "$mnt" 4
finish
