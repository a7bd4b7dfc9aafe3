#!/usr/bin/env bash
# Goal: keys expire on a full disk, which makes space for new ones. The test decides when they are due by stepping the
# wall clock.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_shared_disk 160m
preload clockjump.so QFS_CLOCK="$work/clock"
clock() { printf '%-31s\n' "$1" | dd of="$work/clock" bs=32 conv=notrunc status=none; }
put() { head -c "$1" /dev/urandom | "$QUORUMFS" put -q "$mnt/$2" - --ttl "$3" 2>"$work/error"; }
only_has() { [ "$(ls "$mnt")" = "$1" ]; }
clock 0
mount_store || exit 1
put 1 lasting 1w
for i in {1..200}; do put 1 "small$i" 1h; done # More than the reaper deletes at once.
n=0
for size in 2000000 50000; do
  while put $size "key$((n += 1))" 1h; do :; done
done
has "$(cat "$work/error")" "No space left" "keys that expire fill the disk"
clock 7200
within 60 only_has lasting
is $? 0 "the keys that are due expire after a step of the clock"
within 60 put 2000000 new 1h
is $? 0 "their space can be used again"
finish
