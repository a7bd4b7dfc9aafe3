#!/usr/bin/env bash
# Goal: a disk that fails for a while, and returns with its data, costs the store no synced file.
# The arguments go to passing_errors.py; see --help.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
use_failed_calls
search passing_errors "$@"
finish
