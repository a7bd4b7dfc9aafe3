#!/usr/bin/env bash
# Goal: neither a full disk nor a user who can write to one node's directory can stop the other nodes or the daemon. This
# includes filesystems on which stores to mapped memory fail for lack of space, and disks that are already full at startup.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=10000
export keys=30
random_bytes 9000 >"$work/value"

is_failed() { case $(state "$1") in failed:*) ;; *) return 1 ;; esac; }
fill() { # DIRECTORY: fills its filesystem to the last block.
  dd if=/dev/zero of="$1/ballast" bs=64K status=none 2>/dev/null
  sync -f "$1"
  dd if=/dev/zero of="$1/ballast2" bs=1K status=none 2>/dev/null
  sync -f "$1"
}
# Each call uses new names. A node releases its reserved space on a full disk, and could overwrite existing keys in that space
# indefinitely.
write_until_failed() { # NODE: also renames files, so that the next start has transactions to complete.
  local file
  for file in "$mnt/$(now_ms)-"{1..20}; do
    cp "$work/value" "$file.new" && mv "$file.new" "$file" || return 1
  done
  is_failed "$1"
}

# beside NAME SIZE MKFS...: runs the checks with node 2 on a small filesystem of its own.
beside() {
  local name=$1 disk=$work/$1 size=$2 before
  shift 2
  truncate -s "$size" "$work/$name.img"
  mkdir "$disk"
  if ! "$@" "$work/$name.img" >/dev/null 2>&1 || ! mount -o loop "$work/$name.img" "$disk" 2>/dev/null; then
    skip "a full disk with $name" "needs $1 and the right to mount"
    return
  fi
  mkdir "$disk/qfs"
  store=$work/store-$name
  mount_store "node2=$disk/qfs/node" || exit 1
  passes "$name: keys are written" write_all first
  within 60 is_settled
  fill "$disk"
  passes "$name, full: writes go on until the node fails" within 60 write_until_failed 2
  passes "$name, full: the daemon lives" alive "$daemon"
  passes "$name, full: all is read" read_all first
  kill_daemon
  before=$(now_ms)
  mount_store || exit 1
  diag "$name, full: mounted after $(($(now_ms) - before)) ms"
  passes "$name, full: a mount after a kill does not wait for room" test $(($(now_ms) - before)) -lt "$request_timeout_ms"
  passes "$name, full: and serves" write_all second
  passes "$name, full: as before" read_all second
  passes "$name, full: all is settled without the node" within 60 is_settled
  rm "$disk"/ballast*
  passes "$name, with room again: the node returns by itself" within 90 is_up 2
  passes "$name, with room again: all is read" read_all second
  set_state 2 down
  passes "$name: the disk of a node that is down can be unmounted" within 60 umount "$disk"
  mount -o loop "$work/$name.img" "$disk"
  set_state 2 up
  passes "$name: and the node returns with it" within 60 is_up 2
  unmount_store
  umount "$disk"
}
beside ext4 40M mkfs.ext4 -q -b 1024 -m 0
beside btrfs 130M mkfs.btrfs -q

# Another process tampers with the directory of node 2.
store=$work/store
mount_store || exit 1
dir=$store/node-2
passes "keys are written" write_all first
within 60 is_settled
rebuilt() { [ "$(status_number replicas_rebuilt)" -gt "$1" ] && is_up 2; }
# TEXT BEFORE: writes first, because a node notices damage only when it is used.
written_and_rebuilt() { write_all "$1" && rebuilt "$2"; }
while_running() { # NAME COMMAND...
  local name=$1 before
  shift
  before=$(status_number replicas_rebuilt)
  passes "$name: done" "$@"
  passes "$name: the node is rebuilt" within 60 written_and_rebuilt "$name" "$before"
  passes "$name: the daemon lives, and all is read" read_all "$name"
}
while_running "the log's index is cut" truncate -s 0 "$dir/replica.db-shm"
has_log() { write_all log && [ "$(stat -c %s "$dir/replica.db-wal")" -gt 8192 ]; }
for bytes in 0 4096; do
  within 60 has_log
  while_running "the log is cut to $bytes bytes" truncate -s "$bytes" "$dir/replica.db-wal"
done
for i in {1..20}; do cp "$work/value" "$mnt/long$i" && random_bytes 200000 >>"$mnt/long$i"; done
within 60 is_settled
while_running "the file with the bytes of chunks is cut" truncate -s 4096 "$dir/replica.db-data"
endless='with recursive c(x) as (select 1 union all select x + 1 from c) select max(x) from c'
while_running "a table is exchanged for an endless view" \
  sqlite3 -cmd '.timeout 60000' "$dir/replica.db" "drop table record; create view record as $endless"
passes "a trigger that never ends is made" sqlite3 -cmd '.timeout 60000' "$dir/replica.db" \
  "create table t (x); create trigger a after insert on record begin insert into t $endless; end;
   create trigger b after update on meta begin insert into t $endless; end"
passes "and does nothing" write_all trigger
within 60 is_settled
passes "the node is up" is_up 2
before=$(now_ms)
unmount_store
passes "the daemon ends" test $(($(now_ms) - before)) -lt 30000

other=$work/other
(store=$other && mkdir "$work/mnt2" && mnt=$work/mnt2 && mount_store && echo other >"$mnt/key0" && within 60 is_settled && unmount_store) ||
  not_ok "another store"
while_stopped() { # NAME COMMAND...
  local name=$1
  shift
  "$@"
  mount_store || exit 1
  passes "$name: the node is rebuilt" within 60 rebuilt 0
  passes "$name: all is read" read_all trigger
  is "$(find "$dir" -name 'replica.damaged*' | wc -l | sed 's/^[1-9].*/some/')" some "$name: what was there is kept aside"
  within 60 is_settled
  unmount_store
}
while_stopped "the replica of another store" cp "$other/node-2/replica.db" "$dir/replica.db"
while_stopped "that of another one's other node" cp "$other/node-3/replica.db" "$dir/replica.db"
copy_of_3() { rm -r "$dir" && cp -a "$store/node-3" "$dir"; }
while_stopped "that of this one's other node" copy_of_3
mount_store || exit 1
set_state 2 down
copy_of_3
set_state 2 up
passes "a backup of another node, restored while the store runs: the node is rebuilt" within 60 rebuilt 0
passes "and all is read" read_all trigger
within 60 is_settled
unmount_store
in_its_place() { rm -f "$dir/$1" && "${@:2}" "$dir/$1"; } # FILE COMMAND...
while_stopped "a directory for the log" in_its_place replica.db-wal mkdir
while_stopped "a pipe for the bytes of chunks" in_its_place replica.db-data mkfifo
while_stopped "a link for the redo log" in_its_place replica.db-redo ln -s /etc/passwd
finish
