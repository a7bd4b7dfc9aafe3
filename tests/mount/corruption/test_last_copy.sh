#!/usr/bin/env bash
# Goal: a node gives up an unusable replica only if the store can spare it (storage/README.md). If all nodes are
# unusable at once, their files keep their names, and the store serves again once the damage is undone. The remedies of
# `status` work, and a single unusable node needs none.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
export keys=10
random_bytes 300K >"$work/large"

fill() { write_all synced && cp "$work/large" "$mnt/large" && sync "$mnt"/*; }
has_all_files() { read_all synced && cmp "$work/large" "$mnt/large"; }
save() { cp -a "$store" "$work/$1"; }
restore() { rm -r "$store" && cp -a "$work/$1" "$store" && : >"$work/log"; }
names() { (cd "$store" && find node-* | sort); }
set_aside() { find "$store" -name 'replica.damaged*' -printf '%h\n' | sed 's/.*-//' | sort -u | xargs; }
are_up() { for node; do is_up "$node" || return; done; }

# are_kept NODE...: succeeds if status reports these nodes as unusable, and saves that report. A later report could
# show a node as starting, because the daemon keeps retrying.
are_kept() {
  "$QUORUMFS" status --json "$mnt" >"$work/status"
  for node; do grep -q "node $node failed: its files are unusable" "$work/status" || return; done
}
remedies() { jq -r '.remedies[]' "$work/status"; }
follow_remedy() { bash -c "$(remedies | sed -n "s/.*$1.* with: //p" | grep . || echo false)"; } # WORDS

# Each kind of damage has a function that causes it in a node's directory, and one that undoes it. The second also gets
# a copy of the directory from before the damage.
damages=(corrupt_redo_log lost_metadata symbolic_link missing_database missing_chunk_file short_chunk_file)

cause_corrupt_redo_log() {
  for log in "$1"/replica.db-{redo,mirror}; do printf XXXX | dd of="$log" bs=1 seek=20 conv=notrunc status=none; done
}
undo_corrupt_redo_log() { cp "$2"/replica.db-{redo,mirror} "$1"; }

# sqlite3 removes the WAL, for which the node would wait before it finds the damage.
cause_lost_metadata() {
  sqlite3 "$1/replica.db" "delete from meta" && rm -f "$1/replica.db-meta" && touch "$1/replica.db-wal"
}
undo_lost_metadata() { cp "$2"/replica.db{,-wal,-meta} "$1"; }

cause_symbolic_link() { mv "$1/replica.db" "$work/${1##*/}.db" && ln -s "$work/${1##*/}.db" "$1/replica.db"; }
undo_symbolic_link() { rm "$1/replica.db" && mv "$work/${1##*/}.db" "$1/replica.db"; }

cause_missing_database() { rm "$1/replica.db"; }
undo_missing_database() { cp "$2/replica.db" "$1"; }

cause_missing_chunk_file() { rm "$1/replica.db-data"; }
undo_missing_chunk_file() { cp "$2/replica.db-data" "$1"; }

cause_short_chunk_file() { truncate -s 4096 "$1/replica.db-data"; }
undo_short_chunk_file() { undo_missing_chunk_file "$@"; }

cause() { for node in "${@:2}"; do "cause_$1" "$store/node-$node" || exit 1; done; } # DAMAGE NODE...
undo() { for node in "${@:2}"; do "undo_$1" "$store/node-$node" "$work/crashed/node-$node" || exit 1; done; }

# A redo log counts as corrupt only if it has lost a synced write that the database lacks. The node proves the sync with
# a marker, which it appends after it has updated the mirror, and before it logs the next write.
kill_after_logged_sync() {
  python3 - "$mnt" "$store" "$daemon" <<'END'
import os, pathlib, signal, sys

mnt, store, daemon = sys.argv[1:]


def reaches_all(suffix, name):
    with open(f"{mnt}/{name}", "w") as file:
        os.fsync(file.fileno())
    logs = [pathlib.Path(f"{store}/node-{node}/replica.db-{suffix}") for node in range(1, 6)]
    return any(all(log.exists() and name.encode() in log.read_bytes() for log in logs) for _ in range(200))


for n in range(1000):
    if reaches_all("mirror", f"synced-{n}.") and reaches_all("redo", f"next-{n}."):
        os.kill(int(daemon), signal.SIGKILL)
        print(f"synced-{n}.")
        sys.exit()
sys.exit("no synced write has reached all logs")
END
}
# A node may move that write into its database just before the kill, and the store is then prepared again.
prepare_crashed_store() {
  rm -rf "$store"
  mount_store replicas=5,history=0 && fill && last=$(kill_after_logged_sync) || exit 1
  reap "$daemon"
  fusermount3 -u -z "$mnt"
  for node in 1 2 3 4 5; do [ "$(sql "$node" "select count(*) from record where name = '$last'")" = 0 ] || return; done
}
within 120 prepare_crashed_store || exit 1
save crashed

for damage in "${damages[@]}"; do
  what="${damage//_/ } on all nodes"
  restore crashed
  cause "$damage" 1 2 3 4 5
  before=$(names)
  mount_store || exit 1
  passes "$what: the nodes fail" within 60 are_kept 1 2 3 4 5
  has "$(remedies)" "keep the files of nodes 1, 2, 3, 4 and 5" "$what: status says to keep their files"
  is "$(remedies | grep -c 'nodes .* replace')" 0 "$what: status does not offer to replace them"
  unmount_store
  is_empty "$(comm -23 <(echo "$before") <(names))" "$what: every file keeps its name"
  is_empty "$(set_aside)" "$what: no replica is set aside"
  undo "$damage" 1 2 3 4 5
  mount_store || exit 1
  passes "$what: all files are served once the damage is undone" has_all_files
  passes "$what: so is the file that was only in the logs" test -e "$mnt/$last"
  unmount_store
done

lacks_wals() {
  "$QUORUMFS" status --json "$mnt" >"$work/status"
  [ "$(remedies | grep -c 'replica.db-wal back')" = 5 ]
}
for suffixes in wal "wal shm redo mirror"; do
  restore crashed
  for suffix in $suffixes; do rm "$store"/node-*/"replica.db-$suffix"; done
  mount_store || exit 1
  passes "without $suffixes: the nodes wait, and status asks for their WALs" within 60 lacks_wals
  is "$(remedies | grep -c 'nodes .* replace')" 0 "without $suffixes: status does not offer to replace them"
  unmount_store
  for node in 1 2 3 4 5; do cp -n "$work/crashed/node-$node"/* "$store/node-$node"; done
  mount_store || exit 1
  passes "without $suffixes: all files are served once the logs are back" has_all_files
  passes "without $suffixes: so is the last one" test -e "$mnt/$last"
  unmount_store
done

restore crashed
for node in 1 2 3 4 5; do sqlite3 "$store/node-$node/replica.db" 'select count(*) from record' >/dev/null; done
mount_store || exit 1
passes "the nodes wait after sqlite3 has saved and removed their WALs" within 60 lacks_wals
touch "$store"/node-{1..5}/replica.db-wal
passes "they start with empty WALs" within 60 are_up 1 2 3 4 5
passes "they have the last file" test -e "$mnt/$last"
unmount_store

restore crashed
rm "$store/node-2/replica.db-wal"
mount_store || exit 1
passes "a node that the store can spare starts without its WAL" within 60 are_up 1 2 3 4 5
passes "no file is lost with that WAL" has_all_files
echo synced >"$mnt/late" && sync "$mnt/late" && wait_for_tables
rm "$store"/node-*/replica.db-wal
have_wals() { "$QUORUMFS" scrub "$mnt"; ls "$store"/node-{1..5}/replica.db-wal && are_up 1 2 3 4 5; }
passes "running nodes replace their deleted WALs" within 60 have_wals
kill_daemon
mount_store || exit 1
is "$(cat "$mnt/late")" synced "they have saved the content of those WALs"
unmount_store

# A salvage creates and removes replica.new, which changes the time of the node's directory.
restore crashed
cause lost_metadata 1 2 3 4 5
mount_store || exit 1
within 60 are_kept 1 2 3 4 5
touch -d @1000000000 "$store/node-1"
set_state 1 down
set_state 1 up 2>/dev/null
passes "a node that is started again fails again" within 60 are_kept 1 2 3 4 5
is "$(stat -c %Y "$store/node-1")" 1000000000 "it does not repeat the salvage"

before=$(names)
passes "the remedy for a store without a usable node creates a new one" follow_remedy "restore your backup"
passes "the new store starts" within 60 are_up 1 2 3 4 5
is_empty "$(comm -23 <(echo "$before") <(store=$store.lost names))" "the files of the old store are kept"
"$QUORUMFS" umount "$mnt" >/dev/null
reap "$daemon"

restore crashed
cause corrupt_redo_log 1 2 3
mount_store || exit 1
passes "a majority of unusable nodes fails" within 60 are_kept 1 2 3
is_empty "$(set_aside)" "their replicas stay in place"
is "$(remedies | grep -o 'quorumfs-extract\|replace --force')" quorumfs-extract "the remedy rescues their files"
passes "the operator replaces them" "$QUORUMFS" nodes "$mnt" 1 2 3 replace --force
passes "all nodes are up after that" within 60 are_up 1 2 3 4 5
is "$(set_aside)" "1 2 3" "the replaced replicas are set aside"
passes "the files of the other nodes are served" has_all_files
passes "the store accepts writes" write_all later
unmount_store

restore crashed
cause lost_metadata 1
mount_store || exit 1
passes "a single unusable node heals without a command" within 60 are_up 1 2 3 4 5
is "$(set_aside)" 1 "its replica is set aside"
unmount_store

restore crashed
cause missing_database 1
mount_store || exit 1
passes "a single node without its database heals without a command" within 60 are_up 1 2 3 4 5
unmount_store

# The node is needed for a majority here, but the only node that is up has every key.
rm -r "$store"
mount_store nodes=3,replicas=3 && fill || exit 1
set_state 3 down
set_state 2 crash
cause symbolic_link 2
set_state 2 up
passes "an unusable node heals while another is down" within 60 is_up 2
passes "all files are served after that" has_all_files
unmount_store

# A majority is not enough: with one replica, the other nodes do not serve every key.
rm -r "$store"
mount_store nodes=3,replicas=1 && fill || exit 1
set_state 2 crash
cause symbolic_link 2
set_state 2 up 2>/dev/null
passes "a node with the only copy of some keys fails in a running store" within 60 are_kept 2
has "$(remedies)" "put the originals back" "status says to undo the damage"
unmount_store
undo symbolic_link 2
mount_store || exit 1
passes "that remedy brings all files back" has_all_files
unmount_store

# The chunk files of the other nodes are no substitute if each value has one replica.
rm -r "$store"
mount_store nodes=2,replicas=1 && fill || exit 1
for i in {1..20}; do cp "$work/large" "$mnt/large-$i"; done
unmount_store
save single
cause missing_chunk_file 2
mount_store || exit 1
passes "a node that lacks the only copy of some chunks fails" within 60 are_kept 2
unmount_store
cp "$work/single/node-2/replica.db-data" "$store/node-2"
mount_store || exit 1
has_all_copies() { for i in {1..20}; do cmp "$work/large" "$mnt/large-$i" || return; done; }
passes "all large values are served once the chunk file is back" has_all_copies
unmount_store
cause missing_chunk_file 2
: >"$store/node-2/replica.db-data"
mount_store || exit 1
passes "an empty chunk file gives them up, and the small files are served" within 60 read_all synced
unmount_store
restore single
cause short_chunk_file 2
mount_store || exit 1
passes "a node whose only copy of some chunks is cut off fails" within 60 are_kept 2
unmount_store
truncate -s "$(grep -oP 'node-2/.* extend it to \K\d+' "$work/log" | tail -1)" "$store/node-2/replica.db-data"
mount_store || exit 1
passes "the size that the log names gives them up" within 60 read_all synced
unmount_store

# One node of two is no majority, so the store never gets to spare the other.
rm -r "$store"
mount_store nodes=2 && fill && unmount_store || exit 1
cause missing_chunk_file 1
mount_store || exit 1
passes "one node of two gets its chunks back from the other" within 60 are_up 1 2
unmount_store
cause missing_database 1
mount_store || exit 1
passes "one node of two fails without its database" within 60 are_kept 1
is "$(remedies | grep -c 'a rebuild begins')" 0 "status promises no rebuild"
passes "the remedy replaces the node" follow_remedy "permanently lost"
passes "all files are served after the replacement" within 60 has_all_files
unmount_store

# Neither a new store nor a move deletes a chunk file that has been separated from its database.
rm -r "$store"
mount_store nodes=1 && fill && unmount_store && mkdir "$work/away" || exit 1
mv "$store"/{store.conf,node-1/replica.db} "$work/away"
rm -f "$store/node-1/store.conf"
fails_with 2 "replica.db is missing" "no store is created over the files of a missing database" \
  "$QUORUMFS" mount -q -o "store=$store" "$mnt"
mv "$work/away/store.conf" "$store" && mv "$work/away/replica.db" "$store/node-1"
mv "$store/node-1/replica.db-data" "$work/away"
fails_with 2 "would be deleted" "a node is not moved over its own chunk file" \
  "$QUORUMFS" mount -q -o "store=$store,node1=$work/away" "$mnt"
mv "$work/away/replica.db-data" "$store/node-1"
mount_store "node1=$work/away" || exit 1
passes "all files are served once they are together again" has_all_files
finish
