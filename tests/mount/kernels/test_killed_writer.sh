#!/usr/bin/env bash
# Goal: a writer that dies inside write(2) leaves no bytes in the page cache that the store lacks. Linux 7.3 withdraws
# the request of such a writer, but keeps the pages that it has changed.
. "$(dirname "$0")/../../lib/tap.sh"
needs_linux 7.3 "killed writers" && needs_root "killed writers" || finish
request_timeout_ms=60000
mount_store || exit 1
echo value >"$mnt/file" && "$QUORUMFS" snapshot -q create first "$mnt" || exit 1
relay_points python3 "$top/tests/mount/kernels/killed_writer.py" "$mnt" "$daemon"
finish
