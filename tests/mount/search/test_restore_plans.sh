#!/usr/bin/env bash
# Goal: `restore` makes the same plan from the changed names as from a walk of the whole tree.
# The arguments are those of restore_plans.py.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
search restore_plans "$@"
finish
