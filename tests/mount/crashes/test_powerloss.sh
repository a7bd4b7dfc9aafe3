#!/usr/bin/env bash
# Goal: after a power failure on all nodes, the store opens and has every change for which fsync(2) succeeded. With -o
# sync it has every acknowledged change. Later changes may be lost, but no value is a mixture of versions.
# tests/lib/powerloss.c simulates the disk.
. "$(dirname "$0")/../../lib/tap.sh"
overwrite_wait=60s
rounds=${POWER_ROUNDS:-$(sized 2 4)}
live=$work/live disk=$work/disk

preload powerloss.so QFS_LIVE="$live" QFS_DISK="$disk" # Simulate a disk that loses unsynced writes.

fresh_disk() {
  rm -rf "$live" "$disk"
  mkdir "$live"
  store=$live/store
  python3 "$top/tests/lib/powerloss.py" begin "$live" "$disk"
}
power_fails() { # drop|torn
  kill_daemon
  python3 "$top/tests/lib/powerloss.py" cut "$live" "$disk" "$1" "$RANDOM" >>"$work/cuts" ||
    { not_ok "the power failure is simulated"; exit 1; }
}

# Cut the power at a random step of the store's creation. The next start must succeed, and data synced after it must
# persist.
bad=0
for ((i = 0; i < ${POWER_STARTS:-$(sized 4 8)}; i++)); do
  fresh_disk
  cut=$((1 + RANDOM % 160)) kind=drop
  [ $((RANDOM % 2)) -eq 0 ] || kind=torn
  QFS_CUT=$cut mount_store timeout=60000ms >/dev/null
  power_fails "$kind"
  if ! mount_store timeout=60000ms; then
    bad=$((bad + 1))
    diag "creation cut at step $cut ($kind): $(tail -3 "$work/log")"
    continue
  fi
  dd of="$mnt/kept" conv=fsync status=none <<<"kept $i" || diag "fsync failed"
  power_fails drop
  mount_store timeout=60000ms || {
    bad=$((bad + 1))
    diag "after creation was cut at step $cut and finished: $(tail -3 "$work/log")"
    continue
  }
  [ "$(cat "$mnt/kept" 2>&1)" = "kept $i" ] ||
    { bad=$((bad + 1)); diag "synced data is lost after the restart (step $cut)"; }
  unmount_store
done
is "$bad" 0 "a store starts after a power failure during its creation, and keeps data that is synced afterwards"

# Cut the power at various steps while a node moves to another directory. The next start must succeed with either
# directory.
fresh_disk
mount_store timeout=60000ms || exit 1
random_bytes 300000 >"$work/value"
cp "$work/value" "$mnt/value"
unmount_store
cp -a "$live" "$work/unmoved"
bad=0 moves=${POWER_STARTS:-$(sized 4 8)}
for ((i = 0; i < moves; i++)); do
  rm -rf "$live" "$disk"
  cp -a "$work/unmoved" "$live"
  python3 "$top/tests/lib/powerloss.py" begin "$live" "$disk"
  cut=$((1 + i * 40 / moves)) kind=torn # The cuts cover the whole move and part of the startup.
  [ $((i % 3)) -ne 0 ] || kind=drop
  QFS_CUT=$cut mount_store "timeout=60000ms,node2=$live/elsewhere" >/dev/null
  power_fails "$kind"
  if ! mount_store "timeout=60000ms,node2=$live/elsewhere" || ! cmp "$work/value" "$mnt/value"; then
    bad=$((bad + 1))
    diag "move cut at step $cut ($kind): $(tail -3 "$work/log")"
  fi
  kill_daemon
done
is "$bad" 0 "a store starts after a power failure during the move of a node to another directory"

# The power fails straight after the write, long before the periodic sync.
fresh_disk
for flag in RWF_SYNC RWF_DSYNC; do
  mount_store timeout=60000ms || exit 1
  dd of="$mnt/$flag" conv=fsync status=none <<<old
  python3 -c "import os, sys
os.pwritev(os.open(sys.argv[1], os.O_WRONLY), [b'new'], 0, os.$flag)
os.kill($daemon, 9)" "$mnt/$flag"
  power_fails drop
  mount_store timeout=60000ms || exit 1
  is "$(cat "$mnt/$flag")" new "a write with $flag survives a power failure"
  unmount_store
done

# Cuts the power under traffic, either after a number of operations or at a disk operation, and also during the restart.
# The timeout is long, so that no operation fails on a busy machine.
traffic_rounds() { # MODE OPTIONS
  local round bad=0 kind operations=0 again options=timeout=60000ms$2
  fresh_disk
  mount_store "$options" || exit 1
  start_traffic "$1" "$RANDOM"
  for ((round = 1; round <= rounds; round++)); do
    kind=torn
    [ $((RANDOM % 3)) -ne 0 ] || kind=drop
    disturb_nodes
    traffic_command "round $daemon $((RANDOM % 4 == 0 ? RANDOM % 20 : 50 + RANDOM % 250))"
    [ -z "$disturber" ] || wait "$disturber"
    operations=$((operations + ${answer#* }))
    power_fails "$kind"
    for ((again = RANDOM % 3; again > 0; again--)); do
      QFS_CUT=$((1 + RANDOM % 120)) mount_store "$options" >/dev/null
      power_fails "$kind"
    done
    : >"$work/log"
    mount_store "$options" || { not_ok "$1: the store starts after power failure $round"; break; }
    traffic_command verify
    [ "$answer" = "good 0" ] || { diag "failure $round ($kind): $answer; $(tail -30 "$work/log")"; bad=$((bad + 1)); }
  done
  is "$bad" 0 "$1: all synced data is intact after $((round - 1)) power failures ($operations operations)"
  within 60 is_durable
  agreement 3 "$1: all replicas agree after the power failures"
  stop_traffic
  unmount_store
}
traffic_rounds power ""
rounds=$(((rounds + 1) / 2))
traffic_rounds sync ,sync

diag "$(awk '{ kept += $1; dropped += $4 } END { print kept " blocks kept, " dropped " dropped" }' "$work/cuts")"
finish
