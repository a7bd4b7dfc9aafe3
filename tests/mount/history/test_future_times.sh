#!/usr/bin/env bash
# Goal: at/TIME does not exist for a time in the future, but every snapshot keeps its own name when the clock is set
# back.
. "$(dirname "$0")/../../lib/tap.sh"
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
finish
