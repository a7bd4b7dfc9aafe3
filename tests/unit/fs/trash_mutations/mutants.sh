#!/usr/bin/env bash
# mutants.sh PROGRAM - checks that test_trash.c passes with no mutation enabled, and that each mutation of this folder
# makes it report a wrong choice. A crash does not count. The output is TAP.
set -u

program=$1 points=0 status=0

# point STATUS NAME
point() {
  points=$((points + 1))
  [ "$1" -eq 0 ] || { printf 'not ' && status=1; }
  echo "ok $points - $2"
}

MUTATION='' "$program" >/dev/null
point $? "all cases pass without a mutation"
while read -r name; do
  failure=$(MUTATION=$name "$program" --keep-going 2>&1 | grep -m1 '^not ok .* but the choice is')
  point $? "a case catches $name"
  echo "# $failure"
done < <(grep -ohP '^\w+(?=: )' "$(dirname -- "$0")"/*.txt)
echo "1..$points"
exit "$status"
