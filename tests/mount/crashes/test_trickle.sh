#!/usr/bin/env bash
# Goal: during a trickle of small writes, the nodes sync only their redo logs. That is enough to survive a power failure
# (S4). Once the trickle has ended, the store becomes idle, and starts without any two nodes after a crash (S10).
. "$(dirname "$0")/../../lib/tap.sh"
live=$work/live disk=$work/disk
preload powerloss.so QFS_LIVE="$live" QFS_DISK="$disk" # Simulate a disk that loses unsynced writes.
mkdir "$live"
store=$live/store
python3 "$top/tests/lib/powerloss.py" begin "$live" "$disk"
options=timeout=60000ms,snapshot_interval=1h

is_synced() { [ "$(status_number non_durable_versions)" = 0 ]; }
# trickle VALUE: writes four keys, each after the previous one has been synced.
trickle() {
  for key in a b c d; do
    echo "$1" >"$mnt/$key"
    within 60 is_synced
  done
}
values() { cat "$mnt"/{a,b,c,d} 2>&1 | xargs; }

for kind in drop torn; do
  mount_store "$options" || exit 1
  trickle "$kind"
  kill_daemon
  python3 "$top/tests/lib/powerloss.py" cut "$live" "$disk" "$kind" "$RANDOM" >/dev/null
  mount_store "$options" || exit 1
  is "$(values)" "$kind $kind $kind $kind" "the synced writes of a trickle survive a power failure ($kind)"
  unmount_store
done

mount_store "$options" || exit 1
trickle idle
within 60 is_durable
kill_daemon
rm -r "$store/node-2" "$store/node-5"
mount_store "$options" || exit 1
is "$(values)" "idle idle idle idle" "after a trickle, a crash and the loss of two nodes lose nothing"
trickle more
is "$(values)" "more more more more" "and block no write"
unmount_store
finish
