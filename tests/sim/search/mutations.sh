#!/usr/bin/env bash
# mutations.sh SIM - checks that some searches of short histories (search.h) pass, and that they detect the mutations
# below without being given a history. That guards the hashes by which they skip states. The output is TAP.
#
# These searches use few kinds of steps, so that they get deeper than the complete ones in tests/sim/meson.build.
set -u

sim=$1 points=0 status=0

# check NAME STATUS OPTION...: runs a search, which must exit with STATUS.
check() {
  local output result=ok
  output=$("$sim" --until-failure "${@:3}" 2>&1)
  [ "$?" -eq "$2" ] || result='not ok' status=1
  points=$((points + 1))
  echo "$result $points - $1"
  grep '^#' <<<"$output"
}

# search NODES REPLICAS OPTIONS MUTATION...
search() {
  local -a options
  local name
  read -ra options <<<"--nodes $1 --replicas $2 $3"
  check "${options[*]} passes" 0 "${options[@]}"
  for name in "${@:4}"; do check "it catches $name" 1 "${options[@]}" --break "$name"; done
}

search 3 2 '--search 3 --only put,rename,down,silent,misses' silent_node_blocks_returned_nodes
search 3 3 '--search 4 --only tie,down,corrupt' placeholder_yields_to_equal_timestamp
search 3 2 '--search 5 --coarse --only put,down,start,corrupt,misses' repair_forgets_missing_stand_in
search 3 2 '--search 4 --coarse --only rename,start,corrupt,evict' last_copy_splits_transaction
search 3 3 '--search 5 --coarse --only put,down,start,evict' write_lost_with_only_member provisional_member_trusted
search 3 3 '--search 6 --histories 10000 --only put,down,start,replace,pairs' evicted_node_outvotes_missing_node
echo "1..$points"
exit "$status"
