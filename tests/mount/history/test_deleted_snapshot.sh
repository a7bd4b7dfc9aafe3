#!/usr/bin/env bash
# Goal: a snapshot that is deleted, or replaced by another of its name, at any point of a command is not taken for an
# empty one. The command either gives the complete result or fails, and `restore` removes no file that the snapshot had.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
lib=$(dirname "$QUORUMFS")/tests/lib
mount_store history=0 || exit 1
snapshot=$mnt/.quorumfs/snapshots/nightly
names() { (cd "$mnt" && find p q -mindepth 1 | LC_ALL=C sort | xargs); }

# Prints what is wrong after the command has exited with the status $1.
check_restore() {
  [ -e "$mnt/p/same" ] && [ -e "$mnt/q/same" ] || echo "an unchanged file is gone"
  [ "$1" != 0 ] || [ "$(names)" = "p/same q/gone q/same" ] || echo "incomplete: $(names)"
}
check_undelete() { [ "$1" != 0 ] || [ -e "$mnt/q/gone" ] || echo "incomplete"; }
check_diff() { [ "$1" != 0 ] || cmp -s "$work/said" "$work/differences" || cat "$work/said"; }

prepare() {
  rm -rf "${mnt:?}"/{p,q} && find "$mnt/.quorumfs/snapshots" -mindepth 1 -maxdepth 1 -exec rmdir {} +
  mkdir "$mnt"/{p,q} && touch "$mnt"/{p/same,q/same,q/gone} && mkdir "$snapshot" "$mnt/p/new" && rm "$mnt/q/gone"
}
prepare && "$QUORUMFS" diff nightly -- "$mnt" >"$work/differences"

for command in "restore --at nightly" "undelete --at nightly" "diff nightly --"; do
  for way in deleted replaced; do
    action="rmdir '$snapshot'"
    [ $way = deleted ] || action+=" && mkdir '$snapshot'"
    refusals=0
    for ((step = 1; step < 500; step++)); do
      prepare
      # shellcheck disable=SC2086 # The command has options.
      LD_PRELOAD=$lib/stepfault.so QFS_LOOKUP_AT=$step QFS_LOOKUP_RUNS=$action "$QUORUMFS" $command \
        "$mnt" >"$work/said" 2>"$work/errors"
      status=$?
      grep -q stepfault "$work/errors" || break
      refusals=$((refusals + (status != 0)))
      "check_${command%% *}" $status | sed "s/^/lookup $step: /"
    done >"$work/wrong"
    is "$status $((refusals > 0)) $(cat "$work/wrong")" "0 1 " \
      "${command%% *} is complete or fails if its snapshot is $way"
  done
done
unmount_store
finish
