#!/usr/bin/env bash
# Goal: a script that uses `quorumfs watch` handles every change from any host once and in order, or learns that it has not.
# shellcheck disable=SC2016 # The shell that watch starts expands the variables.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
options=noatime
! is_root || options+=,allow_other
mount_store "$options" && mount_witness || exit 1
writer=$mnt
! is_over_etcd || writer=$work/witness

put() { "$QUORUMFS" put -q "$writer/$1" x; }
as=()
watch() { limited 120 "${as[@]}" "$QUORUMFS" watch "$@"; }
# Watches DIRECTORY/d in the background and then creates DIRECTORY. The warning shows that the watch has started.
start_watch() { # DIRECTORY ARGUMENT...
  watch "$mnt/$1/d" "${@:2}" >"$work/$1.out" 2>"$work/$1.err" &
  watcher=$!
  passes "watch warns that the parent '$1' is missing" within 60 grep -qs "$1/ does not exist" "$work/$1.err"
  mkdir -m 755 "$writer/$1"
}

start_watch exec -n 4 --exec 'printf "%s\n" "$QUORUMFS_CHANGE|$QUORUMFS_PATH|$QUORUMFS_NEW_PATH"'
name=exec/d/$'$(exit 1); "a\n\\b\xff'
mkdir "$writer/exec/d"
put elsewhere
put "$name"
mv "$writer/$name" "$writer/exec/d/k"
rm "$writer/exec/d/k"
wait "$watcher"
is "$? $(cat "$work/exec.out")" "0 mkdir|$mnt/exec/d|
put|$mnt/$name|
rename|$mnt/$name|$mnt/exec/d/k
delete|$mnt/exec/d/k|" "--exec runs the command for each change below the path, with exact names"

start_watch failing --exec 'echo "$QUORUMFS_TIMESTAMP"; exit 7'
timestamp=$("$QUORUMFS" put --json "$writer/failing/d" x | jq -r .timestamp)
put failing/d
wait "$watcher"
is "$? $(cat "$work/failing.out")" "1 $timestamp" "a failed command ends the watch"
has "$(cat "$work/failing.err")" "failed for $mnt/failing/d" "the error names the change"
fails_with 2 "empty" "an empty command is refused" watch "$mnt" --exec ''

finish
