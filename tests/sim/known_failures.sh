#!/usr/bin/env bash
# known_failures.sh SIM - runs the lines of known_failures.txt and reports them in TAP. A run that
# fails as described is an expected failure. A run that passes, or fails in another way, is a failure.
set -u

sim=${1:?Usage: tests/sim/known_failures.sh SIM}
points=0 status=0
while IFS='|' read -r arguments symptom defect; do
  mapfile -t arguments < <(xargs printf '%s\n' <<<"$arguments")
  read -r symptom <<<"$symptom"
  points=$((points + 1))
  variables=()
  while [[ ${arguments[0]} == [A-Z]*=* ]]; do variables+=("${arguments[0]}") arguments=("${arguments[@]:1}"); done
  if ! output=$(env "${variables[@]}" "$sim" "${arguments[@]}" 2>&1) && [[ $output == *"$symptom"* ]]; then
    echo "not ok $points - ${variables[*]} tests/sim/run.sh ${arguments[*]} # TODO$defect"
  else
    echo "not ok $points - ${variables[*]} tests/sim/run.sh ${arguments[*]} no longer fails with '$symptom'"
    tail -5 <<<"$output" | sed 's/^/# /'
    status=1
  fi
done < <(grep -v '^#' "$(dirname "$0")/known_failures.txt")
((points > 0)) || echo "ok $((++points)) - there are no known failures"
echo "1..$points"
exit "$status"
