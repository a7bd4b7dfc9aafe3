#!/usr/bin/env bash
# Goal: read errors that hit all nodes at once, and then pass, destroy nothing: not during a read, a start, a salvage,
# a recovery, a move or a shrink.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/disk_faults.sh"
request_timeout_ms=30000
export keys=40
random_bytes 6M >"$work/data" # One check of each chunk a second would take minutes.
{ random_bytes 300000 | tee "$work/change" && tail -c +300001 "$work/data"; } >"$work/newer"

is_intact() { read_all value && cmp "${1:-$work/data}" "$mnt/file"; }
survives() { # NAME [OPTIONS [FILE]]
  mount_store "${2-}"
  passes "$1: all files are intact" is_intact "${3-}"
  is_empty "$(find "$store" -ignore_readdir_race -name 'replica.damaged*')" "$1: no replica was set aside"
  passes "$1: a scrub finds no loss" "$QUORUMFS" scrub "$mnt"
  unmount_store
}
logs() { grep -q "$1" "$work/log"; }
has_lost_files() { [ "$(status_number lost_files)" -eq "$1" ]; }
start() { restore_store closed && : >"$work/log"; }

mount_store && write_all value && cp "$work/data" "$mnt/file" && unmount_store && save_store closed || exit 1

mount_store
fault r $EIO "*/replica.db-data"
fails_with 1 "Input/output error" "a file cannot be read while the disk fails" cat "$mnt/file"
passes "status reports it" within 60 has_lost_files 1
"$QUORUMFS" scrub "$mnt" >/dev/null 2>&1
fault -
passes "the report ends soon after the disk is back" within 60 has_lost_files 0
passes "the file can be read again" cmp "$work/data" "$mnt/file"
unmount_store
survives "a read"

start
mount_store
fault t $EIO "$store*"
says() { echo x >"$mnt/other"; "$QUORUMFS" status "$mnt" >"$work/status"; grep -q "$1" "$work/status"; }
passes "status reports failed stat calls as I/O errors" within 60 says "store's directory returns I/O errors"
within 60 says "CANNOT WRITE"
passes "it calls nothing missing or deleted" not grep "missing\|deleted" "$work/status"
fault -
passes "the nodes return" within 60 says ^HEALTHY
passes "without a rewrite of their databases" not logs "rewrote its database"
unmount_store
survives "a stat"

start
mount_during_fault "" r $EIO "*/replica.db"
survives "a start"

start
mount_store
fault r $EIO "*/replica.db"
"$QUORUMFS" scrub "$mnt" >/dev/null 2>&1 &
within 60 logs "I/O error\|fails to read\|malformed\|corrupt"
fault -
wait $!
unmount_store
survives "a scrub"

start
mount_store
# The daemon is killed before the write is durable.
python3 -c 'import os, sys
os.write(os.open(sys.argv[1], os.O_WRONLY), open(sys.argv[2], "rb").read())
os.kill(int(sys.argv[3]), 9)' "$mnt/file" "$work/change" "$daemon"
crash_store
mount_during_fault "" r $EIO "*/replica.db-data"
survives "a recovery" "" "$work/newer"

start
moves=$(printf "node%d=$work/moved-%d," 1 1 2 2 3 3 4 4 5 5)
fault r $EIO "*/replica.db-data"
has "$("$QUORUMFS" mount -q -o "${moves}store=$store" "$mnt" 2>&1)" "may hold the last copy" \
  "a move of all nodes is refused"
fault r $EIO "*/*-[12]/replica.db*"
has "$("$QUORUMFS" mount -q -o "${moves}store=$store" "$mnt" 2>&1)" "may hold the last copy" \
  "so is a move that cannot read a write quorum"
fault r $EIO "*/*-[45]/replica.db*" 12 100000 # The outage begins on the way, and hits the copies too.
"$QUORUMFS" mount -q -o "${moves}store=$store" "$mnt" 2>/dev/null && "$QUORUMFS" umount -q "$mnt"
fault -
is_empty "$(find "$work" -ignore_readdir_race -path '*/moved-*/replica.db')" \
  "a refused move leaves no copy that a later one could adopt"
survives "a move" "${moves%,}"

start
fault r $EIO "*/replica.db-data"
mount_store nodes=1,replicas=1
shrink_waits() { grep -q 'waiting for a disk to read file' "$mnt/.quorumfs/status"; }
has_shrunk() { [ ! -e "$store/node-2" ]; }
within 60 eval 'shrink_waits || has_shrunk'
fault -
passes "a shrink ends once the disk is back" within 60 has_shrunk
unmount_store
survives "a shrink"

# The shrink may have put all chunks into the database, as repairs.
mount_store && cp "$work/data" "$mnt/second" && unmount_store && test -s "$store/node-1/replica.db-data" || exit 1
# This mount waits 20 seconds for the errors to pass.
fault r $EIO "*/replica.db-data"
has "$("$QUORUMFS" mount -q -o "node1=$work/only,store=$store" "$mnt" 2>&1)" "may hold the last copy" \
  "the move of an only copy is refused if a whole file cannot be read"
fault -

# With one node, nothing else could restore a replica that was set aside.
corrupt_index 1
save_store damaged
for skipped in 0 1 2 3; do
  restore_store damaged
  fault r $EIO "*/replica.new/replica.db*" $skipped 1
  mount_store && timeout 60 "$QUORUMFS" scrub "$mnt" >/dev/null 2>&1
  fault -
  unmount_store
  survives "read $((skipped + 1)) of a salvage's new database"
done
finish
