#!/usr/bin/env bash
# Goal: a disk that is full, failing or read-only affects only its own node. The store keeps working, and the node
# returns automatically when its disk works again. The daemon also outlasts a hanging store directory and a limit on
# processes.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000
keys=30
random_bytes 300000 >"$work/value"

write_large() { # FIRST LAST
  local i
  for ((i = $1; i <= $2; i++)); do cp "$work/value" "$mnt/large$i" || return 1; done
}
large_is_whole() { # LAST
  local i
  for ((i = 1; i <= $1; i++)); do cmp "$work/value" "$mnt/large$i" || return 1; done
}
export keys
is_failed() { case $(state "$1") in failed:*) ;; *) return 1 ;; esac; }
others_up() { # NODE
  local i
  for i in 1 2 3 4 5; do [ "$i" = "$1" ] || is_up "$i" || return 1; done
}
returns() { # NODE NAME
  if within 60 is_up "$1"; then
    ok "$2: node $1 rejoins automatically"
  else
    not_ok "$2: node $1 rejoins automatically" "$(state "$1")"
  fi
  within 60 is_durable
  agreement 3 "$2: all replicas have the same rows"
}

# Give node 2 a small disk of its own.
disk=$work/disk
mkdir "$disk"
if mount -t tmpfs -o size=8m none "$disk" 2>/dev/null; then
  mkdir "$disk/qfs"
  mount_store "node2=$disk/qfs/node" || exit 1
  ln -s "$disk/qfs/node" "$store/node-2" # The test helpers look for the replica at this path.
  passes "keys are written while node 2 is on a small disk" write_all small
  passes "writes succeed beyond the capacity of node 2's disk" write_large 1 60
  failure=$(failure_of 2)
  has "$failure" "failed: " "the node with the full disk fails: $failure"
  has "$failure" "full" "the state of the failed node says that its disk is full"
  passes "a full disk makes no other node fail" others_up 2
  passes "all large files are intact after one disk filled up" large_is_whole 60
  passes "writes succeed without the node whose disk is full" write_all without
  passes "reads succeed without the node whose disk is full" read_all without
  passes "deletes succeed without the node whose disk is full" rm "$mnt"/large{31..60}
  # The daemon restarts the failed node several times while large values are being sent to it.
  failed_times() { [ "$(grep -c 'node 2 failed' "$work/log")" -ge "$1" ]; }
  for ((attempt = 2; attempt <= 5; attempt++)); do
    write_large 31 45 || break
    within 60 failed_times "$attempt"
  done
  is "$attempt" 6 "the daemon keeps restarting the node, which fails while its disk is full"
  becomes_durable() { if within 60 is_durable; then ok "$1"; else not_ok "$1" "$(cat "$mnt/.quorumfs/status")"; fi; }
  becomes_durable "writes become durable without the failed node"
  # Enlarge the disk, as an administrator would. The deletes alone free no space there, because the failed node never
  # received them.
  mount -o remount,size=100m "$disk"
  returns 2 "disk enlarged"
  passes "the large files are intact after the node rejoins" large_is_whole 30
  passes "the small files are intact after the node rejoins" read_all without

  # An unrelated file fills the disk and is then removed.
  head -c 99000000 /dev/zero >"$disk/ballast" 2>/dev/null
  passes "large writes succeed while an unrelated file fills one disk" write_large 61 75
  passes "overwrites succeed while an unrelated file fills one disk" write_all ballast
  rm "$disk/ballast"
  returns 2 "unrelated file removed"
  passes "the files are intact after the unrelated file is removed" read_all ballast

  # The disk is already read-only when the store is mounted.
  unmount_store
  mount -o remount,ro "$disk"
  mount_store || exit 1
  failure=$(failure_of 2)
  has "$failure" "failed: " "a node on a read-only disk fails: $failure"
  passes "a read-only disk makes no other node fail" others_up 2
  passes "writes succeed while one disk is read-only" write_all readonly
  mount -o remount,rw "$disk"
  returns 2 "disk writable again"
  passes "the writes made while one disk was read-only can be read" read_all readonly

  # The node's disk is not mounted. The daemon must not create a new replica at the mount point.
  unmount_store
  mount -t tmpfs -o size=1m none "$disk"
  mount_store || exit 1
  has "$(failure_of 2)" "its directory is missing" "a node whose disk is not mounted fails"
  passes "status.json names the missing directory" within 60 grep -qF "directory $disk/qfs is missing" \
    "$mnt/.quorumfs/status.json"
  passes "writes succeed while one disk is not mounted" write_all unmounted
  is_empty "$(ls -A "$disk")" "no replica is created at the mount point of the missing disk"
  within 60 umount "$disk" # Retry, because the node accesses the directory periodically.
  returns 2 "disk mounted again"
  passes "the writes made while one disk was not mounted can be read" read_all unmounted
  rm "$store/node-2"
  unmount_store
  umount "$disk"
