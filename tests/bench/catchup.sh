#!/usr/bin/env bash
# catchup.sh - measures the catch-up of a node that has missed 10,000 keys, in stores of a thousand and of a million
# keys. It takes several minutes and 2 GB of disk space below $TMPDIR. The results are in the lines that begin with '#'.
set -eu
top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/../.." && pwd)
export CATCHUP_STORES=${CATCHUP_STORES:-1000 1000000} CATCHUP_KEYS=${CATCHUP_KEYS:-10000} WATCHDOG_SECONDS=7200
exec bash "$top/tests/mount/nodes/test_catchup.sh"
