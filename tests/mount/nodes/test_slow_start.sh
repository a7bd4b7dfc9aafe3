#!/usr/bin/env bash
# Goal: while nodes convert their databases, mount waits and shows their progress, and nothing advises replacing them.
# One hung disk does not block the others.
. "$(dirname "$0")/../../lib/tap.sh"
export XDG_RUNTIME_DIR=$work/run
store=$work/closed
unpack() {
  rm -rf "$store" && tar -C "$work" --no-same-owner -xf "$(dirname "$0")/../installation/stores/schema-17.tar.gz"
}
set_rule() { printf '%-511s\n' "$1" 1<>"$work/faults"; }
status_has() { output=$("$QUORUMFS" status "$mnt" 2>&1); [[ $output == *"$1"* ]]; }
# Each conversion blocks at its last step.
set_rule "m 0 $store/node-"
preload diskfault.so QFS_FAULTS="$work/faults"

unpack
"$QUORUMFS" mount -o "store=$store" "$mnt" >"$work/out" 2>&1 9>&- &
command=$!
passes "mount shows the progress" within 60 grep -qE 'starting: .*converting its database \([1-9][0-9]?%\)' "$work/out"
daemon=$(<"$store/lock")
echo "$daemon" >>"$work/pids"
passes "so does status" status_has "is converting its database"
output=$("$QUORUMFS" status --json "$mnt")
is "$? $(jq -r .health <<<"$output")" "2 cannot-write" "status --json says that the store cannot be written"
kill "$command"
wait "$command"
passes "the daemon ends if the command is interrupted" within 60 dead "$daemon"
passes "status no longer reports the start" not status_has "is starting"

unpack
python3 -uc '
import socket, sys
listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
listener.bind(sys.argv[1])
while (state := listener.recv(100)) != b"STOPPING=1":
    print(state.decode())' "$work/notify" >"$work/notifications" 9>&- &
echo $! >>"$work/pids"
within 60 test -S "$work/notify"
NOTIFY_SOCKET=$work/notify "$QUORUMFS" mount -f -o "store=$store" "$mnt" >"$work/out" 2>>"$work/log" 9>&- &
daemon=$!
echo "$daemon" >>"$work/pids"
# Seven extensions outlast the time limit of a start in which no node is opening.
has_waited() { [ "$(grep -c ^EXTEND_TIMEOUT_USEC= "$work/notifications")" -ge 7 ]; }
passes "the daemon keeps extending the timeout of systemd" within 120 has_waited
passes "the store is not mounted without a majority" not is_mounted
for node in 1 2 3; do
  passes "node $node gets its turn although the others hang" within 60 status_has "node $node is converting"
done
set_rule "m 0 $store/node-1"
passes "the store is mounted once a majority is converted" within 60 serves
passes "it can be written" "$QUORUMFS" put "$mnt/new" blue
passes "status shows the remaining conversion" status_has "DEGRADED: node 1 is converting its database"
set_state 2 crash
passes "the store needs that node after a crash of another" within 60 status_has "CANNOT WRITE"
passes "status does not advise a replacement" not status_has " replace"
fails_with 1 "in use; 'quorumfs status' shows its state" "the node cannot be replaced" \
  "$QUORUMFS" nodes "$mnt" 1 replace --force
set_state 2 up
set_rule -
passes "the node joins after its conversion" within 60 is_up 1
is "$(cat "$mnt/new")" blue "the write is kept"
unmount_store
finish
