#!/usr/bin/env bash
# Goal: a new store keeps the result of any short sequence of operations across an unmount, a kill and a power failure.
# The arguments are those of short_sequences.py.
. "$(dirname "$0")/../../lib/tap.sh"
cp "${QUORUMFS%/*}/tests/lib/powerloss.so" "$work" || exit 1 # LD_PRELOAD cannot hold a path with spaces.
export work QUORUMFS
HANG_SECONDS=$WATCHDOG_SECONDS
relay_points python3 "$top/tests/mount/search/short_sequences.py" ${SEQUENCES:+--random "$SEQUENCES"} "$@"
finish
