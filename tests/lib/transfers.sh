# shellcheck shell=bash disable=SC2154
# transfers.sh - moves amounts among 20 keys in the background, and watches their sum. Source it after tap.sh.

open_accounts() { # DIRECTORY
  local i steps=()
  for i in {0..19}; do steps+=(put "$i" 100); done
  "$QUORUMFS" txn -q "$1" "${steps[@]}" && sync "$1"/* "$1"
}

# sum_of DIRECTORY: prints the number of keys and their sum at one point in time, or nothing if they cannot be read.
sum_of() {
  local lines
  lines=$("$QUORUMFS" get --json --recursive "$1" 2>/dev/null) &&
    jq -rs '"\(length) \(map(.value | tonumber) | add)"' <<<"$lines"
}

# start_transfers DIRECTORY...: starts a teller in each directory. Until stop_transfers, the sum in the last one is
# appended to $work/sums again and again.
start_transfers() {
  : >"$work/transferred"
  setsid python3 "$top/tests/mount/concurrency/transfers.py" tellers "$QUORUMFS" "$@" >>"$work/transferred" &
  tellers=$!
  while [ -e "$work/transferred" ]; do sum_of "${@: -1}" >>"$work/sums"; done &
  auditor=$!
  printf '%s\n' $tellers $auditor >>"$work/pids"
}
has_transferred() { [ "$(wc -l <"$work/transferred")" -ge "$1" ] && [ "$(wc -l <"$work/sums")" -gt "$2" ]; }
# await_transfers COUNT: waits until that many more transfers have succeeded, and the sum has been read again.
await_transfers() {
  touch "$work/sums"
  within 120 has_transferred $(($(wc -l <"$work/transferred") + $1)) "$(wc -l <"$work/sums")"
}
stop_transfers() {
  rm "$work/transferred"
  kill -KILL -- -$tellers
  wait $tellers $auditor 2>/dev/null
}
