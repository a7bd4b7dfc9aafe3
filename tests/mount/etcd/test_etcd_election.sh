#!/usr/bin/env bash
# Goal: three hosts elect a leader by the recipe in fs/doc/scripting.md while the leaders are paused and killed. No fencing token
# has two leaders, and each term begins after the previous one has expired. TERMS=20 takes about two minutes.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/recipe.sh"
declare -A candidate

start_candidate() { # HOST
  sh -c "$(recipe "Leader election"); act() { echo \$1 $1 \$\$; }; lead '$work/$1/leader' act" >>"$work/acts" 2>>"$work/errors" &
  candidate[$1]=$!
  echo $! >>"$work/pids"
}
kill_candidate() { kill -KILL "${candidate[$1]}" && wait "${candidate[$1]}" 2>/dev/null; }
# Sets `token` and `leader` to the newest term, and succeeds if another host than HOST leads in it.
has_successor() { read -r token leader _ < <(sort -n "$work/acts" | tail -1) && [ "$leader" != "$1" ]; }

start_etcd && mount_host observer || exit 1
for host in a b c; do
  mount_host $host || exit 1
  start_candidate $host
done
within 120 has_successor none
is "$?" 0 "a leader is elected"
for ((term = 0; term < ${TERMS:-3}; term++)); do
  victim=$leader
  case $((term % 3)) in
  0) fault="its script is paused" && kill -STOP "${candidate[$victim]}" ;;
  1) fault="its daemon is paused" && daemon=${host_pid[$victim]} pause_daemon ;;
  2) fault="its host is killed" && kill_host "$victim" ;;
  esac
  within 120 has_successor "$victim"
  is "$?" 0 "a leader is replaced when $fault"
  if ((term % 3 == 2)); then
    kill_candidate "$victim"
    mount_host "$victim" || exit 1
    start_candidate "$victim"
  else
    kill -CONT "${candidate[$victim]}" "${host_pid[$victim]}"
  fi
done
for host in a b c; do kill_candidate $host; done

has_successor none
events=$work/observer/.quorumfs/events
within 60 grep -q " $token put leader$" "$events"
is "$(sort -u "$work/acts" | cut -d' ' -f1 | uniq -d)" "" "no fencing token has two leaders"
awk '$3 == "put" && previous != "put" { print $2 } { previous = $3 }' "$events" >"$work/creations"
is "$(cut -d' ' -f1 "$work/acts" | grep -vxFf "$work/creations")" "" "each token is that of a put which created the key"
passes "the tokens increase from term to term" sort -cnu "$work/creations"
diag "$(wc -l <"$work/creations") terms in $SECONDS seconds"
finish
