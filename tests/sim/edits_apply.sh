#!/usr/bin/env bash
# edits_apply.sh [--tables=FOLDER] SOURCE... - checks that the edits of the mutations (mutate.py) still match the
# sources, without the cost of building the mutated program. The output is TAP.
set -u

here=$(dirname -- "$0")
work=$(mktemp -d) || exit 2
trap 'rm -rf "$work"' EXIT
name="the edits of all mutations apply"
echo 1..1
if python3 "$here/mutate.py" "$here/../.." "$work" "$@" >"$work/log" 2>&1; then
  echo "ok 1 - $name"
else
  echo "not ok 1 - $name"
  sed 's/^/# /' "$work/log"
  exit 1
fi
