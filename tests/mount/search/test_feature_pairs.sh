#!/usr/bin/env bash
# Goal: every command gives the right result together with every feature, or refuses for a documented reason.
# The arguments go to feature_pairs.py; see --help.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
needs_root "a second user and inner mounts" || finish
chmod 755 "$work"
search feature_pairs "$@"
finish
