#!/usr/bin/env bash
# Goal: after kill -9 of the daemon, every acknowledged write is present and no value is partly written.
. "$(dirname "$0")/../../lib/tap.sh"
overwrite_wait=60s
request_timeout_ms=30000
rounds=${CRASH_ROUNDS:-$(sized 1 3)}
mount_store || exit 1

# Writes values of 1 to 40 repeated lines, and adds each value's number to a journal after its write has succeeded. Each
# value is written with one write(2), whereas the printf of some shells would make one call per line.
writer() { # NUMBER ROUND
  local n=0 value i
  while [ ! -e "$work/stop" ]; do
    n=$((n + 1))
    value=
    for ((i = 0; i < 1 + n % 40; i++)); do value+="writer $1 round $2 value $n"$'\n'; done
    cat <<<"${value%$'\n'}" 2>/dev/null >"$mnt/w$1-$((n % 7))" || return
    echo "$((n % 7)) $2 $n" >>"$work/journal$1"
  done
}

# Checks that the key has one complete value, which is at least as new as the last acknowledged one.
check_key() { # WRITER SLOT
  local expected file=$mnt/w$1-$2 lines distinct round n
  expected=$(awk -v slot="$2" '$1 == slot { last = $2 " " $3 } END { print last }' "$work/journal$1")
  if [ ! -e "$file" ]; then
    [ -z "$expected" ] || diag "key w$1-$2 is gone, it was acknowledged as $expected"
    [ -z "$expected" ]
    return
  fi
  read -r _ _ _ round _ n < <(head -1 "$file")
  lines=$(wc -l <"$file")
  distinct=$(sort -u "$file" | wc -l)
  if [ "$distinct" -ne 1 ] || [ "$lines" -ne $((1 + n % 40)) ] || [ -n "$(tail -c 1 "$file")" ]; then
    diag "key w$1-$2 is torn: $lines lines, $distinct distinct"
    return 1
  fi
  [ -z "$expected" ] && return
  # shellcheck disable=SC2086
  set -- $expected "$1" "$2"
  if [ "$round" -lt "$1" ] || { [ "$round" -eq "$1" ] && [ "$n" -lt "$2" ]; }; then
    diag "key w$3-$4 holds round $round value $n, but round $1 value $2 was acknowledged"
    return 1
  fi
}

# Succeeds when every writer has had COUNT writes acknowledged in this round.
all_have_written() { # COUNT
  [ "$(grep -lx "[0-9] $round $1" "$work"/journal? | wc -l)" -eq 4 ]
}

for ((round = 1; round <= rounds; round++)); do
  rm -f "$work/stop"
  writers=()
  for w in 1 2 3 4; do
    touch "$work/journal$w"
    writer "$w" "$round" &
    writers+=($!)
  done
  # Each writer creates all of its keys before the first kill, so a kill can interrupt only an overwrite.
  within 120 all_have_written $((25 * round)) || not_ok "round $round: the writers make progress"
  kill_daemon
  touch "$work/stop"
  wait "${writers[@]}"
  mount_store || { not_ok "round $round: the store mounts after the kill"; break; }
  bad=0
  for w in 1 2 3 4; do
    for ((slot = 0; slot < 7; slot++)); do check_key "$w" "$slot" || bad=$((bad + 1)); done
  done
  is "$bad" 0 "round $round: every acknowledged write is intact after kill -9 ($(cat "$work"/journal? | wc -l) writes)"
done
echo after >"$mnt/after"
is "$(cat "$mnt/after")" after "the store accepts writes after the crashes"
mkdir "$mnt/dir"
within 60 is_durable
touch "$mnt/dir/file"
sync "$mnt/dir"
changed=$(stat -c '%y %z' "$mnt/dir")
kill_daemon
mount_store || exit 1
is "$(stat -c '%y %z' "$mnt/dir")" "$changed" "the times of a synced directory survive a crash"
within 60 is_durable
agreement 3 "all replicas have the same rows"
finish
