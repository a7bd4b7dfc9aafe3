#!/usr/bin/env bash
# Goal: `quorumfs copy` reads a busy source at one point in time, and the later of two changes wins.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=120000
to=$work/to
mkdir "$to"
mnt=$to store=$to.store mount_store nodes=1,faults || exit 1
mount_store nodes=1,history=0 || exit 1
late=b/1/2/3/4/5/6/7/8/9/key

# Starts a copy of the pair DIR/a and DIR/$late, and pauses it between the two.
start_copy() { # DIR
  "$QUORUMFS" txn -q "$mnt" put "$1/a" old put "$1/$late" old || exit 1
  echo 500ms >"$to/.quorumfs/nodes/1/delay"
  "$QUORUMFS" copy -q "$mnt" "$to" >"$work/said" 2>&1 &
  copier=$!
  within 120 grep -q " $1/a$" "$to/.quorumfs/events" && pause_process "$copier"
  echo 0ms >"$to/.quorumfs/nodes/1/delay"
  "$QUORUMFS" txn -q "$mnt" put "$1/a" new put "$1/$late" new
}
finish_copy() { # DIR: sets `result` to the status, the messages and the pair in the target.
  kill -CONT "$copier"
  wait "$copier"
  result="$? $(cat "$work/said")$(cat "$to/$1/a") $(cat "$to/$1/$late")"
}

start_copy first
finish_copy first
is "$result" "0 old old" "copy does not split a transaction that commits meanwhile"

mkdir "$mnt/ballast"
head -c $((4400 * 16000)) /dev/zero >"$work/ballast" && split -b 16000 "$work/ballast" "$mnt/ballast/"
"$QUORUMFS" copy -q "$mnt" "$to"
echo target >"$to/both"
start_copy second
echo source >"$mnt/both"
rm -r "$mnt/ballast" # The source cannot keep that many old values.
finish_copy second
is "$result $(cat "$to/both")" "0 new new source" \
  "if the source drops its old state, copy repeats its pass, and forgets the differences of the first"

unmount_store && mount_store || exit 1
echo earlier >"$mnt/both"
sleep 0.01 # Timestamps count milliseconds.
echo later >"$to/both"
"$QUORUMFS" copy -q --merge "$mnt" "$to"
is "$(cat "$to/both")" later "the later change wins, although the source was just mounted again"

# ---- a clock that is ahead after a crash ----

# conflict CRASHED OTHER CHANGE: runs CHANGE in the store that has crashed, and then writes c/f in the other one.
conflict() {
  (cd "$1" && eval "$3") && sleep 0.01 && echo later >"$2/c/f" || exit 1
  "$QUORUMFS" copy -q --merge "$mnt" "$to" 2>"$work/said"
  result="$? $(grep -c 'c/f: skipped, because both stores changed it' "$work/said") $(cat "$2/c/f")"
}
# Gives both stores the same c/f, and mounts the one in the first argument again after kill -9.
crash() {
  local where=$1 options=${2-}
  "$QUORUMFS" umount -q "$to" && unmount_store && rm -r "$store" "$to.store" || exit 1
  mount_store nodes=1 && mkdir "$mnt/c" && echo old >"$mnt/c/f" && source_daemon=$daemon || exit 1
  mnt=$to store=$to.store mount_store nodes=1 && "$QUORUMFS" copy -q "$mnt" "$to" || exit 1
  [ "$where" = "$to" ] || daemon=$source_daemon
  kill_daemon
  mnt=$where store=${options:-$store} mount_store || exit 1
  [ "$where" = "$mnt" ] || daemon=$source_daemon
}
for change in 'echo earlier >c/f' 'rm c/f' 'mkdir d && echo earlier >d/f && mv c old && mv d c'; do
  crash "$mnt"
  conflict "$mnt" "$to" "$change"
  is "$result" "1 1 later" "copy refuses to let a crashed source's earlier '$change' win"
done
echo latest >"$mnt/c/f"
passes "it succeeds after the file has been changed again" "$QUORUMFS" copy -q "$mnt" "$to"
is "$(cat "$to/c/f")" latest "that change wins"
crash "$to" "$to.store"
conflict "$to" "$mnt" 'echo earlier >c/f'
is "$result" "1 1 later" "nor does a crashed target's earlier change win silently"
crash "$mnt"
for change in 'echo new >c/f' 'echo newer >c/f' 'rm c/f' 'echo again >c/f' 'rm -r c && mkdir c && echo last >c/f'; do
  (cd "$mnt" && eval "$change") || exit 1
  passes "a mirror follows '$change' in a crashed source" "$QUORUMFS" copy -q "$mnt" "$to"
done
is "$(cat "$to/c/f")" last "it has the last value"

# The target's change inherits the lead of the timestamp that it has to beat.
for change in 'echo later >c/f' 'rm c/f'; do
  crash "$mnt"
  echo first >"$mnt/c/f" && "$QUORUMFS" copy -q "$mnt" "$to" && sleep 0.6 && echo earlier >"$mnt/c/f" && sleep 0.01 &&
    (cd "$to" && eval "$change") || exit 1
  fails_with 1 "c/f: skipped" "a later '$change' is not lost after an earlier copy" \
    "$QUORUMFS" copy -q --merge "$mnt" "$to"
done

# A later entry and a copy renew the ctimes of a directory and of a tombstone. A timestamp tells the time of its change
# to half a second.
crash "$mnt"
mkdir "$mnt/d" && mv "$mnt/c" "$mnt/old" && mv "$mnt/d" "$mnt/c" && sleep 0.6 && echo later >"$to/c/f" &&
  touch "$mnt/c/other" || exit 1
fails_with 1 "c/f: skipped" "a later entry does not hide that a directory was replaced earlier" \
  "$QUORUMFS" copy -q --merge "$mnt" "$to"
crash "$mnt"
rm "$mnt/c/f" && sleep 0.6 && echo later >"$to/c/f" &&
  "$QUORUMFS" copy -q "$mnt" "store=$work/third,nodes=3,replicas=3" || exit 1
fails_with 1 "c/f: skipped" "nor does a third store hide an earlier deletion" \
  "$QUORUMFS" copy -q --merge "store=$work/third" "$to"

unmount_store && rm -r "$store" && mount_store nodes=1 || exit 1
for low_bits in 0 7; do
  "$QUORUMFS" put -q "$mnt/chosen$low_bits" high --timestamp $((($(now_ms) + 30000 << 22) + low_bits))
  sleep 0.01 && echo low >"$to/chosen$low_bits"
done
"$QUORUMFS" copy -q --merge "$mnt" "$to"
is "$? $(cat "$to/chosen0") $(cat "$to/chosen7")" "0 high high" "a user's timestamp in the near future wins"

is_empty "$("$QUORUMFS" copy -q --dry-run "$mnt" "store=$work/new" 2>&1)" "a dry run into a new store gives no warning"
"$QUORUMFS" umount -q "$to"
finish
