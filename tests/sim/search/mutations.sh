#!/usr/bin/env bash
# mutations.sh SIM - checks that the search of short histories (search.h) passes, and that it detects the mutations below
# without a scenario or a seed. That guards the hashes by which it skips states. The output is TAP.
#
# These searches use few kinds of steps, so that they get deeper than the complete ones in tests/sim/meson.build.
set -u

sim=$1
searches=(
  '--nodes 3 --replicas 2 --search 3 --only put,rename,down,silent,misses'
  '--nodes 3 --replicas 3 --search 4 --only tie,down,corrupt'
  '--nodes 3 --replicas 2 --search 5 --coarse --only put,down,start,corrupt,misses'
  '--nodes 3 --replicas 2 --search 4 --coarse --only rename,start,corrupt,evict'
  '--nodes 3 --replicas 3 --search 5 --coarse --only put,down,start,evict'
  '--nodes 3 --replicas 3 --search 5 --coarse --only put,down,start,replace,pairs'
)
mutations=(
  silent_node_blocks_returned_nodes repair_forgets_missing_stand_in last_copy_splits_transaction
  placeholder_yields_to_equal_timestamp catchup_spreads_repairable_placeholder
  write_lost_with_only_member provisional_member_trusted evicted_node_outvotes_missing_node
)

# run SEARCH [OPTION]...
run() {
  # shellcheck disable=SC2086 # A search is a list of options.
  output=$("$sim" $1 --until-failure "${@:2}" 2>&1)
}

is_caught() {
  local search
  for search in "${searches[@]}"; do
    run "$search" --break "$1" || return 0
  done
  return 1
}

# check NAME COMMAND...
check() {
  points=$((points + 1))
  if "${@:2}"; then echo "ok $points - $1"; else echo "not ok $points - $1" && status=1; fi
  grep '^#' <<<"$output"
}

points=0 status=0 output=''
echo "1..$((${#searches[@]} + ${#mutations[@]}))"
for search in "${searches[@]}"; do check "$search" run "$search"; done
for name in "${mutations[@]}"; do check "$name is caught" is_caught "$name"; done
exit "$status"
