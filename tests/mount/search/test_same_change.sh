#!/usr/bin/env bash
# Goal: `txn`, `import`, `session` and `apply` change a key exactly as `put` and `delete` do. The arguments are those of
# same_change.py.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
search same_change "$@"
finish
