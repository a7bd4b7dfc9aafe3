#!/usr/bin/env bash
# command_line.sh SIM - tests the selection of scenarios and the trace output of the simulator, and reports in TAP.
set -u

sim=${1:?Usage: tests/sim/command_line.sh SIM}
points=0 status=0

# check NAME ACTUAL EXPECTED: reports one test point.
check() {
  points=$((points + 1))
  if [ "$2" = "$3" ]; then
    echo "ok $points - $1"
  else
    echo "not ok $points - $1"
    printf '%s\n' "got: $2" "expected: $3" | sed 's/^/# /'
    status=1
  fi
}

output=$("$sim" --scenario /nonexistent 2>&1 >/dev/null)
check "an unknown scenario is an error" "$?: ${output%%;*}" "2: sim: no scenario matches '/nonexistent'"

output=$("$sim" --break ack_below_quorum --seeds 1 2>&1)
check "the store's own source has no mutations" \
  "$?: ${output%%;*}" "2: sim: this program has no mutation 'ack_below_quorum'"

# Newer versions of GLib print the list as TAP comments.
list() { "$sim" "$@" --list | sed -nE 's|^(# )?/|/|p' | sort; }
scenarios=$(list --scenarios)
check "a path selects exactly the scenarios below it" \
  "$(list --scenario /listing)" "$(grep '^/listing/' <<<"$scenarios")"
check "every scenario that a mutation names exists" \
  "$(sed -n 's|^[a-z].*\[\(/.*\)\]$|\1|p' "$(dirname "$0")"/mutations/*.txt | sort -u |
    comm -23 - <(echo "$scenarios"))" ""

check "the trace shows the durable flag of a message once" \
  "$("$sim" --seed 1 --trace | grep -oE ' epoch [0-9]+(, durable)+' | cut -d ' ' -f 4- | sort -u)" durable

echo "1..$points"
exit "$status"
