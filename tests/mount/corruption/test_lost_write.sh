#!/usr/bin/env bash
# Goal: after one node has lost writes, which leaves it with an older but valid state, a read returns no bytes that the
# file never had, and the mount shows the newest state as soon as a repair has restored it.
#
# The node that a read asks first depends on the key, so there are several files of each kind.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
db=$store/node-1/replica.db
old_db=$work/old-store/node-1/replica.db
copies=(1 2 3 4 5 6)
PAGES=${PAGES:-$(sized 1 3)} # Number of pages that are put back, one at a time.

# write_at FILE OFFSET BYTES: overwrites a range of the file with the start of $work/fresh, in a single write.
write_at() { dd if="$work/fresh" of="$1" bs="$3" count=1 seek="$2" oflag=seek_bytes conv=notrunc status=none; }
create_files() { # DIRECTORY
  local i
  for i in "${copies[@]}"; do
    cp "$work/first" "$1/updated$i"
    cp "$work/first" "$1/patched$i"
    cp "$work/first" "$1/sparse$i"
    truncate -s 1M "$1/sparse$i"
    echo "old" >"$1/small$i"
    echo "deleted" >"$1/deleted$i"
    echo "old" >"$1/recreated$i" && rm "$1/recreated$i"
  done
}
create_replaced_files() { for i in "${copies[@]}"; do cp "$work/first" "$1/replaced$i"; done; }
change_files() { # DIRECTORY
  local i
  for i in "${copies[@]}"; do
    write_at "$1/updated$i" 65536 131072
    python3 -c 'import os, sys; os.pwrite(os.open(sys.argv[1], os.O_RDWR), b"p" * 8192, 61440)' "$1/patched$i"
    write_at "$1/sparse$i" 524288 131072
    cp "$work/fresh" "$1/replaced$i"
    head -c 1000 "$work/fresh" >"$1/small$i"
    rm "$1/deleted$i"
    echo "new" >"$1/recreated$i"
  done
}
save_store() { within 60 is_durable && unmount_store && cp -a "$store" "$work/$1"; }
# mount_after COMMAND...: mounts the store in its newest state, after the command has damaged it.
mount_after() {
  ! daemon_runs || unmount_store
  rm -r "$store" && cp -a "$work/new-store" "$store" && "$@" || exit 1
  mount_store "${options-}" || exit 1
}
# undo_on SQL NODE...: runs a statement on these nodes, with their older database attached as `old`.
undo_on() {
  local node
  for node in "${@:2}"; do
    edit_replica "$node" "attach '$work/old-store/node-$node/replica.db' as old; $1" || return
  done
}
# These edits leave valid checksums, so that only a comparison of replicas notices them.
undo_chunk_rows() { undo_on "delete from chunk where seq > (select max(seq) from old.chunk)" "$@"; }
undo_records() { undo_on "replace into record select * from old.record" "$@"; }
lose_page() { dd if="$old_db" of="$db" bs=4096 count=1 skip="$1" seek="$1" conv=notrunc status=none; }
# lose_table NAME: puts back all older pages of a table of node 1, and of its indexes.
lose_table() {
  local page
  for page in $(sqlite3 "file:$old_db?immutable=1" \
    "select pageno - 1 from dbstat join sqlite_schema using (name) where tbl_name = '$1'"); do
    lose_page "$page" || return
  done
  not cmp -s "$db" "$work/new-store/node-1/replica.db"
}

# outdated KIND...: prints the files of these kinds that do not read as their newest version. It lists no directory.
outdated() {
  local kind i
  for kind; do
    for i in "${copies[@]}"; do
      if [ -e "$mnt/$kind$i" ] || [ -e "$work/new/$kind$i" ]; then
        cmp -s "$mnt/$kind$i" "$work/new/$kind$i" || echo "$kind$i"
      fi
    done
  done
}
large=(updated patched sparse replaced)
all=("${large[@]}" small deleted recreated)
is_current() { [ -z "$(outdated "${all[@]}")" ]; }
# The kernel's caches are dropped in the background. Without that, they would be valid for an hour.
becomes_current() { within 20 is_current; is_empty "$(outdated "${all[@]}")" "$1"; }

random_bytes 300000 >"$work/first"
random_bytes 400000 | tail -c 250000 >"$work/fresh"
mkdir "$work/new"
create_files "$work/new"
change_files "$work/new"

# The snapshot keeps the older chunks of the files that are changed in place. Those of the replaced files are deleted.
mount_store nodes=3,replicas=3,history=0 || exit 1
create_files "$mnt"
mkdir "$mnt/.quorumfs/snapshots/before"
create_replaced_files "$mnt"
save_store old-store
mount_store || exit 1
change_files "$mnt"
mkdir "$mnt/.quorumfs/snapshots/after"
save_store new-store

# ---- reads ----
cp -a "$work/new" "$work/expected"
for damage in "lose_table chunk" "undo_chunk_rows 1"; do
  mount_after "${damage% *}" "${damage#* }"
  is_empty "$(outdated "${large[@]}")" "large files are read correctly although a node lacks their newest chunks"
  mount_after "${damage% *}" "${damage#* }"
  for i in "${copies[@]}"; do write_at "$mnt/updated$i" 70000 10 && write_at "$work/expected/updated$i" 70000 10; done
  passes "a write to part of a chunk does not build on an older chunk" diff -r -x .quorumfs "$mnt" "$work/expected"
done