else
  skip "a small disk under one node" "needs the right to mount a tmpfs"
fi

# Inject failures into the system calls of a running node.
preload diskfault.so QFS_FAULTS="$work/faults"
faults() { printf '%-511s\n' "$*" | dd of="$work/faults" bs=512 conv=notrunc status=none; }
faults -
store=$work/store2
mount_store || exit 1
passes "keys are written" write_all first
within 60 is_durable
remember_owners

disk_fails() { # NAME CALLS ERRNO NODE
  faults "$2" "$3" "$store/node-$4/"
  passes "$1: writes succeed" write_all "$1"
  passes "$1: reads succeed" read_all "$1"
  passes "$1: large writes succeed" write_large 1 6
  passes "$1: fsync succeeds" dd if="$work/value" of="$mnt/synced" conv=fsync status=none
  passes "$1: a listing shows all keys" test "$(find "$mnt" -name 'key*' | wc -l)" -eq "$keys"
  [ "$2" = r ] || within 60 is_failed "$4"
  diag "$1: $(state "$4")"
  passes "$1: no other node fails" others_up "$4"
  passes "$1: the large files are intact" large_is_whole 6
  faults -
  returns "$4" "$1"
  passes "$1: all values are intact after the node rejoins" read_all "$1"
}
disk_fails "one disk fails writes" w 5 1
disk_fails "one disk is full" w 28 2
disk_fails "one disk exceeds its quota" w 122 3
disk_fails "one disk fails syncs" s 5 4
disk_fails "one disk fails reads" r 5 5
disk_fails "one disk is read-only" w 30 1
disk_fails "one disk fails all calls" wsro 5 2

passes "all keys can be read after the disk faults" bash -c "cat '$mnt'/key* >/dev/null"
unmount_store

# At a limit on processes, the daemon cannot start a thread.
has_scrubbed_since() { [ "$(status_number scrubbed_ms)" -gt "$1" ]; }
scrubs_end() { # COUNT
  local i
  for ((i = 0; i < $1; i++)); do within 30 has_scrubbed_since "$(status_number scrubbed_ms)" || return 1; done
}
store=$work/store3
mount_store faults || exit 1
faults p 11 /
echo 1ms >"$mnt/.quorumfs/nodes/1/delay"
passes "a slow link works at a limit on processes" write_all "no threads"
echo 0 >"$mnt/.quorumfs/nodes/1/delay"
"$QUORUMFS" config -q "$mnt" scrub_interval=1s
passes "a scrub ends at a limit on processes" scrubs_end 1
passes "reads succeed at a limit on processes" read_all "no threads"
faults -
unmount_store

# The end of each scrub is recorded in the store's directory.
mount_store || exit 1
faults w 0 "$store/scrubbed"
passes "scrubs continue while the store's directory hangs" scrubs_end 3
passes "writes succeed while the store's directory hangs" write_all "hanging directory"
passes "writes become durable while the store's directory hangs" within 30 is_durable
rm -f "$store/scrubbed"
faults -
passes "the last scrub is recorded when the directory responds" within 30 test -s "$store/scrubbed"
unmount_store

# A file size limit is treated like a full disk. It terminates neither the daemon nor a node.
store=$work/limited
printf '#!/bin/bash\nulimit -f 2000 && exec %q "$@"\n' "$QUORUMFS" >"$work/with-limit"
chmod +x "$work/with-limit"
QUORUMFS=$work/with-limit mount_store || exit 1
echo small >"$mnt/small"
fails_with 1 "No space left" "exceeding the daemon's file size limit fails with ENOSPC" \
  dd if=/dev/urandom of="$mnt/big" bs=1M count=30 status=none
is "$(cat "$mnt/small")" small "reads succeed after the file size limit is reached"
rm "$mnt/big"
passes "writes succeed again after the oversized file is deleted" within 60 bash -c "echo x >'$mnt/other'"
is "$("$QUORUMFS" status "$mnt" | head -1)" \
  "HEALTHY: all 5 nodes are up; any 2 may fail (warning: all nodes share one disk)" \
  "the file size limit makes no node fail"
unmount_store
finish
