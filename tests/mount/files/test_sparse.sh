#!/usr/bin/env bash
# Goal: a file's block count reflects the data that is stored. du, ls -s, cp, tar -S and rsync -S detect holes and lose
# no data.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
out=$work/out-of-the-mount
mkdir "$out" "$mnt/files"
cd "$mnt/files" || exit 1

blocks() { stat -c %b "$1"; }

# Check the number of 512-byte blocks after each way of creating or filling a hole.
truncate -s 1G grown
is "$(blocks grown)" 0 "a file that was extended by truncate uses no blocks"
echo end >>grown
is "$(stat -c '%s %b' grown) $(du -k grown | cut -f 1) $(ls -s --block-size=512 grown)" "1073741828 1 1 1 grown" \
  "stat, du and ls report one block for four bytes after a hole"
printf x >beyond && printf y | dd of=beyond bs=1 seek=300000000 conv=notrunc status=none
is "$(blocks beyond)" $(((1 + 300000000 % 65536 + 1 + 511) / 512)) \
  "the gap left by a write beyond the end of a file uses no blocks"
printf x >small && truncate -s 5000 small
is "$(blocks small)" 1 "a small file that ends in a hole uses one block"
fallocate -l 50000000 reserved
is "$(blocks reserved)" 0 "fallocate reserves no space and adds no blocks"
random_bytes 10000000 >punched
is "$(blocks punched)" 19532 "the block count of a file without holes matches its size"
fallocate -p -o 1310720 -l 6553600 punched
is "$(blocks punched)" $(((10000000 - 6553600 + 511) / 512)) "a punched hole uses no blocks"
fallocate -p -o 0 -l 9000000 punched
is "$(blocks punched)" $(((10000000 - 9000000 / 65536 * 65536 + 511) / 512)) \
  "two overlapping holes use no blocks, except in a partly punched chunk"
random_bytes 10000000 >zeroed && fallocate -z -o 0 -l 6553600 zeroed
is "$(blocks zeroed)" $(((10000000 - 6553600 + 511) / 512)) "a range zeroed by fallocate uses no blocks"
truncate -s 10000000 filled && printf x | dd of=filled bs=1 seek=5000000 conv=notrunc status=none
for _ in $(seq "$(scaled 3)"); do
  random_bytes 10000000 | dd of=filled bs=100000 conv=notrunc iflag=fullblock status=none
done
is "$(blocks filled)" 19532 "a hole that is overwritten several times is counted once"
truncate -s 20000000 filled && truncate -s 6553600 filled
is "$(blocks filled)" 12800 "a file whose trailing hole is truncated away has a block count that matches its size"
# There are more separate pieces of data than etcd allows operations in one transaction.
scatter() { for i in $(seq 0 7 1023); do printf x | dd of=long bs=1 seek="${i}G" conv=notrunc status=none; done; }
data_offsets() {
  python3 -c 'import errno, os, sys
fd, at = os.open(sys.argv[1], os.O_RDONLY), 0
try:
    while True:
        print(at := os.lseek(fd, at, os.SEEK_DATA))
        at = os.lseek(fd, at, os.SEEK_HOLE)
except OSError as error:
    if error.errno != errno.ENXIO:
        print(error)' "$1" | xargs
}
scatter && truncate -s 1E long
if has_nodes "a snapshot keeps the data that is truncated from a sparse file"; then
  mkdir "$mnt/.quorumfs/snapshots/holes" && truncate -s 1M long
  is "$(data_offsets "$mnt/.quorumfs/snapshots/holes/files/long")" "$(seq 0 $((7 << 30)) $((1 << 40)) | xargs)" \
    "a snapshot keeps the data that is truncated from a sparse file"
  rmdir "$mnt/.quorumfs/snapshots/holes" && scatter && truncate -s 1E long
