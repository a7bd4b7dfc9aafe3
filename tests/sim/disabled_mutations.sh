#!/usr/bin/env bash
# disabled_mutations.sh SIM SIM_MUTATED - checks that the edits in mutations/ change nothing without --break: both
# programs must print the same traces. The output is TAP.
set -u -o pipefail

points=0 status=0
for mode in --storage=memory --storage=sqlite --history --unlimited --shared-disk; do
  for seed in 1 2 3; do
    result=ok points=$((points + 1))
    original=$("$1" "$mode" --seed $seed --trace | cksum) && mutated=$("$2" "$mode" --seed $seed --trace | cksum) &&
      [ "$original" = "$mutated" ] || result='not ok' status=1
    echo "$result $points - the traces of $mode --seed $seed are equal"
  done
done
echo "1..$points"
exit "$status"
