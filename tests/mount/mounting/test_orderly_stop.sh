#!/usr/bin/env bash
# Goal: a daemon that is stopped by signals stores everything, including the changes in shared mappings.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000

# change_mapping LETTER: starts a process that fills a mapping of the file with the letter, and keeps the mapping.
change_mapping() {
  : >"$work/mapped"
  python3 -c 'import mmap, os, signal, sys
mapping = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
mapping[:] = sys.argv[2].encode() * len(mapping)
print("changed", flush=True)
signal.pause()' "$mnt/file" "$1" >"$work/mapped" &
  mapper=$!
  within 60 test -s "$work/mapped"
}
# stop SIGNAL...: delivers the signals together, and sets $status to the daemon's exit status.
stop() {
  pause_daemon
  for signal in "$@" CONT; do kill -"$signal" "$daemon"; done
  reap "$daemon"
  status=$?
  kill "$mapper"
  wait "$mapper" 2>/dev/null
}

mount_store || exit 1
truncate -s 300000 "$mnt/file"
change_mapping a
stop TERM HUP INT
is "$status" 0 "several signals make one orderly stop"
has "$(cat "$work/log")" "'file' is still open" "the log names the open file"
mount_store || exit 1
is "$(tr -cd a <"$mnt/file" | wc -c)" 300000 "the changes in a mapping survive the stop"

change_mapping b
"$QUORUMFS" umount --lazy "$mnt"
stop TERM
request_timeout_ms=2000 mount_store || exit 1
is "$(tr -cd b <"$mnt/file" | wc -c)" 300000 "the changes in a mapping of a detached mount survive the stop"

if has_nodes "the daemon fails if it cannot store a mapping"; then
  change_mapping c
  for node in 1 2 3; do set_state $node down; done
  stop TERM
  mount_store || exit 1
  # A sync(2) by another process may have stored the pages before the nodes went down.
  is "$status" "$(($(tr -cd c <"$mnt/file" | wc -c) < 300000))" "the daemon fails if it cannot store a mapping"
fi
finish