mount_after lose_table record
is_empty "$(outdated "${all[@]}")" "all files are read correctly although a node has the older pages of their records"
mount_after undo_records 1
is_empty "$(outdated "${large[@]}" recreated)" \
  "large files and recreated files are read correctly although a node has their older records"
mount_after undo_records 1
ls -l "$mnt" >/dev/null
is_empty "$(outdated "${large[@]}" small)" \
  "a file is not read in an older version than the one that a listing has shown"

mount_after cp "$old_db-data" "$db-data"
is_empty "$(outdated "${all[@]}")" "all files are read correctly although a node has an older chunk file"

mapfile -t pages < <(cmp -l "$old_db" "$work/new-store/node-1/replica.db" 2>/dev/null |
  awk '{ print int(($1 - 1) / 4096) }' | uniq |
  shuf -n "$PAGES" --random-source="$work/first")
for page in "${pages[@]}"; do
  mount_after lose_page "$page"
  is_empty "$(outdated "${all[@]}")" "all files are read correctly although a node has an older page"
  passes "a scrub repairs that node" "$QUORUMFS" scrub "$mnt"
  becomes_current "all files are current after that scrub"
done

mount_after undo_on "delete from chunk where idx = 1" 1 2 3
fails_with 1 "Input/output error" "a chunk that all nodes lack is not taken for a hole" cat "$mnt/replaced1"
output=$("$QUORUMFS" scrub "$mnt")
is $? 1 "scrub fails if all nodes lack a chunk"
has "$("$QUORUMFS" status --json "$mnt")" '"replaced1"' "and status then names the file"
has "$output" "unrecoverable in" "scrub counts it as unrecoverable"

# No replica contradicts another, so only the row sums show these losses. The loss above must not hide the first one.
rm "$mnt"/{updated,patched,sparse,replaced}?
within 60 is_durable
for kind in "after an earlier loss" "in a new daemon"; do
  lose_file=(undo_on "delete from record where name = 'small1'" 1 2 3)
  if [ "$kind" = "in a new daemon" ]; then mount_after "${lose_file[@]}"; else "${lose_file[@]}"; fi
  fails_with 1 "files may be missing" "scrub fails if all nodes have lost a record, $kind" "$QUORUMFS" scrub -q "$mnt"
  has "$(cat "$mnt/.quorumfs/status")" "files may be missing" "status keeps the warning, $kind"
  passes "the next scrub finds no further loss, $kind" "$QUORUMFS" scrub "$mnt"
done

# ---- caches ----
# Two nodes lose the writes and the third is down, so that every read certainly returns the older state. Storing an
# atime would be a new write of that state.
options=noatime
mount_after undo_records 1 2
set_state 3 down
in_snapshot=$mnt/.quorumfs/snapshots/after/small1
is "$(cat "$mnt/small1" "$in_snapshot" "$mnt/deleted1")" $'old\nold\ndeleted' "files are read in their older versions"
passes "a recreated file looks absent" not test -e "$mnt/recreated1"
outdated "${all[@]}" >/dev/null
exec 5<>"$mnt/small1"
set_state 3 up
within 60 is_up 3
passes "a repair restores the records" "$QUORUMFS" scrub --quick "$mnt"
is "$(stat -c %s "$mnt/small1")" 1000 "a file has its newest size after the repair"
passes "a descriptor that was opened before the repair reads the newest version" cmp - "$work/new/small1" <&5
becomes_current "no outdated attribute, page, name or absence stays cached"
passes "the snapshot has the right version after the repair" within 20 cmp "$in_snapshot" "$work/new/small1"
echo more >&5
is "$(tail -c 5 "$mnt/small1")" more "the descriptor can still be written"
exec 5>&-

mount_after undo_chunk_rows 1 2
set_state 3 down
is "$(outdated updated | wc -l)" ${#copies[@]} "older chunks are read while no available node has the newer ones"
set_state 3 up
within 60 is_up 3
passes "a repair restores the chunks" "$QUORUMFS" scrub --quick "$mnt"
becomes_current "no older chunk stays cached"
options=

# A rebuild corrects the rows without knowing which of them were outdated.
mount_after undo_records 1
outdated "${all[@]}" >/dev/null
set_state 1 down
passes "the outdated node is evicted" "$QUORUMFS" nodes "$mnt" 1 evict
set_state 1 up
within 60 is_up 1
becomes_current "nothing that the node has served stays cached after it is rebuilt"

# ---- a bad disk as the only available replica ----
unmount_store
rm -r "$store" "$work"/{old,new}-store
mount_store nodes=3,replicas=2,history=0 || exit 1
for name in full{1..12}; do echo value >"$mnt/$name"; done
save_store old-store
mount_store || exit 1
for name in lost{1..12}; do echo value >"$mnt/$name"; done
save_store new-store
mount_after lose_table record
set_state 2 down
emptied=()
for name in full{1..12} new{1..12}; do
  if (: >"$mnt/$name") 2>/dev/null; then emptied+=("$name"); fi
done
for name in lost{1..12}; do echo more >>"$mnt/$name"; done 2>/dev/null
set_state 2 up
within 60 is_up 2
passes "a scrub repairs the disk after the outage" "$QUORUMFS" scrub "$mnt"
is "$(cd "$mnt" && stat -c %s "${emptied[@]}" 2>&1 | sort -u)" 0 \
  "the acknowledged truncations and creations have taken effect"
is "$(head -qn1 "$mnt"/lost{1..12} | sort -u)" value "no append has replaced a file that the disk had lost"
finish
