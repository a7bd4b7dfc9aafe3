#!/usr/bin/env bash
# Goal: a scrub verifies the disk and not the kernel's page cache. The copies of two files decay on the disk, one node
# after another, while the cache still has the good bytes. Each scrub must repair them before the last copy is gone.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
image=$work/image disk=$work/disk
store=$disk/store
mkdir "$disk"
truncate -s 300M "$image"
if ! mkfs.ext4 -q -b 4096 "$image" >/dev/null 2>&1 || ! mount -o loop "$image" "$disk" 2>/dev/null; then
  skip "corruption below the page cache" "needs mkfs.ext4 and the right to mount"
  finish
fi

# rot FILE: corrupts each occurrence of PRECIOUS in the disk image, which bypasses the file's cache. Prints how many
# there were.
rot() {
  python3 - "$1" "$image" <<'END'
import fcntl, os, re, struct, sys
FIBMAP, BLOCK = 1, 4096
with open(sys.argv[1], "rb") as file, open(sys.argv[2], "r+b") as image:
    os.fsync(file.fileno())
    places = [match.start() for match in re.finditer(b"PRECIOUS", file.read())]  # This read also fills the cache.
    for at in places:
        block, = struct.unpack("i", fcntl.ioctl(file, FIBMAP, struct.pack("i", at // BLOCK)))
        assert block != 0
        os.pwrite(image.fileno(), b"#", block * BLOCK + at % BLOCK)
    print(len(places))
END
}
all_up() { is_up 1 && is_up 2 && is_up 3 && is_durable; }
scrub() { within 60 all_up && "$QUORUMFS" scrub --json "$mnt" | jq -r '"\(.corrupt_rows > 0) \(.lost_rows)"'; }

mount_store nodes=3,replicas=3,history=0 || exit 1
{ random_bytes 100000 && echo PRECIOUS && random_bytes 100000; } >"$work/large"
cp "$work/large" "$mnt/large"
echo PRECIOUS >"$mnt/small"
unmount_store # This moves all data from the logs to their final places.
mount_store || exit 1
is "$(scrub)" "false 0" "a scrub finds nothing on an intact disk"

for node in 1 2 3; do
  for file in replica.db replica.db-data; do
    passes "$file of node $node decays on the disk" test "$(rot "$store/node-$node/$file")" -gt 0
    is "$(scrub)" "true 0" "a scrub finds and repairs the corruption in $file of node $node"
  done
done
is "$(scrub)" "false 0" "the next scrub finds nothing"

unmount_store
umount "$disk" && mount -o loop "$image" "$disk" # This empties the cache, as a reboot would.
mount_store || exit 1
is "$(scrub)" "false 0" "the disk itself has been repaired"
passes "the large file is intact" cmp "$work/large" "$mnt/large"
is "$(cat "$mnt/small")" PRECIOUS "the small file is intact"
finish
