#!/usr/bin/env bash
# Goal: a real block device that fails for a while, and returns with its data, costs the store no synced file. The
# outage is a loop device that is shrunk and enlarged again; nothing is injected into the daemon.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=2000
export keys=200
image=$work/image disk=$work/disk
store=$disk/store
mkdir "$disk"
truncate -s 400M "$image"
if ! mkfs.ext4 -q "$image" >/dev/null 2>&1 || ! mount -o loop "$image" "$disk" 2>/dev/null; then
  skip "an outage of a block device" "needs mkfs.ext4 and the right to mount"
  finish
fi

# limit_device BYTES: makes all I/O beyond that offset fail. 0 removes the limit.
limit_device() {
  python3 - "$(findmnt -no SOURCE "$disk")" "$1" <<'END'
import fcntl, struct, sys
LOOP_SET_STATUS64, LOOP_GET_STATUS64, SIZE_LIMIT_AT = 0x4C04, 0x4C05, 32
with open(sys.argv[1], "rb") as device:
    status = bytearray(232)
    fcntl.ioctl(device, LOOP_GET_STATUS64, status)
    struct.pack_into("Q", status, SIZE_LIMIT_AT, int(sys.argv[2]))
    fcntl.ioctl(device, LOOP_SET_STATUS64, status)
END
}
evict_from_cache() { for file; do dd if="$file" iflag=nocache count=0 status=none; done; }
has_noticed() { ! "$QUORUMFS" status "$mnt"; }

random_bytes 1000000 >"$work/data"
mount_store && write_all value && cp "$work/data" "$mnt/file" && unmount_store || exit 1

for uncached in replica.db-data 'replica.db*'; do
  mount_store && stat "$mnt/file" >/dev/null && within 60 is_durable && sync -f "$disk" || exit 1
  cat "$store"/node-*/replica.db* >/dev/null
  # shellcheck disable=SC2086 # The name may be a pattern.
  evict_from_cache "$store"/node-*/$uncached
  limit_device 4096
  passes "$uncached is not cached: reads fail during the outage" not cat "$mnt/file"
  timeout 3 "$QUORUMFS" scrub "$mnt" >/dev/null 2>&1
  passes "$uncached is not cached: status reports the outage" within 60 has_noticed
  limit_device 0
  unmount_store
  umount "$disk" && mount -o loop "$image" "$disk" # ext4 may have become read-only.
  mount_store
  passes "$uncached is not cached: afterwards the large file is intact" cmp "$work/data" "$mnt/file"
  passes "$uncached is not cached: so are the small ones" read_all value
  passes "$uncached is not cached: a scrub finds no loss" "$QUORUMFS" scrub "$mnt"
  unmount_store
done

# A copy of the image is what a power failure would leave. The journal has the names of the copied files by then, but
# the kernel writes their data only after 30 seconds.
cp -a "$store" "$disk/copy"
store=$disk/copy mount_store && touch "$disk/other" && sync "$disk/other" && cp "$image" "$work/after" || exit 1
unmount_store
umount "$disk" && mount -o loop "$work/after" "$disk"
store=$disk/copy mount_store
passes "a copied store survives a power failure after its first mount" cmp "$work/data" "$mnt/file"
finish
