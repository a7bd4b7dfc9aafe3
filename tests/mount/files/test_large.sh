#!/usr/bin/env bash
# Goal: a large value is written and read back unchanged, while the daemon's memory stays below 200 MiB.
# LARGE_MIB is the size of the value (default 256).
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mib=${LARGE_MIB:-$(sized 96 256)} limit_mib=$(sized 96 200)
free_kib=$(df --output=avail -k "$work" | tail -1)
if [ "$free_kib" -lt $((mib * 12 * 1024)) ]; then
  skip "a large value" "needs $((mib * 12)) MiB of disk, there are $((free_kib / 1024))"
  finish
fi
mount_store || exit 1
# The data is incompressible and differs in every chunk.
random_bytes $((mib * 1048576)) >"$work/original"
started=$(now_ms)
passes "cp copies a file of $mib MiB into the mount" cp "$work/original" "$mnt/large"
copied=$(now_ms)
is "$(stat -c %s "$mnt/large")" $((mib * 1048576)) "the large file has the right size"
passes "cp copies the large file out of the mount" cp "$mnt/large" "$work/back"
diag "in: $(((copied - started) / 1000)) s, out: $((($(now_ms) - copied) / 1000)) s"
passes "the copy of the large file equals the original" cmp "$work/original" "$work/back"
rm "$work/back"
peak_kib=$(awk '/^VmHWM/ { print $2 }' "/proc/$daemon/status")
passes "the daemon's peak memory stays below its limit ($((peak_kib / 1024)) of $limit_mib MiB)" \
  test "$peak_kib" -lt $((limit_mib * 1024))

# The cost of a small write in the middle of the file does not depend on the size of the file.
within 600 is_durable # Wait until the copied data is on disk, so that it is not counted.
offset=$((mib * 1048576 / 2 + 12345))
written_before=$(awk '/^write_bytes/ { print $2 }' "/proc/$daemon/io")
printf 'a patch across the middle' |
  dd of="$mnt/large" bs=1M seek=$offset oflag=seek_bytes conv=notrunc,fsync status=none
written=$(($(awk '/^write_bytes/ { print $2 }' "/proc/$daemon/io") - written_before))
passes "a write of 25 bytes into the large file causes less than 32 MiB of disk writes ($((written / 1024)) KiB)" \
  test "$written" -lt $((32 * 1048576))
printf 'a patch across the middle' | dd of="$work/original" bs=1M seek=$offset oflag=seek_bytes conv=notrunc status=none
passes "a small write changes only its own bytes of the large file" cmp "$work/original" "$mnt/large"
passes "put streams a large value from standard input" \
  bash -c "'$QUORUMFS' put '$mnt/again' - <'$work/original' >/dev/null"
passes "the value that put streamed equals the original" cmp "$work/original" "$mnt/again"
peak_kib=$(awk '/^VmHWM/ { print $2 }' "/proc/$daemon/status")
passes "the daemon's peak memory is still below $limit_mib MiB after put ($((peak_kib / 1024)) MiB)" \
  test "$peak_kib" -lt $((limit_mib * 1024))
passes "rm removes the large files" rm "$mnt/large" "$mnt/again"

# A new daemon that reads 90 MB of text must not take a page fault for each of their 22,000 pages.
if ! is_over_etcd; then
  seq 11000000 >"$mnt/text"
  unmount_store
  mount_store || exit 1
  page_faults() { awk '{ print $10 }' "/proc/$daemon/stat"; }
  faults=$(page_faults)
  cat "$mnt/text" >/dev/null
  faults=$(($(page_faults) - faults))
  passes "the daemon reuses the buffers of large reads ($faults page faults)" test "$faults" -lt 8000
fi
finish
