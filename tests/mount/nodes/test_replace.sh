#!/usr/bin/env bash
# Goal: a store that waits for two nodes after a crash says so, and says what is at risk. It continues without loss if
# their disks return late, and after one command if they do not. `status` also names an injected fault as the cause.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
q() { "$QUORUMFS" "$@"; }
count() { cat "$mnt/$1"{1..30} 2>/dev/null | wc -l; }
write() { for i in {1..30}; do echo value >"$mnt/$1$i" || return; done; }
is_healthy() { q status "$mnt" >/dev/null; }
says() { grep -q "$1" "$mnt/.quorumfs/status"; }

# The new files cannot become durable on all their replicas, because node 5 receives them slowly.
crash_and_lose_two() { # PREFIX
  echo 600000ms >"$mnt/.quorumfs/nodes/5/delay"
  write "$1"
  kill_daemon
  mv "$store"/node-{1,2} "$work/"
}

mount_store faults || exit 1
start=$(date +%s)
write old && within 60 is_durable
fails_with 1 "node 2 cannot be evicted while it is in use" "replace refuses a node that is up" \
  q nodes "$mnt" 2 replace --force
at_risk=$(date +%s)
crash_and_lose_two late
output=$(q mount -o "store=$store,timeout=${request_timeout_ms}ms" "$mnt" 2>&1)
has "$output" "until nodes 1 and 2 return with their data; nodes 1 and 2 are empty" \
  "mount says what the store waits for"
is "$(grep -c "being rebuilt\|rebuilding" <<<"$output")" 0 "and does not claim that they are being rebuilt"
has "$output" "put them back" "and that the nodes can be brought back"
has "$output" "nodes $mnt 1 2 replace --force" "and names the command that continues without them"
since=$(date -d "$(sed -n 's/.*the writes since \([^,]*\), even synced ones.*/\1/p' <<<"$output")" +%s)
passes "the writes at risk include all that were not durable" \
  test "$start" -le "$since" -a "$since" -le "$((at_risk + 1))"
passes "status does not claim that the nodes are being rebuilt" not says "being rebuilt\|rebuilding"
fails_with 1 "no node was changed: node 1 was not evicted, because that may discard the writes since" \
  "without --force, replace states the loss" q nodes "$mnt" 1 2 replace
fails_with 1 "no node was changed: node 3 cannot be evicted" "one node that is in use stops the whole command" \
  q nodes "$mnt" 1 2 3 replace --force
fails_with 2 "no node 9" "so does one that does not exist" q nodes "$mnt" 1 9 replace --force
fails_with 1 "no node was changed: node 1 was not evicted, because that may discard the writes since" \
  "evict states the loss of several nodes too" q nodes "$mnt" 1 2 evict
fails_with 0 "this may discard the writes since" "a dry run states the loss" \
  q nodes "$mnt" 1 2 replace --force --dry-run
passes "the refusals evict nothing" not says evicted
q umount "$mnt" >/dev/null && rm -r "$store"/node-{1,2} && mv "$work"/node-{1,2} "$store/"
mount_store faults || exit 1
is "$(count old) $(count late)" "30 30" "disks that return late lose nothing"

within 60 is_healthy && within 60 is_durable
crash_and_lose_two lost
mount_store faults || exit 1
passes "the store waits again" says "^CANNOT WRITE"
has "$(q nodes "$mnt" 2 replace --force 2>&1)" "the store still waits for node 1;" \
  "replacing one of the nodes names the other"
passes "and status does not claim that it is being rebuilt" not says "being rebuilt\|rebuilding"
passes "replace --force continues without the two nodes" "$QUORUMFS" nodes "$mnt" 1 2 replace --force
passes "the store accepts writes" write new
is "$(count old) $(count late)" "30 30" "and has every write that was durable on all its replicas"
passes "both nodes are rebuilt" within 60 says "all 5 nodes are up"
q nodes "$mnt" 4 down
passes "replace needs no --force if nothing can be lost" q nodes "$mnt" 4 replace
unmount_store

request_timeout_ms=1000
mount_store faults || exit 1
within 60 says "all 5 nodes are up"
q partition "$mnt" '1 2 | 3 4 5'
passes "status shows at once that a partition has cut off the majority" \
  says "^CANNOT WRITE: node 3 failed: .* injected partition"
q partition "$mnt" heal
within 60 says "all 5 nodes are up"
q partition "$mnt" '1 2 3 4 | 5'
is_named() { echo x >"$mnt/new1"; says "node 5 failed: it is cut off by an injected partition"; }
passes "status names an injected partition" within 60 is_named
is "$(grep -c "partition $mnt heal" "$mnt/.quorumfs/status") $(grep -c "check that the disk" "$mnt/.quorumfs/status")" \
  "1 0" "and advises healing it, not checking a disk"
q partition "$mnt" heal
unmount_store

# Node 1 remembers that nodes 1 and 2 are in sync. Only nodes 2 and 3 know that this has changed.
request_timeout_ms=30000
rm -r "$store" "$work"/node-{1,2}
mount_store faults,nodes=3,replicas=3 || exit 1
q nodes "$mnt" 3 down >/dev/null && write old && within 60 is_durable
q nodes "$mnt" 1 crash >/dev/null && q nodes "$mnt" 3 up >/dev/null
within 60 write unseen
unmount_store
mv "$store"/node-{2,3} "$work/"
mount_store faults || exit 1
has "$(q nodes "$mnt" 3 replace --force 2>&1)" "the store still waits for node 2;" \
  "a replaced node does not complete a majority while another node is missing"
is "$(count old)" 0 "and the outdated node serves nothing"
q umount "$mnt" >/dev/null && rm -r "$store/node-2" && mv "$work/node-2" "$store/"
mount_store faults || exit 1
within 60 says "all 3 nodes are up"
is "$(count old) $(count unseen)" "30 30" "so the missing node can return with every write"
unmount_store

# With a replica on every node no key loses all its replicas, but the last writes may be lost.
mount_store faults || exit 1
write last && kill_daemon
rm -r "$store"/node-{2,3}
mount_store faults || exit 1
q nodes "$mnt" 2 3 replace --force >/dev/null 2>&1
passes "status warns of the loss as soon as a lost majority has been replaced" says "files may be missing"
finish
