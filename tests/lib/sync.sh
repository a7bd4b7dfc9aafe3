# shellcheck shell=bash
# sync.sh - helpers for the tests of `quorumfs sync`. Source this file after tap.sh.

# shellcheck source=tests/lib/recipe.sh
. "${top:?}/tests/lib/recipe.sh" # It puts `quorumfs` on the PATH.

# start_sync ARGUMENT...: runs the command in the background with the PID $syncer. It prints to $work/published and
# $work/errors.
start_sync() {
  "$QUORUMFS" sync "$@" >"${work:?}/published" 2>"$work/errors" &
  syncer=$!
  echo "$syncer" >>"$work/pids"
}
stop_sync() { kill -TERM "$syncer" && not reap "$syncer"; }
kill_sync() { kill -KILL "$syncer" && not reap "$syncer"; }

holds() { [ "$(cat "$1")" = "$2" ]; } # FILE TEXT
complains() { within 60 grep -q "$1" "$work/errors"; }
count_copies() { find "$1" -maxdepth 1 -name 'copy.*' | wc -l; } # LOCAL

# Succeeds if the command waits for events without a time limit, which is the third argument of ppoll(2). It then has
# nothing pending, and sends no request until the store changes.
is_idle() {
  local number count timeout
  read -r number _ count timeout _ <"/proc/$syncer/syscall" &&
    [[ "$(uname -m) $number $count $timeout" =~ ^(x86_64\ 271|aarch64\ 73)\ 0x3\ 0x0$ ]]
}
