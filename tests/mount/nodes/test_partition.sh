#!/usr/bin/env bash
# Goal: under any network partition, keys with a quorum on the coordinator's side work, and requests for other keys fail
# quickly with a clear error. No stale value is read, and all replicas agree after the partition heals.
#
# TIMED=1 also checks how long the failures take, which depends on the speed of the machine.
. "$(dirname "$0")/../../lib/tap.sh"
# A node that is silent for half of this timeout is removed from the in-sync set.
request_timeout_ms=3000
# Without access times and automatic snapshots the store writes nothing by itself, so it is idle when a partition
# begins.
mount_store faults,noatime,history=0 || exit 1
export keys=40
limit_ms=$((2 * request_timeout_ms + 10000)) # Only a request without a deadline would take longer than this.

part() { "$QUORUMFS" partition -q "$mnt" "$1"; }
partition() { cat "$mnt/.quorumfs/partition"; }
has_no_quorum() { grep -q '^quorum *NO' "$mnt/.quorumfs/status"; }
took_less() { ! is_timed || passes "$3" test "$1" -lt "$2"; } # MS LIMIT_MS NAME
round=0
expected=()

# Tries to write every key. Records the acknowledged writes ("+ key text") and the errors of the others in $work/tried.
try_all() { # TEXT
  local i before elapsed all=()
  slowest=0 acknowledged=0
  for ((i = 0; i < keys; i++)); do
    before=${EPOCHREALTIME/[.,]/}
    if { echo "$1 $i" >"$mnt/key$i"; } 2>>"$work/errors"; then
      acknowledged=$((acknowledged + 1))
      expected[i]="$1 $i"
      : >"$work/perhaps$i"
    else
      echo "$1 $i" >>"$work/perhaps$i"
    fi
    elapsed=$(((${EPOCHREALTIME/[.,]/} - before) / 1000))
    all+=("$elapsed")
    [ "$elapsed" -le "$slowest" ] || slowest=$elapsed
  done
  # Use the 90th percentile, because a stall of the machine affects only a few requests.
  most=$(printf '%s\n' "${all[@]}" | sort -n | sed -n "$((keys * 9 / 10))p")
}
# Each read must return the last acknowledged value, or the value of a later write that failed with an unknown outcome.
check_reads() {
  local i value before elapsed
  wrong=0 answered=0 slowest=0
  for ((i = 0; i < keys; i++)); do
    before=${EPOCHREALTIME/[.,]/}
    if value=$(cat "$mnt/key$i" 2>>"$work/errors"); then
      answered=$((answered + 1))
      [ "$value" = "${expected[i]}" ] || grep -qxF -- "$value" "$work/perhaps$i" 2>/dev/null || {
        wrong=$((wrong + 1))
        diag "key$i: '$value', not '${expected[i]}'"
      }
    fi
    elapsed=$(((${EPOCHREALTIME/[.,]/} - before) / 1000))
    [ "$elapsed" -le "$slowest" ] || slowest=$elapsed
  done
}
all_up() { local i; for i in 1 2 3 4 5; do is_up "$i" || return 1; done; }
heal() { # NAME
  part heal
  # Wait for durability first, because a silent node can still be removed from the in-sync set just after the partition
  # heals.
  passes "$1: all writes become durable after healing" within 60 is_durable
  if within 60 all_up; then ok "$1: all nodes return after healing"; else
    not_ok "$1: all nodes return after healing" "$(cat "$mnt/.quorumfs/status")"
  fi
  passes "$1: all writes are durable after the nodes return" within 60 is_durable
  check_reads
  is "$answered $wrong" "$keys 0" "$1: every key has the right value after healing"
  agreement 3 "$1: all replicas agree after healing"
}

passes "all keys are written before any partition" write_all first
for ((i = 0; i < keys; i++)); do expected[i]="first $i"; done
sync "$mnt" # This stores the directory's times, which would otherwise be written a second later.
within 60 is_durable
remember_owners
is "$(partition)" "1 2 3 4 5" "all nodes are in one group after the mount"

# Checks that all requests succeed while the coordinator can reach a majority of the nodes.
majority_holds() { # GROUPS
  round=$((round + 1))
  passes "$1: the partition is applied" part "$1"
  : >"$work/errors"
  try_all "round$round"
  is "$acknowledged" "$keys" "$1: every key is writable (slowest: $slowest ms)"
  [ "$acknowledged" = "$keys" ] || diag "$(sort "$work/errors" | uniq -c | head)"
  check_reads
  is "$answered $wrong" "$keys 0" "$1: every key is readable (slowest: $slowest ms)"
  heal "$1"
}
majority_holds '1 2 3 | 4 5'
majority_holds '1 3 4 5 | 2'
majority_holds '2 4 5 | 1 3'
majority_holds '1 2 3 | 4 | 5'
majority_holds '1>4'
majority_holds '4>1'
majority_holds '1>4 5>1'
majority_holds '1 2 4 5 | 3 1>5'

