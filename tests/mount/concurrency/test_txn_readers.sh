#!/usr/bin/env bash
# Goal: once open(2) has shown one change of a transaction, it shows all of them, and a transaction does not deadlock
# with the system calls that change its keys.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
mount_store || exit 1
mkdir "$mnt/read" "$mnt/changed"
play() { python3 "$top/tests/mount/concurrency/transfers.py" "$1" "$QUORUMFS" "$(scaled "${ROUNDS:-200}")" "${@:2}"; }
export top SEED ROUNDS
passes "racing readers see no old value after a new one" play readers "$mnt/read"{,,}
passes "transactions end among renames, overwrites and removals" play rivals "$mnt/changed"{,,}
finish
