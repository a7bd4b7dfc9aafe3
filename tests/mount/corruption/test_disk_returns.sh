#!/usr/bin/env bash
# Goal: the disk of all nodes drops out during writes, and is mounted again under the running daemon, as after a loose
# USB cable. Everything that a successful sync covered survives. Nothing is injected into the daemon.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=2000
image=$work/image disk=$work/disk
store=$disk/store
devices=()
# shellcheck disable=SC2317 # The exit trap calls it.
detach_devices() { [ ${#devices[@]} -eq 0 ] || losetup --detach "${devices[@]}"; }
at_exit+=(detach_devices)
attach_device() { device=$(losetup --find --show "$image" 2>/dev/null) && devices+=("$device"); }
# The new device gets a copy of the image. Unlike an unplugged disk, the old device can still write: whenever the kernel
# flushes its cache, that would put outdated blocks into the filesystem.
replace_device() { cp --sparse=always "$image" "$image.new" && mv "$image.new" "$image" && attach_device; }

mkdir "$disk"
truncate -s 1G "$image"
if ! mkfs.ext4 -q "$image" >/dev/null 2>&1 || ! attach_device || ! mount "$device" "$disk" 2>/dev/null; then
  skip "an outage of a block device" "needs mkfs.ext4 and the right to mount"
  finish
fi

mount_store || exit 1
coproc WRITERS { exec python3 "$top/tests/mount/corruption/disk_returns.py" "$mnt" "$disk"; }
# ask COMMAND: prints the answer of disk_returns.py. A subshell does not inherit the descriptors of a coprocess.
exec {commands}>&"${WRITERS[1]}" {answers}<&"${WRITERS[0]}"
ask() { echo "$1" >&"$commands" && read -r -t "$HANG_SECONDS" answer <&"$answers" && echo "$answer"; }
echo "$WRITERS_PID" >>"$work/pids"

have_all_failed() { : >"$mnt/probe"; [ "$(grep -cE '^[1-5] +(failed|starting)' "$mnt/.quorumfs/status")" -eq 5 ]; }
# The dead filesystem keeps its device busy until the nodes have closed their files.
is_released() { [ ! -e "/sys/fs/ext4/${device##*/}" ]; }

# outage NAME new|same: the disk fails, and returns under a new or the same device number.
outage() {
  is "$(ask write)" ok "$1: the programs write and sync"
  ask unplug >/dev/null
  [ "$2" = new ] || within 60 have_all_failed
  umount --lazy "$disk"
  passes "$1: the nodes fail" within 60 have_all_failed
  if [ "$2" = new ]; then replace_device; else within 60 is_released; fi
  mount "$device" "$disk" || exit 1
  passes "$1: the store recovers" "$QUORUMFS" status --wait 2m "$mnt"
  is "$(ask check)" ok "$1: everything that was synced is there"
}

for round in 1 2 3; do outage "new device $round" new; done
unmount_store
# The daemon's lock file would keep the dead filesystem in use, so the store's directory moves to another disk.
store=$work/outside mount_store "$(for i in {1..5}; do echo "node$i=$store/node-$i"; done | paste -sd ,)" || exit 1
for round in 1 2; do outage "same device $round" same; done
is_empty "$(find "$store" -ignore_readdir_race -name 'replica.damaged*')" "no replica was set aside"

unmount_store
store=$work/outside mount_store
is "$(ask check)" ok "everything that was synced is there after a remount"
passes "a scrub finds no loss" "$QUORUMFS" scrub "$mnt"

# SQLite reports a failed read as a malformed database. After a remount, the nodes must read these values from the disk.
mkdir "$mnt/unread" && head -c 3200000 /dev/urandom | split -b 16000 - "$mnt/unread/" && unmount_store || exit 1
: >"$work/log"
# A failed write would stop the nodes before they read. Their last one is the checkpoint after 8 quiet seconds.
has_stopped_writing() { [ -z "$(find "$store" -ignore_readdir_race -newermt '10 seconds ago')" ]; }
store=$work/outside mount_store && within 120 has_stopped_writing && sync -f "$disk" || exit 1
ask cut >/dev/null
passes "reads fail while the disk is away" not cat "$mnt"/unread/{a..g}{a..e}
passes "the nodes take that for corruption" grep -q "is repairing its replica" "$work/log"
umount --lazy "$disk"
within 60 have_all_failed && replace_device && mount "$device" "$disk" || exit 1
passes "the store recovers from an outage during reads" "$QUORUMFS" status --wait 2m "$mnt"
is "$(cat "$mnt"/unread/* | wc -c)" 3200000 "all values are readable again"
is "$(grep -c "rewrote its database" "$work/log")" 0 "no intact database was salvaged"
finish
