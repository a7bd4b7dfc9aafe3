#!/usr/bin/env bash
# Goal: no single failed file call of the daemon costs the store a synced file.
# The arguments go to one_failed_call.py; see --help.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
use_failed_calls
search one_failed_call "$@"
finish
