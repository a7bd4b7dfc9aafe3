#!/usr/bin/env bash
# Goal: at/TIME does not exist for a time in the future, but every snapshot keeps its own name when the clock is set
# back. A time between two snapshots exists only if the first is known to show it.
. "$(dirname "$0")/../../lib/tap.sh"
lib=$(dirname "$QUORUMFS")/tests/lib
preload clockjump.so QFS_CLOCK="$work/clock"
clock() { printf '%-31s\n' "$1" | dd of="$work/clock" bs=32 conv=notrunc status=none; }
clock 0
mount_store || exit 1
export at=$mnt/.quorumfs/at
has_snapshot() { [ "$(cat "$at/-0s/f" 2>/dev/null)" = "$1" ]; }

echo early >"$mnt/f"
passes "at/-0s leads to the newest snapshot" within 60 has_snapshot early
soon=$(date -ud +30minutes +%FT%TZ)
fails_with 1 "No such file" "a time in the future does not exist" stat "$at/$soon"
clock 3600
is "$(cat "$at/$soon/f")" early "the same time exists once it has passed"

echo late >"$mnt/f" && within 60 has_snapshot late || exit 1
automatic=$(readlink "$at/-0s")
mkdir "$mnt/.quorumfs/snapshots/named"
clock 0
is "$(cat "$at/$automatic/f" "$mnt/.quorumfs/snapshots/named/f")" $'late\nlate' \
  "snapshots keep their names after the clock was set back"
fails_with 1 "No such file" "other times in the future are gone again" stat "$at/$soon"
passes "at/-0s still exists" test -d "$at/-0s"
unmount_store

# ---- Times between two snapshots ----
store=$work/between mount_store snapshot_interval=60s || exit 1
echo old >"$mnt/f" && echo same >"$mnt/g" && has_snapshot old && clock 200 || exit 1
echo new >"$mnt/f" && clock 230 && has_snapshot new || exit 1
is "$(cat "$at/-130s/f")" old "a time between two snapshots exists if the store had not changed by then"
fails_with 1 "No such file" "a time after the change does not" stat "$at/-20s"
is "$(cat "$mnt/.quorumfs/before/-20s/f")" old "before/ leads to the older snapshot"
shifted() { QFS_CLOCK=$work/clock LD_PRELOAD=$lib/clockjump.so "$@"; }
is "$(shifted "$QUORUMFS" get --at 20s "$mnt/g" 2>/dev/null)" same \
  "get --at still accepts that time for an unchanged key"
unmount_store

# The snapshot after a change is late if the daemon stands still meanwhile.
clock 0
store=$work/late mount_store snapshot_interval=60s || exit 1
echo old >"$mnt/f" && has_snapshot old && clock 200 && echo new >"$mnt/f" && clock 1000 && has_snapshot new || exit 1
is "$(cat "$at/-900s/f")" old "a late snapshot still proves a time well before the change"
fails_with 1 "No such file" "but none between the change and the time when it was due" stat "$at/-770s"
unmount_store
finish
