#!/usr/bin/env bash
# Goal: an unlinked file that cannot be removed during an outage is removed when the outage ends, and files that are
# still open stay.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mkdir "$work/disk1" "$work/disk2"
mount_store "faults,history=0,node1=$work/disk1/node,node2=$work/disk2/node" || exit 1
uses() { [ "$(sed -n 's/^quorumfs_value_bytes //p' "$mnt/.quorumfs/metrics")" = "$1" ]; } # BYTES

random_bytes 200000 >"$mnt/closed"
echo open >"$mnt/open"
exec 7<"$mnt/closed" 8<"$mnt/open"
rm "$mnt/closed" "$mnt/open"
passes "unlinked files take space while they are open" within 60 uses 200005
for node in 1 2 3; do set_state $node crash; done
has_no_quorum() { ! touch "$mnt/probe" 2>/dev/null; }
within 60 has_no_quorum || not_ok "the store loses its quorum"
exec 7<&-
passes "the removal fails during the outage" within 60 grep -q "cleanup of an unlinked file" "$work/log"
for node in 1 2 3; do set_state $node up; done
passes "the closed file is removed after the outage" within 60 uses 5
is "$(cat <&8)" open "the file that is still open stays"

# The next start refuses writes, because the last write is not durable and two nodes are missing.
within 60 is_durable
echo 600000ms >"$mnt/.quorumfs/nodes/5/delay"
echo recent >"$mnt/last"
kill_daemon
exec 8<&-
mv "$work/disk1" "$work/away1"
mv "$work/disk2" "$work/away2"
mount_store || exit 1
passes "the store starts without accepting writes" has_no_quorum
mv "$work/away1" "$work/disk1"
mv "$work/away2" "$work/disk2"
# This file is usually unlinked before the search for old ones is repeated.
writes_new() { { echo new >"$mnt/new"; } 2>/dev/null; }
within 60 writes_new || not_ok "the store accepts writes again"
exec 8<"$mnt/new"
rm "$mnt/new"
passes "a file that the previous mount left behind is removed when the nodes return" within 60 uses 11
is "$(cat <&8)" new "a file that was unlinked in this mount stays"
exec 8<&-
finish
