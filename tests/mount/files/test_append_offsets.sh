#!/usr/bin/env bash
# Goal: a write with RWF_NOAPPEND is never appended, and the check for it fails no ordinary append (S22). The checks are
# in append_offsets.py.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
mount_store overwrite_wait=5ms || exit 1
relay_points python3 "$top/tests/mount/files/append_offsets.py" "$mnt" "$(scaled "${ROUNDS:-2000}")"
finish
