#!/usr/bin/env bash
# Goal: every command that --help lists follows the CONVENTIONS of the man page.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=120000
mount_store faults || exit 1
relay_points python3 "$top/tests/mount/commands/conventions.py" "$QUORUMFS" "$mnt" "$work" "$top/fs/doc/quorumfs.1"
finish