# Checks that writes fail with a clear error and no stale value is read while the coordinator can reach only a minority.
# If two nodes are reachable, keys with replicas on both keep their quorum until the other nodes are found to be silent.
minority_fails() { # GROUPS [KEYS]: KEYS is the number of writes that may succeed at first.
  round=$((round + 1))
  passes "$1: the partition is applied" part "$1"
  : >"$work/errors"
  try_all "round$round"
  passes "$1: at most ${2:-0} writes succeed before the quorum loss is detected ($acknowledged)" \
    test "$acknowledged" -le "${2:-0}"
  took_less "$slowest" "$limit_ms" "$1: each write ends by its deadline (slowest: $slowest ms)"
  is "$(grep -vcE 'Host is down|Connection timed out' "$work/errors")" 0 \
    "$1: each failed write reports 'Host is down' or 'Connection timed out'"
  passes "$1: the status says that there is no quorum" within 60 has_no_quorum
  : >"$work/errors"
  try_all "round$round again"
  is "$acknowledged" 0 "$1: no write succeeds after the quorum loss is detected"
  is "$(grep -c 'Host is down' "$work/errors")" "$keys" "$1: without a quorum, writes are refused instead of timing out"
  took_less "$most" 1000 "$1: without a quorum, 90% of writes fail within a second ($most ms, slowest: $slowest ms)"
  check_reads
  is "$wrong" 0 "$1: no read returns a stale value ($answered of $keys answered, slowest: $slowest ms)"
  took_less "$slowest" "$limit_ms" "$1: each read ends by its deadline"
  passes "$1: there is still no quorum" has_no_quorum
  heal "$1"
}
minority_fails '1 2 | 3 4 5'
minority_fails '3 | 1 2 4 5'
minority_fails '1>2 1>3 1>4'
minority_fails '2>1 3>1 4>1 5>1'

# No request reveals this partition to the coordinator before the jobs begin.
part '1 2 | 3 4 5'
for job in gc scrub; do
  fails_with 1 "waiting for a quorum" "$job ends in a minority partition" timeout 60 "$QUORUMFS" $job "$mnt"
done
heal "gc and scrub"

