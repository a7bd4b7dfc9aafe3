#!/usr/bin/env bash
# Goal: while a change that has timed out may still take effect, no call sees or uses the state that it is about to
# replace (S66). The cases are in undecided.py.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=1000
export QUORUMFS
mount_store faults || exit 1
relay_points python3 "$top/tests/mount/nodes/undecided.py" "$mnt"
finish
