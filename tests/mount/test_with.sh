#!/usr/bin/env bash
# Goal: `quorumfs with` runs a command with a temporary store, and leaves nothing behind however the command ends.
. "$(dirname "$0")/../lib/tap.sh"
export TMPDIR=$work/tmp
mkdir "$TMPDIR"
is_clean() { [ -z "$(ls -A "$TMPDIR")" ] && ! grep -q " $TMPDIR/" /proc/self/mountinfo; }

is "$("$QUORUMFS" with sh -c 'echo blue >$QUORUMFS/colour && cat $QUORUMFS/colour')" blue "the command finds its store in \$QUORUMFS"
passes "and nothing is left" is_clean
mount_store nodes=1 || exit 1
is "$("$QUORUMFS" with -o timeout=30000 sh -c '"$0" put -q "$QUORUMFS/k" x && "$0" nodes | grep -c " up "' "$QUORUMFS")" 5 \
  "there commands without a path mean that one, whatever else is mounted"
is "$("$QUORUMFS" with sh -c 'unset QUORUMFS; "$0" nodes 2>&1' "$QUORUMFS" | grep -F "$TMPDIR")" "" "elsewhere they count only those that stay"
unmount_store
"$QUORUMFS" with sh -c 'exit 7'
is "$?" 7 "its exit status is the command's"
"$QUORUMFS" with sh -c 'kill -TERM $$'
is "$?" 143 "or 128 and the signal that ended it"
fails_with 127 "no-such-command: No such file" "127 when there is no such command" "$QUORUMFS" with no-such-command
fails_with 125 "unknown option 'colour='" "125 when the store cannot be mounted" "$QUORUMFS" with -o colour=blue true
is "$("$QUORUMFS" with -o nodes=3 ls -d / --color=never)" / "options after the command are the command's"
"$QUORUMFS" with sh -c 'cd $QUORUMFS && (sleep 1000 <&- >&- 2>&- & echo $! >"$0")' "$work/sleeper"
passes "what the command left running in the mount keeps nothing there" is_clean
kill "$(cat "$work/sleeper")"

# start_waiting: starts a command that runs until it is killed. Sets $with to the PID of `quorumfs with`, and $served to the PID
# of the daemon.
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
is "$? $(is_clean && echo clean)" "143 clean" "SIGTERM ends the command, too"
start_waiting
kill -KILL "$with"
wait "$with" 2>/dev/null
passes "kill -9 of it unmounts" within 60 is_clean
passes "and ends the command" within 60 not test -e "/proc/$command"
start_waiting
kill -KILL "$served"
kill -TERM "$with"
wait "$with"
passes "kill -9 of its daemon leaves nothing either" is_clean
start_waiting
kill -KILL "$served" "$with"
wait "$with" 2>/dev/null
within 60 not test -e "/proc/$served"
passes "kill -9 of it and of its daemon leaves a dead mount" not is_clean
"$QUORUMFS" with true
passes "which the next one removes" is_clean
start_waiting
"$QUORUMFS" with true
passes "but not the store of a living one" test "$("$QUORUMFS" get "$TMPDIR"/quorumfs-*/kv/k)" = x
kill "$with"
wait "$with" 2>/dev/null
finish
