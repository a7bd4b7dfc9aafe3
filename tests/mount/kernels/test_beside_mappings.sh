#!/usr/bin/env bash
# Goal: the write-back of a shared mapping undoes no write and no punched hole, and a direct reader sees the mapping's
# changes. The checks are in beside_mappings.py.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
! is_over_etcd || needs_linux 6.6 "shared mappings over etcd" || finish
mount_store || exit 1
relay_points python3 "$top/tests/mount/kernels/beside_mappings.py" "$mnt" "$(scaled 2000)"
finish
