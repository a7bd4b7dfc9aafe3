#!/usr/bin/env bash
# Goal: a small write inside a large file is stored as a patch of the same size, survives kill -9, and is compacted into
# its chunk once that has four patches. Compaction is invisible to readers and snapshots, and changes no time or
# timestamp.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
options=nodes=3,replicas=3,noatime,snapshot_interval=3600000ms

# update FILE COUNT SEED [PID]: makes COUNT writes of 8 KiB to FILE in the mount and to its reference copy. If PID is
# given, it kills that process immediately afterwards.
update() {
  python3 - "$mnt/$1" "$work/$1" "${@:2}" <<'END'
import os, random, sys
files, draw = [os.open(path, os.O_WRONLY) for path in sys.argv[1:3]], random.Random(sys.argv[4])
size = os.fstat(files[1]).st_size
for _ in range(int(sys.argv[3])):
    page, offset = draw.randbytes(8192), draw.randrange(size - 8192)
    for file in files:
        os.pwrite(file, page, offset)
if len(sys.argv) > 5:
    os.kill(int(sys.argv[5]), 9)
END
}
make_file() { random_bytes 1048576 >"$work/$1" && cp "$work/$1" "$mnt/$1"; }
is_right() { dd if="$mnt/$1" iflag=direct bs=1M status=none | cmp - "$work/${2:-$1}"; }
# Queries the patches on node 1 that compaction has not yet replaced with a whole chunk. The view shows versions as
# text, which must not be compared as such: the first version with 12 digits appears in the third epoch.
uncompacted() {
  wait_for_tables
  sql 1 "select $1 from chunks p where patch_offset is not null and
    not exists (select 1 from chunks w where w.patch_offset is null and
         (w.object_unique, w.idx) = (p.object_unique, p.idx) and
         cast(w.version as integer) > cast(p.version as integer)) ${2-}"
}
all_compacted() { [ -z "$(uncompacted idx 'group by object_unique, idx having count(*) >= 4')" ]; }
version() {
  stat -c '%s %b %y %z' "$mnt/$1" && getfattr --absolute-names --only-values -n user.quorumfs.version "$mnt/$1"
}

mount_store $options,history=0 || exit 1
make_file file
update file 200 1
before=$(version file)
passes "a file has the right content after small in-place writes" is_right file
passes "the patches of a file are compacted" within 60 all_compacted
has_only_needed_rows() { [ "$(sql 1 'select count(*) from chunks')" = $((16 + $(uncompacted 'count(*)'))) ]; }
passes "the rows that compaction has replaced are removed" within 60 has_only_needed_rows
passes "the file reads the same after compaction" is_right file
is "$(version file)" "$before" "compaction does not change the file's size, times or timestamp"

update file 50 2
mv "$mnt/file" "$mnt/moved"
passes "the patches of a renamed file are compacted" within 60 all_compacted
mv "$mnt/moved" "$mnt/file"

truncate -s 1M "$mnt/sparse" "$work/sparse"
update sparse 200 3
passes "a sparse file has the right content after small in-place writes" is_right sparse
passes "the patches of a sparse file are compacted" within 60 all_compacted
passes "the sparse file reads the same after compaction" is_right sparse
rm "$mnt/sparse"

# The fourth patch of chunk 1 shows that compaction has run, and has passed over chunk 0.
make_file few
poke() { for dir in "$mnt" "$work"; do printf x | dd of="$dir/few" bs=1 seek="$1" conv=notrunc status=none; done; }
patches_of_few() { [ "$(uncompacted "idx || ':' || count(*)" 'and bytes = 1 group by idx')" = "$1" ]; }
for offset in 1 2 3 70001 70002 70003 70004; do poke $offset; done
passes "a chunk with three patches is not compacted" within 60 patches_of_few 0:3
kill_daemon
mount_store $options,history=0 || exit 1
poke 4
passes "the patches from before a crash count towards the four" within 60 patches_of_few ""
passes "the file with few patches has the right content" is_right few
rm "$mnt/few"
has_one_object() { [ "$(sql 1 'select count(distinct object_unique) from chunks')" = 1 ]; }
within 60 has_one_object

update file 2000 4 "$daemon"
kill_daemon
mount_store $options,history=1d || exit 1
passes "every in-place write survives kill -9" is_right file
is "$(uncompacted 'max(bytes)')" 8192 "a patch stores only the bytes of its write"
passes "no chunk has more than 16 patches" \
  test "$(uncompacted 'count(*)' 'group by idx order by 1 desc limit 1')" -le 16
passes "several patches share a block of the data file" test "$(uncompacted 'max(slot)')" -gt 0
passes "gc succeeds on a store with patches" within 60 "$QUORUMFS" gc "$mnt"
passes "scrub finds no fault in a store with patches" within 60 "$QUORUMFS" scrub "$mnt"
passes "the patched file is intact after gc and scrub" is_right file

mkdir "$mnt/.quorumfs/snapshots/patched"
cp "$work/file" "$work/then"
update file 400 5
passes "later writes compact the patches that a crash left behind" within 60 all_compacted
passes "the file is intact after the leftover patches are compacted" is_right file
passes "a snapshot with the old patches is intact after compaction" \
  cmp "$mnt/.quorumfs/snapshots/patched/file" "$work/then"

set_state 1 down
update file 100 6
set_state 1 up
passes "a node that missed patches catches up" within 60 is_up 1
passes "the node that caught up has the right content of the patched file" \
  within 60 cmp "$mnt/.quorumfs/nodes/1/keys/file" "$work/file"

update file 20 7
unmount_store
mount_store $options || exit 1
passes "the patched file is intact after a remount" is_right file
unmount_store

mount_shared_disk 120m
mount_store $options,history=0 || exit 1
random_bytes 16777216 >"$work/long" && cp "$work/long" "$mnt/long"
passes "in-place writes do not fill a small disk with patches" update long 3000 8
passes "the file on the small disk has the right content" is_right long
finish
