#!/usr/bin/env bash
# Goal: sectors that stay unreadable are repaired from other nodes. A file that is unreadable everywhere is reported,
# can be removed, and holds up only a shrink, which says why. A node can move off a disk with bad sectors.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/disk_faults.sh"
request_timeout_ms=30000
export keys=20

# spoil FILE OFFSET: makes that sector unreadable.
spoil() { printf '<bad sector>' | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }
# spoil_file NAME COPIES: does so for the data of a file, on the last COPIES nodes that have it.
spoil_file() {
  local data
  for data in $(grep -l "data of $1" "$store"/node-*/replica.db-data | tail -n "$2"); do
    spoil "$data" "$(grep -abom1 "data of $1" "$data" | cut -d: -f1)"
  done
}
status_has() { "$QUORUMFS" status "$mnt" | grep -qF "$1"; }
has_nodes_left() { [ "$(find "$store" -name replica.db | wc -l)" -eq "$1" ]; }

create_store() {
  rm -rf "$store"
  mount_store compression=none && write_all value || exit 1
  for name in once a b c d e f; do
    { random_bytes 1000 && echo "data of $name" && random_bytes 100000; } >"$work/$name"
    cp "$work/$name" "$mnt/$name"
  done
  mkdir "$mnt/.quorumfs/snapshots/keep"
  unmount_store && [ -z "$(chunks_in_rows)" ]
}
within 120 create_store && save_store intact || exit 1
fault b $EIO /

spoil_file once 1
mount_store
passes "a scrub repairs a bad sector on one node" "$QUORUMFS" scrub "$mnt"
passes "the file is intact" cmp "$work/once" "$mnt/once"
unmount_store

for name in a b c d e f; do spoil_file $name 3; done
mount_store
"$QUORUMFS" scrub "$mnt" >/dev/null 2>&1
is $? 1 "a scrub ends, and reports the files that no node can read"
passes "gc does not wait for them" "$QUORUMFS" gc "$mnt"
within 60 test -s "$store/unreadable"
crash_store
mount_store
passes "status remembers them after a crash" within 60 status_has "delete them: "
is "$(within 60 eval '[ "$(status_number lost_files)" -eq 6 ]' && echo all)" all "it counts all of them"
unmount_store

mount_store nodes=1,replicas=1
passes "a shrink names a file that it waits for, and the way out" within 60 status_has \
  "; if that stays unreadable, delete the file and delete the snapshot keep and run 'quorumfs gc --history MOUNTPOINT'"
fails_with 1 "a disk to read " "so does gc" "$QUORUMFS" gc "$mnt"
passes "an unreadable file can be overwritten" cp "$work/once" "$mnt/a"
passes "the others can be removed" rm "$mnt"/[b-f]
passes "the shrink then names the snapshot" within 60 status_has "stays unreadable, delete the snapshot keep and"
passes "no node was removed meanwhile" has_nodes_left 5
rmdir "$mnt/.quorumfs/snapshots/keep"
"$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
passes "it ends after that advice was followed" within 60 has_nodes_left 1
passes "the saved list of unreadable data goes too" within 60 test ! -e "$store/unreadable"
passes "the other files are intact" read_all value
unmount_store

# A node cannot open while one of these places is unreadable.
for place in replica.db:200 replica.db-wal:8 replica.db-redo:8; do
  file=${place%:*}
  restore_store intact
  rm -rf "$work/moved"
  mount_store && write_all newer && sync "$mnt" || exit 1
  # After a crash the WAL may have the database's first page too, and the node then repairs itself without a move.
  if [ "$file" = replica.db ]; then unmount_store; else crash_store; fi || exit 1
  # The mirror of the redo log would repair it, if the crash happened to leave synced entries there.
  [ "$file" != replica.db-redo ] || rm -f "$store/node-2/replica.db-mirror"
  spoil "$store/node-2/$file" "${place#*:}"
  mount_store
  passes "a bad sector in $file: status advises a move" within 60 status_has "remount with -o node2=NEW-DIR"
  unmount_store
  mount_store "node2=$work/moved"
  passes "a bad sector in $file: the node works after the move" within 60 is_up 2
  passes "a bad sector in $file: all files are intact" read_all newer
  unmount_store
done
finish
