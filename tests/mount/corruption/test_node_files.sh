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
survives "the lock files are joined"

restore closed
ln -f "$store/node-3/replica.db" "$store/node-1/replica.db"
survives "two nodes share a database file"

mount_store || exit 1
head -c 200000 /dev/urandom >"$mnt/large"
sync "$mnt"
kill_daemon
rm -r "$work/killed" "$work/closed" && cp -a "$store" "$work/killed"
mount_store || exit 1
unmount_store
cp -a "$store" "$work/closed"
checksums() { (cd "$1" && find . -type f -exec cksum {} + | sort); }
for state in closed killed; do
  before=$(checksums "$work/$state")
  rm -r "$store" && cp -al "$work/$state" "$store"
  survives "all files are hard links to those of a $state store"
  mount_store history=1h || exit 1
  write_all changed
  unmount_store
  is "$(checksums "$work/$state")" "$before" "the $state store is unchanged"
done
finish
