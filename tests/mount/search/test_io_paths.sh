#!/usr/bin/env bash
# Goal: every way to read and write gives the same bytes as in a plain directory, or an error that a guide states.
# The arguments go to io_paths.py; see --help.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
use_powerloss
use_io_uring
search io_paths "$@"
finish
