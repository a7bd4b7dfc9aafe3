#!/usr/bin/env bash
# Goal: a handled signal never makes a program repeat a write. The checks are in signals.py.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000

mount_store faults || exit 1
relay_points python3 "$top/tests/mount/files/signals.py" "$mnt"
finish
