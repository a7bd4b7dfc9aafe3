#!/usr/bin/env bash
# Goal: a store harms no other store, and no second daemon takes over a mounted one.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/disk_faults.sh"
request_timeout_ms=30000

store=$work/other mount_store nodes=1 && echo precious >"$mnt/file" && unmount_store || exit 1
mount_store && echo value >"$mnt/file" && unmount_store && save_store intact || exit 1

# ---- the wrong disk ----

fingerprint() { find "$store/node-$1" -type f -printf '%p %T@\n' -exec cksum {} \; | sort; }
mv "$store/node-1" "$work/own" && mv "$work/other/node-1" "$store/node-1"
before=$(fingerprint 1)
mount_store
has "$(failure_of 1)" "another store" "a node that finds another store's replica fails"
advises() { "$QUORUMFS" status "$mnt" | grep -q "mount the right disk"; }
passes "status says what to do" within 60 advises
passes "the store works without that node" cp "$mnt/file" "$mnt/copy"
unmount_store
is "$(fingerprint 1)" "$before" "the other store's files are untouched"

# The label of a young replica is still in its WAL.
rm -r "$store/node-1" "$work/other" && mv "$work/own" "$store/node-1"
store=$work/other mount_store nodes=1 && echo precious >"$mnt/file" && sync "$mnt" && crash_store || exit 1
rm -r "$store/node-5" && mv "$work/other/node-1" "$store/node-5"
before=$(fingerprint 5)
mount_store nodes=4
passes "a shrink ends without that node" within 60 not grep -q ^places "$store/store.conf"
unmount_store
is "$(fingerprint 5)" "$before" "it neither opens nor deletes the young replica of another store"

# ---- a copy that is only in the page cache ----

restore_store intact
mount_store && random_bytes 100000 | tee "$mnt"/large{1..5} >/dev/null && unmount_store || exit 1
fault s $EIO "*/node-1/replica.db-data"
mount_store
has "$(state 1)" failed "a node does not start before its chunk file is synced"
fault -
unmount_store

# ---- a daemon in another PID namespace ----

# The lock file then holds a number that means nothing here. It may be that of a zombie, or of any other process.
python3 -c 'import os, time
print(os.fork() or os._exit(0), flush=True)
time.sleep(600)' >"$work/zombie" &
bystander=$!
echo "$bystander" >>"$work/pids"
within 60 test -s "$work/zombie" && within 60 dead "$(<"$work/zombie")" || exit 1
# refusal NAME PID: prints the error of a mount of a copy of the store, whose lock is held under that PID.
refusal() {
  cp -a "$store" "$work/$1" && exec 9>"$work/$1/lock" && flock 9 && echo "$2" >&9 || return
  "$QUORUMFS" mount -o "store=$work/$1" "$work/$1-mount" 2>&1 9>&- && "$QUORUMFS" umount -q "$work/$1-mount"
}
refusal zombie-store "$(<"$work/zombie")" >"$work/refusal" & # Each mount waits 20 seconds for the lock.
is "$(refusal bystander-store "$bystander")" "quorumfs: store $work/bystander-store is in use by another mount" \
  "the refusal names no process that merely has the recorded PID"
wait $!
is "$(<"$work/refusal")" "quorumfs: store $work/zombie-store is in use by another mount" \
  "a zombie with the recorded PID does not allow a takeover"
finish
