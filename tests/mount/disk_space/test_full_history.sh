#!/usr/bin/env bash
# Goal: deletes and garbage collection keep working, and no node fails, when another program takes all free disk space
# and every byte that is freed. This holds although automatic snapshots retain the deleted data.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=5000
mount_shared_disk 60m
snapshots=$mnt/.quorumfs/snapshots
mount_store snapshot_interval=200ms || exit 1

# Each value takes a whole SQLite page, so that a few changes fill the log.
value=$(printf 'v%.0s' {1..3000})
for ((i = 0; i < 900; i++)); do echo "$value" >"$mnt/k$i"; done
mkdir "$snapshots/all"
rm "$mnt"/k{0..299}

python3 - "$disk/other" <<'END' &
import os, sys, time
other = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
while True:
    try:
        os.write(other, bytes(4096))
    except OSError:
        time.sleep(0.001)
END
taker=$!
echo "$taker" >>"$work/pids"
is_full() { [ "$(stat -f -c %a "$work/disk")" -eq 0 ]; }
passes "another program fills the disk" within 60 is_full
says_full() {
  ! echo x 2>/dev/null >"$mnt/refused" && "$QUORUMFS" status "$mnt" | grep -q "^CANNOT WRITE: the disks are full"
}
passes "status reports that the disks are full" within 60 says_full

passes "a snapshot that retains 300 deleted values can be removed on a full disk" rmdir "$snapshots/all"
passes "values can be deleted on a full disk" rm "$mnt"/k{300..599}
count_snapshots() { find "$mnt/.quorumfs/at" -mindepth 1 -maxdepth 1 -type d | wc -l; }
for i in {600..899}; do
  rm "$mnt/k$i" || break
  [ $((i % 30)) -ne 0 ] || { sleep 0.25 && count_snapshots; }
done >"$work/snapshots" 2>"$work/errors"
is_empty "$(cat "$work/errors")" "deletes spread over several snapshot intervals succeed on a full disk"
is "$(sort -u "$work/snapshots")" 0 "no automatic snapshot is taken on a full disk"
# Collecting a historical version leaves a tombstone. Wait for that first, because gc removes only existing tombstones.
passes "history is collected on a full disk" \
  within 60 grep -q '"history_gc_running": false' "$mnt/.quorumfs/status.json"
passes "gc succeeds on a full disk" "$QUORUMFS" gc "$mnt"
has_no_rows() {
  [ "$(sqlite3 -readonly "$work/disk/store/node-1/replica.db" "SELECT count(*) FROM record WHERE $1")" -lt 10 ]
}
# Each discarded snapshot keeps a row of kind 3, and a slow machine has taken more of them.
passes "gc leaves only the losses of the trash and of the snapshots" \
  within 60 has_no_rows "NOT (kind IN (3, 4) AND dir LIKE '/past/%')"
passes "gc --history succeeds on a full disk" "$QUORUMFS" gc --history "$mnt"
# The tombstones go with the next periodic collection, which can be a whole minute away.
passes "it leaves neither losses nor tombstones" within 180 has_no_rows 1
is_empty "$(matching 'node . failed' "$work/log")" "no node has failed"

kill "$taker"
wait "$taker" 2>/dev/null
rm "$disk/other"
writes() { echo x 2>/dev/null >"$mnt/again"; }
passes "writes succeed when disk space is available again" within 60 writes
has_snapshot() { [ "$(count_snapshots)" -gt 0 ]; }
passes "automatic snapshots resume when disk space is available again" within 60 has_snapshot
unmount_store
umount "$disk"
finish
