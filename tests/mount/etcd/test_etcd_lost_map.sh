#!/usr/bin/env bash
# Goal: if etcd has lost a part of a file's chunk map, no change of the file turns the lost bytes into zeros. The file
# can still be replaced or removed.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
unset S3_SERVER
. "$top/tests/lib/etcd.sh"
start_etcd single && start_s3 && mount_host a || exit 1
region=$((16 << 20))
regions() { etcd_ctl get --prefix --keys-only /quorumfs/data/r/ | grep .; }
# make_damaged NAME SIZE N: creates a file without holes, and deletes the Nth region of its chunk map.
make_damaged() {
  local before
  before=$(regions)
  yes data | dd of="$work/a/$1" bs=1M count="$2" iflag=fullblock,count_bytes conv=notrunc status=none &&
    etcd_ctl del "$(regions | grep -vxF "$before" | sed -n "$3p")" >/dev/null
}
make_damaged small 100000 1 && make_damaged front $((region + 100000)) 1 && make_damaged back $((region + 100000)) 2 &&
  unmount_host a && mount_host a && cd "$work/a" || exit 1

is_refused() { fails_with 1 "Input/output error" "$1 fails" "${@:2}"; } # NAME COMMAND...
write=(dd if=/dev/zero count=1 conv=notrunc oflag=seek_bytes status=none)
is_refused "a write of one byte" "${write[@]}" of=small bs=1 seek=10
is_refused "a write of a whole chunk" "${write[@]}" of=small bs=64k
is_refused "an append that continues the last chunk" "${write[@]}" of=small bs=64k seek=100000
is_refused "a short append" "${write[@]}" of=small bs=1 seek=100000
is_refused "a write far beyond the end" "${write[@]}" of=small bs=1 seek=1G
is_refused "a truncation" truncate -s 1000 small
is_refused "a short extension" truncate -s +1 small
is_refused "an extension by a large hole" truncate -s 1G small
is_refused "punching a hole" fallocate -p -o 0 -l 4096 small
is_refused "a copy" cp small copy
is_refused "an extension that would hide the loss of the first region" truncate -s 1G front
is_refused "a hole that would hide the loss of the short last region" fallocate -p -o 0 -l 1M back
is "$(stat -c %s small front back | xargs)" "100000 $((region + 100000)) $((region + 100000))" "the sizes are unchanged"
passes "an intact region can still be written" "${write[@]}" of=front bs=1 seek=$region

for file in small front; do is_refused "a later read of $file" head -c 1 $file; done
is_refused "a later read of back" dd if=back of=/dev/null bs=1M skip=16 status=none
"$QUORUMFS" scrub "$work/a" &>/dev/null
is "$? $(grep -c 'chunk map in etcd is missing' "$work/log")" "1 3" "a scrub still finds all three files"

echo new >small && truncate -s 0 front && rm back
is "$? $(cat small front)" "0 new" "the files can be replaced, emptied and removed"

# A hole after the inline data cannot explain a missing chunk.
head -c 20480 /dev/urandom | dd of=short bs=4096 iflag=fullblock status=none && truncate -s +30000 short && cd / &&
  unmount_host a && etcd_ctl del --prefix /quorumfs/data/r/ >/dev/null && mount_host a || exit 1
is_refused "a read of a file that ends in a short hole" head -c 1 "$work/a/short"
finish
