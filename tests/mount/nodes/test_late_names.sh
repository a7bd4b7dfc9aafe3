#!/usr/bin/env bash
# Goal: a link, rename or removal times out. Once the store is healthy again, the file's descriptors and its other
# names give true results (S66), and the directory's times show the change (S107). The cases are in late_names.py.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=1000
export QUORUMFS
mount_store faults || exit 1
relay_points python3 "$top/tests/mount/nodes/late_names.py" "$mnt"
finish
