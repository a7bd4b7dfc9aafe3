#!/usr/bin/env bash
# Goal: undo returns the state that was asked for or fails, and an idle store forgets a deleted value in time.
. "$(dirname "$0")/../../lib/tap.sh"
preload clockjump.so QFS_CLOCK="$work/clock"
clock() { printf '%-31s\n' "$1" | dd of="$work/clock" bs=32 conv=notrunc status=none; }
clock 0
mount_store snapshot_interval=1h || exit 1
export at=$mnt/.quorumfs/at before=$mnt/.quorumfs/before

# ---- times after the newest snapshot ----
echo old >"$mnt/f" && mkdir "$mnt/.quorumfs/snapshots/first" && clock 100 || exit 1
is "$(cat "$at/-50s/f")" old "a time after the newest snapshot exists while nothing has changed"
is "$(readlink "$at/-0s")" ../snapshots/first "and the present needs no new snapshot"
echo new >"$mnt/f" && clock 200 || exit 1
is "$(cat "$at/-150s/f")" old "a time before the next change still exists"
fails_with 1 "No such file" "a time after it does not" cat "$at/-50s/f"
is "$(cat "$before/-50s/f")" old "before/ has the older snapshot for that time"
for value in newer newest; do
  echo $value >"$mnt/f"
  is "$(cat "$at/-0s/f")" $value "at/-0s takes a snapshot: $value"
done
present=$(realpath -e "$at/-0s") && echo later >"$mnt/f" || exit 1
is "$(cat "$present/f")" newest "which does not follow the live tree"
"$QUORUMFS" config -q "$mnt" history=0
fails_with 1 "No such file" "without history, it fails" cat "$at/-0s/f"
is "$(cat "$before/-0s/f")" old "whereas before/-0s leads to the snapshot that is left"
rmdir "$mnt/.quorumfs/snapshots/first" && "$QUORUMFS" config -q "$mnt" history=1d && clock 0 || exit 1

# ---- a version that the trash has displaced ----
# Of the short-lived versions, the oldest is displaced first.
mkdir "$mnt/d" && echo 0 >"$mnt/d/f" && echo g >"$mnt/d/g" && clock 300 || exit 1
sed -i s/0/1/ "$mnt/d/f" && rm "$mnt/d/g" && sed -i s/1/2/ "$mnt/d/f" && clock 400 && sed -i s/2/3/ "$mnt/d/f" &&
  rm "$mnt/d/f" || exit 1
moment=$("$QUORUMFS" undelete --list --json "$mnt/d/g" | jq -r '.entries[0].at')
fails_with 1 "d/f: an earlier file" "undelete reports a displaced version" "$QUORUMFS" undelete "$mnt/d" --at "$moment"
is "$(ls "$mnt/d")" g "and does not return a later one"

in_directory() { # NAME BEFORE AFTER: runs the commands around a moment, and returns the directory to it.
  mkdir "$mnt/$1" && cd "$mnt/$1" && echo 0 >f && echo g >g && eval "$2" && rm g && eval "$3" && cd / || exit 1
  "$QUORUMFS" gc -q "$mnt"
  moment=$("$QUORUMFS" undelete --list --json "$mnt/$1/g" | jq -r '.entries[0].at')
  "$QUORUMFS" undelete -q "$mnt/$1" --at "$moment" 2>/dev/null
  echo "$? $(cd "$mnt/$1" && grep -r . | sort | xargs)"
}
later() { clock $((400 + $1 * 100)); }
is "$(in_directory chmod 'sed -i s/0/1/ f && sed -i s/1/2/ f' 'chmod 600 f && rm f')" "0 f:2 g:g" \
  "earlier saves do not make a file count as displaced"
is "$(in_directory again 'sed -i s/0/1/ f && rm f && echo 2 >f' 'chmod 600 f && rm f')" "0 f:2 g:g" \
  "nor do those of an earlier file"
is "$(in_directory new : 'echo 1 >new && sed -i s/1/2/ new && rm new')" "0 f:0 g:g" \
  "a file that came later is not missed"
moves='for n in 1 2 3; do mv p$n f && echo more >>f && later $n; done; rm f'
is "$(in_directory appended 'echo later | tee p1 p2 p3 >/dev/null' "$moves")" "1 g:g" \
  "an append does not hide a later rename"
removals='sed -i s/0/1/ f && for n in 4 5 6; do later $n && rm f && echo $n >f; done; rm f'
is "$(in_directory removed : "$removals")" "1 g:g" "a file is reported if removed ones have displaced it"

random_bytes 70000 >"$work/good" && random_bytes 70000 >"$work/bad"
"$QUORUMFS" put -q "$mnt/large" - <"$work/good" || exit 1
for n in 7 8 9 10 11; do
  "$QUORUMFS" put -q "$mnt/large" - <"$work/bad" && later $n && sleep 1.1 # A pause ends a series of replacements.
done
"$QUORUMFS" gc -q "$mnt"
has_good() {
  for when in $("$QUORUMFS" log --json "$mnt/large" | jq -r '.versions[].at'); do
    "$QUORUMFS" get --at "$when" "$mnt/large" | cmp -s - "$work/good" && return
  done
  return 1
}
passes "repeated puts of one large value do not displace the previous one" has_good

# ---- an idle store ----
echo secret >"$mnt/secret" && holder=$(realpath -e "$at/-0s") && rm "$mnt/secret" && test -e "$at/-0s" || exit 1
"$QUORUMFS" config -q "$mnt" history=2s
export holder
is_listed() { compgen -G "$at/*" | grep -qxF "$holder"; }
passes "the snapshot with a deleted value expires without another change" within 50 not is_listed
passes "so does its entry in the trash" within 50 not "$QUORUMFS" get --at previous "$mnt/secret"
is "$(cat "$at"/*/f)" later "the newest snapshot stays"

# Reading a snapshot would delay its expiry.
is_forgotten() { ! is_listed && ! "$QUORUMFS" get --at previous "$mnt/secret" &>/dev/null; }
delete_secret() { echo secret >"$mnt/secret" && holder=$(realpath -e "$at/-0s") && rm "$mnt/secret" && sync "$mnt"; }
delete_secret || exit 1
kill_daemon
mount_store snapshot_interval=1s || exit 1
passes "a value that was deleted just before a crash expires" within 50 is_forgotten

"$QUORUMFS" config -q "$mnt" history=15s && delete_secret || exit 1
for _ in {1..10}; do
  unmount_store
  mount_store && sleep 2
  ! is_forgotten || break
done
passes "idle mounts add up" is_forgotten
unmount_store
finish
