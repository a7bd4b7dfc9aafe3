#!/usr/bin/env bash
# Goal: a file's block count reflects the data that is stored. du, ls -s, cp, tar -S and rsync -S detect holes and lose no data.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
out=$work/out-of-the-mount
mkdir "$out" "$mnt/files"
cd "$mnt/files" || exit 1

blocks() { stat -c %b "$1"; }

# Check the number of 512-byte blocks after each way of creating or filling a hole.
truncate -s 1G grown
is "$(blocks grown)" 0 "a file that was made longer takes nothing"
echo end >>grown
is "$(stat -c '%s %b' grown) $(du -k grown | cut -f 1) $(ls -s --block-size=512 grown)" "1073741828 1 1 1 grown" "four bytes behind a hole take one block, for stat, du and ls"
printf x >beyond && printf y | dd of=beyond bs=1 seek=300000000 conv=notrunc status=none
is "$(blocks beyond)" $(((1 + 300000000 % 65536 + 1 + 511) / 512)) "written beyond the end: what lies between takes nothing"
printf x >small && truncate -s 5000 small
is "$(blocks small)" 1 "a small value with a hole at its end"
fallocate -l 50000000 reserved
is "$(blocks reserved)" 0 "room is not reserved, and not counted"
random_bytes 10000000 >punched
is "$(blocks punched)" 19532 "a file without holes takes its size"
fallocate -p -o 1310720 -l 6553600 punched
is "$(blocks punched)" $(((10000000 - 6553600 + 511) / 512)) "a hole that was punched takes nothing"
fallocate -p -o 0 -l 9000000 punched
is "$(blocks punched)" $(((10000000 - 9000000 / 65536 * 65536 + 511) / 512)) "nor do two that overlap, but for the rest of a piece"
random_bytes 10000000 >zeroed && fallocate -z -o 0 -l 6553600 zeroed
is "$(blocks zeroed)" $(((10000000 - 6553600 + 511) / 512)) "nor does a range of zeros"
truncate -s 10000000 filled && printf x | dd of=filled bs=1 seek=5000000 conv=notrunc status=none
for _ in $(seq "$(scaled 3)"); do random_bytes 10000000 | dd of=filled bs=100000 conv=notrunc iflag=fullblock status=none; done
is "$(blocks filled)" 19532 "a hole that was written over takes what was written, however often"
truncate -s 20000000 filled && truncate -s 6553600 filled
is "$(blocks filled)" 12800 "cut behind its hole it is full again"
truncate -s 1M long && printf x | dd of=long bs=1 seek=17G conv=notrunc status=none
fails_with 1 "File too large" "more than 16 GiB are not cut off at once" truncate -s 1M long
is "$(stat -c %s long)" $((17 * 1024 * 1024 * 1024 + 1)) "and the file stays as it is"
passes "any file can be emptied" truncate -s 0 long
truncate -s 200M long && printf x | dd of=long bs=1 seek=1500M conv=notrunc status=none
passes "1.3 GiB are cut off" truncate -s 200M long
rm long
cp --sparse=always zeroed again
is "$(blocks again)" "$(blocks zeroed)" "cp --sparse=always leaves them out here, too"
random_bytes 4096 >scattered
for ((i = 1; i < 40; i++)); do random_bytes 3000 | dd of=scattered bs=1M seek="$i" conv=notrunc status=none; done
: >empty

# Checks that a copy of the sparse files has the same content and has kept the holes.
back_again() { # NAME
  local file wrong=
  for file in *; do cmp -s "$file" "$out/$file" || wrong+=" $file"; done
  is "$wrong" "" "$1 loses no byte"
  passes "and leaves the holes out" test "$(stat -c %b "$out"/{grown,beyond,reserved} | sort -n | tail -1)" -lt 1000
}
if at_full_size "cp, tar and rsync"; then
  cp -- * "$out"
  back_again cp
  rm "$out"/* && tar -Scf "$work/files.tar" -- * && tar -C "$out" -xf "$work/files.tar"
  back_again "tar -S"
  passes "whose archive is small" test "$(stat -c %s "$work/files.tar")" -lt 60000000
  if command -v rsync >/dev/null; then
    rm "$out"/* && rsync -S -- * "$out/"
    back_again "rsync -S"
  else
    skip "rsync -S loses no byte" "it is not installed"
  fi
  mkdir "$mnt/back" && tar -C "$mnt/back" -xf "$work/files.tar"
  is "$(cd "$mnt/back" && stat -c '%n %s' -- *; cksum "$mnt/back/scattered" | cut -d ' ' -f 1,2)" \
    "$(stat -c '%n %s' -- *; cksum scattered | cut -d ' ' -f 1,2)" "and unpacked into the mount"
  passes "where its holes take nothing" test "$(blocks "$mnt/back/grown")" -le 128
fi

before=$(stat -c '%n %b' -- *)
cd "$work" && unmount_store && mount_store && cd "$mnt/files" || exit 1
is "$(stat -c '%n %b' -- *)" "$before" "it is the same at the next mount"
if has_nodes "blocks in replicas"; then
  seen=$(for node in 1 2 3 4 5; do stat -c %b "$mnt/.quorumfs/nodes/$node/keys/files/grown" 2>/dev/null; done | xargs)
  is "$seen" "1 1 1" "and in what each replica holds"
fi
cd "$work" || exit 1
finish
