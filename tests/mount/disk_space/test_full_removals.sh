#!/usr/bin/env bash
# Goal: removals of every kind draw on space that the nodes own, so they work after another program has filled the disk.
# The oldest tombstones are purged to renew that reserve. It takes only a small part of the disk.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
preload clockjump.so QFS_CLOCK="$work/clock"
clock() { printf '%-31s\n' "$1" | dd of="$work/clock" bs=32 conv=notrunc status=none; }
files() { python3 "$(dirname "$0")/full_removals.py" "$1" "$mnt/files" "${@:2}" 2>&1; }
clock 0

# new_store SIZE [OPTIONS]: mounts a new store on an empty disk.
new_store() {
  ! is_mounted || unmount_store
  rm -rf "$store" "$disk/other"
  mount -o remount,size="$1" "$disk"
  mount_store "${2-}" || exit 1
}
# The logs are empty after a restart, so that they hold no space that removals could use.
restart() {
  unmount_store
  mount_store || exit 1
}
database_kib() { du -ck "$store"/node-*/replica.db | tail -1 | cut -f1; }

mount_shared_disk 16m
new_store 16m
passes "a disk of 16 MiB stores a file" cp <(random_bytes 100000) "$mnt/file"
restart
least=$(database_kib)
new_store 64m
restart
passes "the reserve takes at most a tenth of a small disk" test $(($(database_kib) - least)) -le $((64 * 1024 / 10))
new_store 1g
restart
passes "the reserve takes at most 2.5 MiB for each node" test $(($(database_kib) - least)) -le $((5 * 2560))

# Without history, the earlier removal leaves its tombstones but no free pages.
new_store 32m nodes=3,replicas=3,history=0
files create small:1600
rm -r "$mnt/files"
files create small:5000 open:20 linked:20 directory:20 emptied:20
"$QUORUMFS" put -q "$mnt/session" x --ttl 1h
restart
is_empty "$(files remove "$disk/other")" "small, open and hard-linked files and directories are removed in random order"
is_empty "$(ls "$mnt/files")" "none of them is left"
clock 7200
is_absent() { stat "$mnt/session" 2>&1 | grep -q "No such file"; }
passes "an expired key is absent" within 60 is_absent
purged=$(sed -n 's/.*purged its \([0-9]*\) oldest tombstones regardless of tombstone_grace.*/\1/p' "$work/log" |
  sort -n)
passes "the log says that the grace period was cut short" test -n "$purged"
passes "a purge takes only a part of a node's tombstones" test "$(tail -1 <<<"$purged")" -lt 1500
has "$("$QUORUMFS" status "$mnt")" "files can still be read and deleted" "status says that files can be deleted"

new_store 96m
files create "small:$(scaled 500)" {open,linked,directory,emptied}:"$(scaled 100)"
restart
"$QUORUMFS" nodes "$mnt" 1 down >/dev/null
is_empty "$(files remove "$disk/other")" "the reserve serves all kinds of removal while a node is down"

new_store 96m
files create "small:$(scaled 400)"
unmount_store
mv "$store" "$disk/original" && cp -a --sparse=always "$disk/original" "$store" && rm -r "$disk/original"
mount_store || exit 1
is_empty "$(set -o pipefail && find "$store" -ignore_readdir_race -name replica.db -printf '%S\n' | awk '$1 < 1')" \
  "a mount allocates the reserve of a sparse copy"
is_empty "$(files remove "$disk/other")" "that reserve serves removals"

new_store 96m
linked=$(sized 400 1500)
files create "linked:$linked"
restart
files remove "$disk/other" >/dev/null &
remover=$!
is_under_way() { [ "$(find "$mnt/files" -type f | wc -l)" -lt $((2 * linked - 100)) ]; }
within 60 is_under_way
kill_daemon
wait "$remover"
mount_store || exit 1
is_empty "$(files remove "$disk/other")" "removals go on after a crash on the full disk"
is_empty "$(matching 'node . failed' "$work/log")" "no node has failed"
unmount_store
umount "$disk"
finish
