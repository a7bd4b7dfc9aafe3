#!/usr/bin/env bash
# Goal: after any short history, `undelete`, `restore` and `get --at` give the right version, or change nothing.
# The arguments go to undo_search.py; see --help.
. "$(dirname "$0")/../../lib/tap.sh"
export work QUORUMFS
HANG_SECONDS=$WATCHDOG_SECONDS
relay_points python3 "$top/tests/mount/search/undo_search.py" "$@"
finish
