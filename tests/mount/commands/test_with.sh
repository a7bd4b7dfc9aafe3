#!/usr/bin/env bash
# Goal: `quorumfs with` runs a command with a temporary store, and leaves nothing behind however the command ends.
. "$(dirname "$0")/../../lib/tap.sh"
export TMPDIR=$work/tmp
mkdir "$TMPDIR"
is_clean() { [ -z "$(ls -A "$TMPDIR")" ] && ! grep -q " $TMPDIR/" /proc/self/mountinfo; }

is "$("$QUORUMFS" with sh -c 'echo blue >$QUORUMFS/colour && cat $QUORUMFS/colour')" blue \
  "the command finds its store in \$QUORUMFS"
passes "the temporary store is removed when the command exits" is_clean
mount_store nodes=1 || exit 1
is "$("$QUORUMFS" with -o timeout=30000ms sh -c '"$0" put -q "$QUORUMFS/k" x && "$0" nodes | grep -c " up "' \
  "$QUORUMFS")" 5 "inside 'quorumfs with', commands without a path use the temporary store"
is_empty "$(set -o pipefail && "$QUORUMFS" with sh -c 'unset QUORUMFS; "$0" nodes 2>&1 || :' "$QUORUMFS" |
  matching -F "$TMPDIR")" "without \$QUORUMFS, commands without a path ignore temporary stores"
unmount_store
"$QUORUMFS" with sh -c 'exit 7'
is "$?" 7 "'quorumfs with' exits with the command's status"
"$QUORUMFS" with sh -c 'kill -TERM $$'
is "$?" 143 "'quorumfs with' exits with 128 plus the signal that killed the command"
fails_with 127 "no-such-command: No such file" "'quorumfs with' exits with 127 if the command does not exist" \
  "$QUORUMFS" with no-such-command
fails_with 125 "unknown option 'colour'" "'quorumfs with' exits with 125 if the store cannot be mounted" \
  "$QUORUMFS" with -o colour=blue true
is "$("$QUORUMFS" with -o nodes=3 ls -d / --color=never)" / "options after the command are passed to the command"
"$QUORUMFS" with sh -c 'cd $QUORUMFS && (sleep 1000 <&- >&- 2>&- & echo $! >"$0")' "$work/sleeper"
passes "the temporary store is removed even if a background process still uses it" is_clean
kill "$(cat "$work/sleeper")"

# start_waiting: starts a command that runs until it is killed. Sets $with to the PID of `quorumfs with`, and $served to
# the PID of the daemon.
find_command() { command=$(pgrep -P "$with" -x sleep); }
start_waiting() {
  rm -f "$work/ready"
  "$QUORUMFS" with sh -c 'echo x >$QUORUMFS/k; echo ready >"$0"; exec sleep 1000' "$work/ready" &
  with=$!
  within 60 test -e "$work/ready"
  served=$(cat "$TMPDIR"/quorumfs-*/store/lock)
  within 60 find_command # The shell reports that it is ready before it executes sleep.
}
start_waiting
kill -TERM "$with"
wait "$with"
is "$? $(is_clean && echo clean)" "143 clean" "SIGTERM to 'quorumfs with' terminates the command and removes the store"
start_waiting
kill -KILL "$with"
wait "$with" 2>/dev/null
passes "the temporary store is removed after kill -9 of 'quorumfs with'" within 60 is_clean
passes "the command is terminated after kill -9 of 'quorumfs with'" within 60 not test -e "/proc/$command"
start_waiting
kill -KILL "$served"
kill -TERM "$with"
wait "$with"
passes "the temporary store is removed after kill -9 of its daemon" is_clean
start_waiting
kill -KILL "$served" "$with"
wait "$with" 2>/dev/null
within 60 not test -e "/proc/$served"
passes "kill -9 of both 'quorumfs with' and its daemon leaves a dead mount" not is_clean
"$QUORUMFS" with true
passes "the next 'quorumfs with' removes the dead mount" is_clean
start_waiting
"$QUORUMFS" with true
passes "'quorumfs with' does not remove the store of another running instance" \
  test "$("$QUORUMFS" get "$TMPDIR"/quorumfs-*/kv/k)" = x
kill "$with"
wait "$with" 2>/dev/null
finish