# Creates a random combination of groups, one-way cuts, and slow or lossy links. The coordinator is located with the
# lowest node of the first group. A node counts towards the quorum if the coordinator can reach it in both directions.
random_partition() {
  local node coordinator='' cuts='' good=0 first='' second='' third='' slow=0
  for node in 1 2 3 4 5; do
    case $((RANDOM % 6)) in
    0) second+=" $node" ;;
    1) third+=" $node" ;;
    *)
      first+=" $node"
      if [ -z "$coordinator" ]; then coordinator=$node good=1; continue; fi
      case $((RANDOM % 5)) in
      0) cuts+=" $coordinator>$node" ;;
      1) cuts+=" $node>$coordinator" ;;
      *)
        good=$((good + 1))
        # A node with a short delay or slight message loss still counts towards the quorum.
        if [ $((RANDOM % 3)) -eq 0 ]; then
          slow=1
          if [ $((RANDOM % 2)) -eq 0 ]; then
            echo 100ms >"$mnt/.quorumfs/nodes/$node/delay"
          else
            echo 0.1 >"$mnt/.quorumfs/nodes/$node/drop"
          fi
        fi
        ;;
      esac
      ;;
    esac
  done
  groups=$first
  [ -z "$second" ] || groups+=" |$second"
  [ -z "$third" ] || groups+=" |$third"
  groups=${groups# }
  groups=${groups#| }
  [ -n "$coordinator" ] || { groups='1 2 3 4 5' good=5; }
  groups+=$cuts
  diag "random partition: '$groups', $good reachable, slow or lossy: $slow"
  if [ "$good" -ge 3 ]; then majority_holds "$groups"; else minority_fails "$groups" "$((good == 2 ? keys - 1 : 0))"; fi
  for node in 1 2 3 4 5; do
    echo 0 >"$mnt/.quorumfs/nodes/$node/delay"
    echo 0 >"$mnt/.quorumfs/nodes/$node/drop"
  done
}
keys=12
for ((lot = 0; lot < ${PARTITIONS:-1}; lot++)); do random_partition; done

# Change the partition, and thus the view, repeatedly while writers are running.
unmount_store
mount_store faults,timeout=2000ms,history=1d || exit 1
stop=$work/stop
writer() {
  local n=0
  while [ ! -e "$stop" ]; do
    n=$((n + 1))
    (echo "writer $1 value $n" >"$mnt/w$1") 2>/dev/null && echo "$n" >"$work/acked$1"
    sleep 0.01 # This pause limits the CPU time of the test.
  done
}
for w in 1 2 3; do
  echo 0 >"$work/acked$w"
  echo "writer $w value 0" >"$mnt/w$w"
  writer "$w" &
  writers[w]=$!
done
for groups in '1 2 3 | 4 5' '1 4 5 | 2 3' '1 2 | 3 4 5' '1>2' heal '3>1 1>4' '1 3 5 | 2 4' heal; do
  part "$groups"
  sleep 0.7 # The duration of the fault. No check depends on what happens during it.
done
touch "$stop"
wait "${writers[@]}"
within 60 all_up
within 60 is_durable
bad=0
for w in 1 2 3; do
  read -r _ _ _ n <"$mnt/w$w"
  [ "$n" -ge "$(cat "$work/acked$w")" ] || bad=$((bad + 1))
  diag "writer $w: the last acknowledged value is $(cat "$work/acked$w"), $n is stored"
done
is "$bad" 0 "no acknowledged write is lost while the partition changes repeatedly"
agreement 3 "all replicas agree after the changing partitions"
unmount_store
request_timeout_ms=30000
mount_store faults || exit 1

# Invalid descriptions of a partition are rejected.
part '1 2 3 | 4 5'
for text in '1 2 3 | 4' '1 2 3 | 4 5 5' '1 2 3 | 4 6' '| 1 2 3 4 5' '1 2 3 4 5 |' '1>1' '1>' '1 > 9' 'healing' \
  '1 2 3 4 5; 1>2' '1>2 | 3'; do
  fails_with 2 "partition: " "the partition command rejects '$text'" "$QUORUMFS" partition "$mnt" "$text"
  fails_with 1 "Invalid argument" "the partition file rejects '$text'" \
    bash -c "echo '$text' >'$mnt/.quorumfs/partition'"
done
has "$(cat "$mnt/.quorumfs/last-error")" "nothing was changed" "last-error explains why a partition was rejected"
is "$(partition)" "1 2 3 | 4 5" "a rejected partition leaves the current one in place"
passes "the content of the partition file can be written back to it" \
  bash -c "printf '1 2 3 | 4 5\n1>2 3>1\n' >'$mnt/.quorumfs/partition' &&
    cat '$mnt/.quorumfs/partition' >'$work/text' && cat '$work/text' >'$mnt/.quorumfs/partition' &&
    cat '$mnt/.quorumfs/partition' | cmp - '$work/text'"
is "$("$QUORUMFS" partition --json "$mnt")" '{"command":"partition","partition":"1 2 3 4 5\n1>2 3>1"}' \
  "'partition --json' prints the partition as JSON"
heal "after the rejected partitions"

# Test the command-line interface for nodes and faults.
is "$("$QUORUMFS" nodes "$mnt" | wc -l)" 6 "'nodes' prints a table"
passes "'nodes --json' lists five nodes" \
  bash -c "'$QUORUMFS' nodes --json '$mnt' |
    python3 -c 'import json,sys; assert [n[\"number\"] for n in json.load(sys.stdin)[\"nodes\"]] == [1,2,3,4,5]'"
passes "'nodes' takes a node down" "$QUORUMFS" nodes "$mnt" 2 down
is "$(state 2)" down "the node is down after 'nodes 2 down'"
passes "'nodes' brings a node up" "$QUORUMFS" nodes "$mnt" 2 up
fails_with 2 "unknown action 'sideways'" "'nodes' rejects an unknown state" "$QUORUMFS" nodes "$mnt" 2 sideways
fails_with 2 "no node 6" "'nodes' rejects a nonexistent node" "$QUORUMFS" nodes "$mnt" 6 down
fails_with 2 "expected a node number and a state" "'nodes' requires a state after the node number" \
  "$QUORUMFS" nodes "$mnt" 2
passes "'nodes --help' succeeds" "$QUORUMFS" nodes --help
passes "'partition --help' succeeds" "$QUORUMFS" partition --help
unmount_store
mount_store || exit 1
fails_with 1 "with '-o faults'" "the partition command requires -o faults" "$QUORUMFS" partition "$mnt" '1 2 3 | 4 5'
fails_with 1 "Operation not permitted" "writing the partition file requires -o faults" \
  bash -c "echo '1 2 3 | 4 5' >'$mnt/.quorumfs/partition'"
is "$(partition)" "1 2 3 4 5" "the partition file is readable without -o faults"
finish
