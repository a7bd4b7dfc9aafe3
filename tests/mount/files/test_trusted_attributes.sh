#!/usr/bin/env bash
# Goal: programs that skip work because of a size or a block count get all the data: that of a shared mapping, and that
# of a control file.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
relay_points python3 "$top/tests/mount/files/trusted_attributes.py" "$mnt"
finish
