#!/usr/bin/env bash
# Goal: damage to one node's redo log (storage/log/redo.h), while the daemon runs or after it was killed, loses no
# acknowledged write. No older version reappears, and all replicas agree.
. "$(dirname "$0")/../../lib/tap.sh"
overwrite_wait=60s
options=timeout=60000ms
mount_store $options || exit 1
start_traffic crash "$SEED"

redo_of() { echo "$store/node-$1/replica.db-redo"; }
# Overwrites three bytes inside the file with random data.
flip() { # FILE PLACE
  local size
  size=$(stat -c %s "$1" 2>/dev/null || echo 0)
  [ "$size" -eq 0 ] || random_bytes 3 | dd of="$1" bs=1 seek=$(($2 % size)) conv=notrunc 2>/dev/null
}
damage() { # HOW NODE: damages the node's redo log.
  local file place=$((RANDOM * 32768))
  file=$(redo_of "$2")
  case $1 in
  flipped) flip "$file" "$place" ;;
  cut) [ ! -s "$file" ] || truncate -s $((place % $(stat -c %s "$file"))) "$file" ;;
  deleted) rm -f "$file" ;;
  another-nodes) cp --sparse=always "$(redo_of $((1 + $2 % 5)))" "$file" 2>/dev/null || : ;;
  older) [ ! -e "$work/older" ] || cp --sparse=always "$work/older" "$file" ;;
  a-directory) rm -f "$file" && mkdir "$file" && echo foreign >"$file/foreign" ;;
  garbage) random_bytes 10000000 >"$file" ;;
  # This case extends the logs of all nodes, because it destroys no data.
  longer) for file in "$store"/node-*/replica.db-redo; do truncate -s 300G "$file"; done ;;
  esac
}

# round HOW WHEN: kills the daemon under traffic, damages one log before or after the kill, and verifies the store.
round() {
  local node=$((1 + RANDOM % 5)) wrong=
  [ "$1" != older ] || cp --sparse=always "$(redo_of "$node")" "$work/older" 2>/dev/null || rm -f "$work/older"
  if [ "$2" = running ]; then
    traffic_command "round 0 60"
    damage "$1" "$node"
  fi
  traffic_command "round $daemon $((40 + RANDOM % 160))"
  kill_daemon
  [ "$2" = running ] || damage "$1" "$node"
  : >"$work/log"
  mount_store $options || { not_ok "the store mounts with a damaged redo log (damage: $1, daemon: $2)"; exit 1; }
  traffic_command verify
  [ "$answer" = "good 0" ] || wrong="$answer; $(tail -30 "$work/log")"
  is "$wrong" "" "no acknowledged write is lost with a damaged redo log (damage: $1, daemon: $2, node $node)"
  [ ! -d "$(redo_of "$node")" ] || rm -rf "$(redo_of "$node")"
}
# The extension of the logs comes first, so that it stays in place during the later restarts and the other kinds of
# damage.
for how in longer garbage flipped cut deleted another-nodes older a-directory; do round $how dead; done
for how in flipped deleted; do round $how running; done
within 60 is_durable
agreement 3 "all replicas agree after the redo logs were damaged"
stop_traffic

# A node whose log has lost a durable write must not vouch for an older version while the only other copy is
# unavailable. With three nodes, node 3 misses the write, node 2 has a damaged log and has lost the log's mirror, and
# node 1 is down.
unmount_store
store=$work/three
mkdir "$work/disk1"
# A sync round may move the last write from the log into the database just before the kill. The attempt is then
# repeated.
for ((n = 0; n < 20; n++)); do
  mount_store "timeout=600000ms,faults,sync,nodes=3,replicas=3,history=0,node1=$work/disk1/node" || exit 1
  within 60 is_up 3
  echo old >"$mnt/k"
  within 60 is_durable
  echo 600000ms >"$mnt/.quorumfs/nodes/3/delay"
  echo "first write after an idle period" >"$mnt/other"
  echo "value-$n." >"$mnt/k"
  kill_daemon
  [ "$(sql 2 ".dump" | grep -ci "$(printf %s "value-$n." | od -An -tx1 | tr -d ' ')")" -gt 0 ] || break
done
perl -0777 -pi -e "s/value-$n\\./walue-$n./" "$(redo_of 2)"
rm -f "$store/node-2/replica.db-mirror"
mv "$work/disk1" "$work/away"
mount_store $options || exit 1
fails_with 1 "Host is down" "no older version is served if a log has lost a durable write" cat "$mnt/k"
has "$(cat "$work/log")" "it has lost durable writes" "the damaged redo log is reported"
mv "$work/away" "$work/disk1"
has_newest() { [ "$(cat "$mnt/k")" = "value-$n." ]; }
within 60 has_newest
is $? 0 "the durable write is served when the other copy returns"
passes "the node with the damaged log is repaired" within 60 is_up 2
finish
