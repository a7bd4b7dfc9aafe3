#!/usr/bin/env bash
# Goal: snapshot, diff, nodes, config and partition take the store's path first or last, and never take another word
# for it.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store faults || exit 1
# No store is mounted at $QUORUMFS, so a command that overlooks its path fails.
qfs() { env QUORUMFS="$work" "$QUORUMFS" "$@"; }
first() { qfs "$1" "$path" "${@:2}"; }
last() { qfs "$@" "$path"; }
cd "$mnt" && mkdir history heal list || exit 1

export path
for path in "$mnt" . ./; do
  for run in first last; do
    as="with ${path/#$mnt/an absolute path} $run"
    $run snapshot -q create before && echo new >file && $run snapshot -q create after
    has "$($run snapshot list)" before "snapshot creates and lists $as"
    has "$($run diff before)" file "diff compares with the present $as"
    is "$($run diff after before)" "$(qfs diff after before -- "$path")" "diff compares two snapshots $as"
    $run snapshot -q delete before && $run snapshot -q delete after && rm file
    is_empty "$(ls .quorumfs/snapshots)" "snapshot deletes $as"
    $run config -q history=2h tombstone_grace=3h
    is "$($run config history) $($run config tombstone_grace)" "2h 3h" "config changes and prints settings $as"
    $run config -q history=1d tombstone_grace=1d
    $run nodes -q 1 down
    is "$(cat .quorumfs/nodes/1/state)" down "nodes stops a node $as"
    passes "nodes starts it again $as" $run nodes 1 up
    has "$($run partition 1 2 3 4 '|' 5)" "1 2 3 4 | 5" "partition cuts the network $as"
    passes "partition heals it $as" $run partition heal
  done
done

is "$(qfs config history tombstone_grace)" 1d "a directory that is named like a setting is still a first path"
qfs snapshot -q create history . # The word after '--' is a path, even if a snapshot has that name.
for line in "snapshot history list" "nodes 1 down history" "config history=1h list" "config history=1h size=1/2" \
  "nodes 1 ." "snapshot . create" "snapshot . list ." "diff . ." "nodes . 1 down ." "config . history=1h ." \
  "partition . heal ." "diff . -- history" "diff . history -- history"; do
  # shellcheck disable=SC2086
  fails_with 2 "${line%% *}: " "'$line' is refused" qfs $line
done
is "$(qfs config . history) $(cat .quorumfs/nodes/1/state)" "1d up" "the refused commands have changed nothing"
cd /
unmount_store
finish