fi
passes "a truncation can remove 1 EiB of holes and scattered data" truncate -s 8G long
truncate -s 1T long
is "$(blocks long): $(data_offsets long)" "1: 0 $((7 << 30))" "truncated data does not return when the file grows"
scatter && fallocate -p -o 1M -l 1020G long
is "$(data_offsets long)" "0 $((1022 << 30))" "punching removes exactly the scattered data in its range"
touch -d @1000 long && fallocate -p -o 1G -l 1G long
passes "a long punch that meets only holes updates the mtime" test "$(stat -c %Y long)" -gt 1000
passes "a file of 1 TiB can be truncated to 0" truncate -s 0 long
truncate -s 200M long && printf x | dd of=long bs=1 seek=1500M conv=notrunc status=none
passes "a truncation that removes 1.3 GiB succeeds" truncate -s 200M long
rm long
copy_range() { # SOURCE TARGET MODE
  python3 -c 'import os, sys
with open(sys.argv[1], "rb") as source, open(sys.argv[2], sys.argv[3]) as target:
    while os.copy_file_range(source.fileno(), target.fileno(), 1 << 30):
        pass' "$@" && cmp "$1" "$2"
}
cp zeroed holes && truncate -s 30M holes
passes "copy_file_range copies data between two holes" copy_range holes copy wb
passes "copy_file_range keeps holes" test "$(blocks copy)" -le $(($(blocks holes) + 256))
passes "copy_file_range replaces a longer, cached file" copy_range filled copy wb
passes "copy_file_range overwrites data with holes" copy_range holes copy r+b
cp filled uncached
passes "copy_file_range punches holes into an uncached file" copy_range holes uncached r+b
if has_nodes "copy_file_range copies from a snapshot"; then
  mkdir "$mnt/.quorumfs/snapshots/source"
  passes "copy_file_range copies from a snapshot" copy_range "$mnt/.quorumfs/snapshots/source/files/filled" copy wb
  rmdir "$mnt/.quorumfs/snapshots/source"
fi
is "$(stat -c %o copy) $(stat -c '%s %o' - 3>copy <&3)" "65536 0 65536" "st_blksize is 64 KiB, even for an empty file"
rm holes copy uncached
cp --sparse=always zeroed again
is "$(blocks again)" "$(blocks zeroed)" "cp --sparse=always preserves holes within the mount"
random_bytes 4096 >scattered
for ((i = 1; i < 40; i++)); do random_bytes 3000 | dd of=scattered bs=1M seek="$i" conv=notrunc status=none; done
: >empty

# Checks that a copy of the sparse files has the same content and has kept the holes.
check_copy() { # NAME
  local file wrong=
  for file in *; do cmp -s "$file" "$out/$file" || wrong+=" $file"; done
  is "$wrong" "" "$1 copies sparse files without losing data"
  passes "$1 preserves the holes" test "$(stat -c %b "$out"/{grown,beyond,reserved} | sort -n | tail -1)" -lt 1000
}
if at_full_size "cp, tar and rsync preserve sparse files"; then
  cp -- * "$out"
  check_copy cp
  rm "$out"/* && tar -Scf "$work/files.tar" -- * && tar -C "$out" -xf "$work/files.tar"
  check_copy "tar -S"
  passes "the archive that tar -S creates is small" test "$(stat -c %s "$work/files.tar")" -lt 60000000
  if command -v rsync >/dev/null; then
    rm "$out"/* && rsync -S -- * "$out/"
    check_copy "rsync -S"
  else
    skip "rsync -S copies sparse files without losing data" "rsync is not installed"
  fi
  mkdir "$mnt/back" && tar -C "$mnt/back" -xf "$work/files.tar"
  is "$(cd "$mnt/back" && stat -c '%n %s' -- *; cksum "$mnt/back/scattered" | cut -d ' ' -f 1,2)" \
    "$(stat -c '%n %s' -- *; cksum scattered | cut -d ' ' -f 1,2)" \
      "tar extracts sparse files into the mount with the right sizes and content"
  passes "the holes of a file that tar extracted into the mount use no blocks" \
    test "$(blocks "$mnt/back/grown")" -le 128
fi

before=$(stat -c '%n %b' -- *)
cd "$work" && unmount_store && mount_store && cd "$mnt/files" || exit 1
is "$(stat -c '%n %b' -- *)" "$before" "block counts are the same after a remount"
if has_nodes "each replica reports the same block count"; then
  seen=$(for node in 1 2 3 4 5; do stat -c %b "$mnt/.quorumfs/nodes/$node/keys/files/grown" 2>/dev/null; done | xargs)
  is "$seen" "1 1 1" "each replica reports the same block count"
fi
cd "$work" || exit 1

if has_nodes "a chunk file of one byte survives a remount"; then
  unmount_store && store=$work/new-store && mount_store || exit 1
  for file in "$mnt/f" "$work/f"; do
    echo hi >"$file" && truncate -s 1M "$file" && printf X | dd of="$file" seek=1 bs=1 conv=notrunc,fsync status=none
  done
  unmount_store && mount_store || exit 1
  passes "a chunk file of one byte survives a remount" cmp "$mnt/f" "$work/f"
fi
finish
