#!/usr/bin/env bash
# Goal: after each of many kills of the daemon under mixed traffic, every acknowledged change is present and complete. A
# change that was in flight has been applied either fully or not at all.
. "$(dirname "$0")/../../lib/tap.sh"
overwrite_wait=60s
rounds=${KILLS:-$(sized 4 20)}
# The timeout is long, so that no operation fails on a busy machine.
options=timeout=60000ms
mount_store $options || exit 1
start_traffic crash "$SEED"

bad=0 operations=0
for ((round = 1; round <= rounds; round++)); do
  # Some rounds kill the daemon within its first few operations, just after it has started.
  disturb_nodes
  traffic_command "round $daemon $((RANDOM % 4 == 0 ? RANDOM % 20 : 50 + RANDOM % 250))"
  [ -z "$disturber" ] || wait "$disturber"
  operations=$((operations + ${answer#* }))
  kill_daemon
  : >"$work/log"
  mount_store $options || { not_ok "the store mounts again after kill $round"; break; }
  traffic_command verify
  [ "$answer" = "good 0" ] || { diag "kill $round: $answer; $(tail -30 "$work/log")"; bad=$((bad + 1)); }
  if [ $((round % 50)) -eq 0 ] || [ "$round" -eq "$rounds" ]; then
    is "$bad" 0 "every acknowledged change survives $round kills of the daemon ($operations operations)"
    within 60 is_durable
    agreement 3 "all replicas agree after the kills"
  fi
done
stop_traffic
finish
