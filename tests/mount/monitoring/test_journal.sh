#!/usr/bin/env bash
# Goal: the daemon's messages reach the systemd journal with fields for the mount, the node and the key. The test
# replaces the journal's sockets with its own, in a private mount namespace.
. "$(dirname "$0")/../../lib/tap.sh"
if [ "$(id -u)" -ne 0 ]; then
  skip "logging to the systemd journal" "only root"
  finish
fi

# journal.py FILE: acts as the journal, and writes each message with sorted fields as one line of FILE.
# journal.py run COMMAND...: runs the command with its standard error connected to the journal.
cat >"$work/journal.py" <<'END'
import os, socket, sys
if sys.argv[1] == "run":
    journal = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    journal.connect("/run/systemd/journal/stdout")
    os.dup2(journal.fileno(), 2)
    os.execv(sys.argv[2], sys.argv[2:])
stream = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
stream.bind("/run/systemd/journal/stdout")
stream.listen()
messages = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
messages.bind("/run/systemd/journal/socket")
with open(sys.argv[1], "w", buffering=1) as file:
    print("listening", file=file)
    while True:
        print(*sorted(messages.recv(1 << 16).decode().splitlines()), sep="|", file=file)
END
has_both_ends() { [ "$(grep -c '^MESSAGE=unmounted ' "$work/messages")" -ge 2 ]; }
use_journal() {
  mount -t tmpfs none /run && mkdir -p /run/systemd/journal || return 77
  python3 "$work/journal.py" "$work/messages" &
  local journal=$!
  within 60 grep -q listening "$work/messages"
  "$QUORUMFS" mount -q -o "store=$store,nodes=3,replicas=3,timeout=30000ms" "$mnt"
  "$QUORUMFS" nodes "$mnt" 2 evict
  echo crash >"$mnt/.quorumfs/nodes/1/state"
  echo crash >"$mnt/.quorumfs/nodes/2/state"
  "$QUORUMFS" put "$mnt/colour" blue
  "$QUORUMFS" umount "$mnt"
  python3 "$work/journal.py" run "$QUORUMFS" mount -f -o "store=$store" "$mnt" >"$work/foreground" &
  within 60 grep -q '^mounted' "$work/foreground"
  "$QUORUMFS" umount "$mnt"
  wait "$!"
  within 60 has_both_ends # The fake journal may not have read the last message yet.
  kill "$journal"
}
export -f use_journal has_both_ends within
export work mnt store QUORUMFS
timeout 240 unshare -m bash -c use_journal 2>"$work/said"
if [ "$?" -eq 77 ]; then
  skip "logging to the systemd journal" "no /run of our own here"
  finish
fi
about="QUORUMFS_MOUNT=$mnt"
has_line() { # NAME LINE
  if grep -qxF -- "$2" "$work/messages"; then ok "$1"; else not_ok "$1" "$(cat "$work/messages" "$work/said")"; fi
}
has_line "a journal entry has fields for the priority and the mount point" \
  "MESSAGE=unmounted $mnt|PRIORITY=5|$about|SYSLOG_IDENTIFIER=quorumfs"
has_line "a journal entry about a node has the field QUORUMFS_NODE" \
  "MESSAGE=node 2 cannot be evicted while it is in use; 'quorumfs status' shows its state\
|PRIORITY=4|$about|QUORUMFS_NODE=2|SYSLOG_IDENTIFIER=quorumfs"
is "$(grep -c "^MESSAGE=put of 'colour' failed: .*|PRIORITY=4|QUORUMFS_KEY=colour|$about|SYSLOG" "$work/messages")" 1 \
  "a journal entry about a key has the field QUORUMFS_KEY"
is "$(grep -c "^MESSAGE=unmounted $mnt|" "$work/messages")" 2 \
  "a foreground daemon also logs these fields if its standard error is the journal"
finish
