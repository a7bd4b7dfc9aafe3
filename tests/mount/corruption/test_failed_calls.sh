#!/usr/bin/env bash
# Goal: a file call that fails during a mount is never taken for a missing file. The mount may fail, but the next one
# finds the store as it was. The store has one node, so that no other copy hides a loss.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/disk_faults.sh"
request_timeout_ms=30000
random_bytes 300000 >"$work/data"

survives() { # NAME [OPTIONS]
  mount_store "${2-}"
  passes "$1" cmp "$work/data" "$mnt/file"
  unmount_store
}

mount_store nodes=1 && cp "$work/data" "$mnt/file" && unmount_store && save_store closed || exit 1

for file in replica.db replica.db-data; do
  restore_store closed
  mount_during_fault "" t $ENOMEM "*/$file"
  survives "every stat of $file fails"
done

restore_store closed
mount_store && echo acknowledged >"$mnt/recent" && crash_store || exit 1
mount_during_fault "" t $ENOMEM "*/replica.db-[rm][ei][dr]*"
mount_store
is "$(cat "$mnt/recent")" acknowledged "every stat of the redo log fails"
unmount_store

# A salvage was interrupted after it had deleted the old database.
restore_store closed
mkdir "$store/node-1/replica.new"
mv "$store"/node-1/replica.db{,-meta,-pages} "$store/node-1/replica.new"
save_store interrupted
mount_during_fault "" m $ENOMEM "*/node-1/replica.db" 0 1
survives "the rename that completes a salvage fails"
restore_store interrupted
mount_during_fault "" t $ENOMEM "*/replica.new"
survives "every stat of the salvage's directory fails"

restore_store closed
mount_during_fault "node1=$work/moved" t $ENOMEM "*/node-1/replica.db"
survives "every stat of the replica fails while its node is moved" "node1=$work/moved"

# Only store.conf knows where the replica is now.
for skipped in 0 1 2 3 4 5; do
  mount_during_fault "node1=$work/moved-$skipped" r $EIO "*/store.conf" $skipped 1
  survives "read $((skipped + 1)) of store.conf fails while a node is moved" "node1=$work/moved-$skipped"
done

rm -r "$store"
mount_store nodes=6,replicas=6 && unmount_store || exit 1
mount_during_fault "" o $ENOMEM "*/store.conf" 0 1
is "$(grep -E '^(nodes|replicas)=' "$store/store.conf" | xargs)" "nodes=6 replicas=6" \
  "a failed open of store.conf does not select the default layout"
finish
