#!/usr/bin/env bash
# Goal: one bad stretch of disk does not cost a node's metadata, and a node never takes another node's file for its own.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
keys=400
mount_store nodes=3,replicas=2,history=0 || exit 1
write_all value
sync "$mnt"
wait_for_tables
kill_daemon
cp -a "$store" "$work/killed"
mount_store || exit 1
unmount_store
cp -a "$store" "$work/closed"

restore() { rm -r "$store" && cp -a "$work/$1" "$store"; }
survives() { # NAME
  mount_store || exit 1
  within 60 "$QUORUMFS" scrub "$mnt" && within 60 "$QUORUMFS" status "$mnt" && read_all value
  is $? 0 "$1: the store is healthy, and all files are intact"
  unmount_store
}

for stretch in "14 4" "12 8" "0 20"; do
  restore closed
  for node in 1 2 3; do
    dd if=/dev/zero of="$store/node-$node/replica.db" bs=4096 seek="${stretch% *}" count="${stretch#* }" \
      conv=notrunc status=none
  done
  survives "${stretch#* } pages after page ${stretch% *} are zeroed on every node"
done

restore closed
for node in 1 2 3; do
  for suffix in wal shm synced redo mirror meta; do
    file=$work/killed/node-$((node % 3 + 1))/replica.db-$suffix
    [ ! -e "$file" ] || cp "$file" "$store/node-$node"
  done
done
survives "every node has the logs of another"
is "$(find "$store" -name replica.db-wal.foreign | wc -l)" 3 "the foreign write-ahead logs are set aside"

restore killed
cp "$store/node-2/replica.db-wal" "$store/node-1"
survives "a foreign write-ahead log has replaced a node's own"

# A deduplicator joins the lock files, because all of them hold the last daemon's PID.
restore closed
for node in 1 2 3; do ln -f "$store/lock" "$store/node-$node/replica.lock"; done
mount_store
advises_a_copy() { "$QUORUMFS" status "$mnt" | grep -q 'cp -a --no-preserve=links'; }
passes "status says how to separate joined lock files" within 60 advises_a_copy
unmount_store
mv "$store" "$work/joined" && cp -a --no-preserve=links "$work/joined" "$store"
survives "the joined files were separated"

restore closed
ln -f "$store/node-3/replica.db" "$store/node-1/replica.db"
mount_store || exit 1
passes "status says how to separate a database file that two nodes share" within 60 advises_a_copy
passes "the node that owns the file is up" within 60 is_up 3
read_all value
is $? 0 "the other nodes serve all files"
unmount_store
mv "$store" "$work/linked" && cp -a --no-preserve=links "$work/linked" "$store"
survives "the shared database was separated"
finish
