#!/usr/bin/env bash
# Goal: no read is empty, cut or mixed while four writers overwrite the file within their holds.
#
# READS is the number of reads. A short OVERWRITE_WAIT measures how often this machine's processes outlast a hold.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
overwrite_wait=${OVERWRITE_WAIT:-60s}
mount_store || exit 1
relay_points python3 "$top/tests/mount/concurrency/racing_reads.py" "$mnt/f" "$(scaled "${READS:-2000}")"
finish
