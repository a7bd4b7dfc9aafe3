#!/usr/bin/env bash
# Goal: in a terminal, an undo command numbers its offers and runs the chosen one, and nothing else changes a file. The
# cases are in undo_choice.py.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
mount_store || exit 1
export QUORUMFS
relay_points python3 "$top/tests/mount/history/undo_choice.py" "$mnt"
unmount_store
finish
