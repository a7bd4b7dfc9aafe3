#!/usr/bin/env bash
# Goal: `copy` and `restore` give the right tree, even if its files share all their times.
# The arguments are those of mirrors.py.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
search mirrors "$@"

# The name `a` stays in place, so the other links of its file must be linked to that copy, and not to their twin.
[ $# -gt 0 ] || search mirrors --replay '[("begin",), ("link", "a", "d/f/a"), ("link", "a", "d/f/b"),
  ("link", "e/f/a", "e/f/b"), ("link", "b", "d/a"), ("link", "b", "d/b"), ("link", "e/a", "e/b"), ("copy",),
  ("swap", "d", "e"), ("copy",)]'
# The second copy gives d/f/a a link that is newer than its file, and than the file that later replaces it.
[ $# -gt 0 ] || search mirrors --replay '[("begin",), ("link", "e/b", "d/f/a"), ("copy",), ("write", "e/f/a"),
  ("rotate", "d/f", "e/f"), ("swap", "d", "e"), ("copy",), ("swap", "d/f", "e/f"), ("copy",)]'
finish
