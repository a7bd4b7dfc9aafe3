#!/usr/bin/env bash
# Goal: undo returns the state that was asked for or fails, and an idle store forgets a deleted value in time.
. "$(dirname "$0")/../../lib/tap.sh"
preload clockjump.so QFS_CLOCK="$work/clock"
clock() { printf '%-31s\n' "$1" | dd of="$work/clock" bs=32 conv=notrunc status=none; }
clock 0
mount_store snapshot_interval=1h || exit 1
at=$mnt/.quorumfs/at

# ---- times after the newest snapshot ----
echo old >"$mnt/f" && mkdir "$mnt/.quorumfs/snapshots/first" && clock 100 || exit 1
is "$(cat "$at/-50s/f")" old "a time after the newest snapshot exists while nothing has changed"
is "$(readlink "$at/-0s")" ../snapshots/first "and the present needs no new snapshot"
echo new >"$mnt/f" && clock 200 || exit 1
is "$(cat "$at/-150s/f")" old "a time before the next change still exists"
fails_with 1 "No such file" "a time after it does not" cat "$at/-50s/f"
for value in newer newest; do
  echo $value >"$mnt/f"
  is "$(cat "$at/-0s/f")" $value "at/-0s takes a snapshot: $value"
done
present=$(realpath -e "$at/-0s") && echo later >"$mnt/f" || exit 1
is "$(cat "$present/f")" newest "which does not follow the live tree"
"$QUORUMFS" config -q "$mnt" history=0
fails_with 1 "No such file" "without history, it fails" cat "$at/-0s/f"
rmdir "$mnt/.quorumfs/snapshots/first" && "$QUORUMFS" config -q "$mnt" history=1d && clock 0 || exit 1

# ---- a version that the trash has displaced ----
# Of the short-lived versions, the oldest is displaced first.
mkdir "$mnt/d" && echo 0 >"$mnt/d/f" && echo g >"$mnt/d/g" && clock 300 || exit 1
sed -i s/0/1/ "$mnt/d/f" && rm "$mnt/d/g" && sed -i s/1/2/ "$mnt/d/f" && clock 400 && sed -i s/2/3/ "$mnt/d/f" &&
  rm "$mnt/d/f" || exit 1
moment=$("$QUORUMFS" undelete --list --json "$mnt/d/g" | jq -r '.entries[0].at')
fails_with 1 "d/f: an earlier file" "undelete reports a displaced version" "$QUORUMFS" undelete "$mnt/d" --at "$moment"
is "$(ls "$mnt/d")" g "and does not return a later one"

# ---- an idle store ----
echo secret >"$mnt/secret" && holder=$(realpath -e "$at/-0s") && rm "$mnt/secret" && test -e "$at/-0s" || exit 1
"$QUORUMFS" config -q "$mnt" history=2s
is_listed() { compgen -G "$at/*" | grep -qxF "$holder"; }
passes "the snapshot with a deleted value expires without another change" within 50 not is_listed
passes "so does its entry in the trash" within 50 not "$QUORUMFS" get --at previous "$mnt/secret"
is "$(cat "$at"/*/f)" later "the newest snapshot stays"
unmount_store
finish
