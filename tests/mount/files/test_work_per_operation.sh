#!/usr/bin/env bash
# Goal: the operations of tar and cp cause little work on the nodes. Creating a name in a new directory needs no read, a
# value is written to the redo log once, and a chown that changes nothing causes no write.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store noatime,history=0 || exit 1

# Wait before reading a metric, because the engine's counters can be up to a second old.
metric() {
  sleep 1.2 && awk -v name="$1" 'index($1, name) == 1 { sum += $2 } END { print sum + 0 }' "$mnt/.quorumfs/metrics"
}
reads_to_fill() { # DIRECTORY
  local i before
  before=$(metric quorumfs_node_reads_total)
  for i in $(seq 200); do echo "$i" >"$mnt/$1/$i"; done
  echo $(($(metric quorumfs_node_reads_total) - before))
}
mkdir "$mnt/new" "$mnt/old"
passes "creating 200 files in a new directory needs fewer than 100 node reads" test "$(reads_to_fill new)" -lt 100
echo kept >"$mnt/old/kept"
unmount_store
mount_store noatime,history=0 || exit 1
mkdir "$mnt/another"
is "$(cat "$mnt/old/kept" "$mnt/new/200")" $'kept\n200' "files in new directories are found after a remount"
passes "creating a file in a directory from an earlier mount reads from the nodes" test "$(reads_to_fill old)" -ge 200

# written PYTHON: runs the Python code, and prints how many KiB the daemon wrote meanwhile.
written() {
  local before
  within 60 is_durable
  before=$(sed -n 's/^wchar: //p' "/proc/$daemon/io")
  (cd "$mnt" && python3 -c "import os; $1")
  echo $((($(sed -n 's/^wchar: //p' "/proc/$daemon/io") - before) / 1024))
}
random_bytes 60000 >"$mnt/value"
passes "500 chmods do not log a value of 60 kB 500 times" \
  test "$(written '[os.chmod("value", 0o600 + i % 8) for i in range(500)]')" -lt 30000
cp "$mnt/value" "$work/value"
chmod 640 "$mnt/value"
echo more >"$mnt/log"
for i in 1 2 3; do echo "$i" >>"$mnt/log"; done
kill_daemon
mount_store noatime,history=0 || exit 1
passes "the value survives kill -9" cmp "$mnt/value" "$work/value"
is "$(stat -c %a "$mnt/value") $(xargs <"$mnt/log")" "640 more 1 2 3" "the mode change and the appends survive kill -9"

# chunk_messages FILES: appends 2 MiB in pieces of 4 KiB to so many files in turn, and prints the number of chunk
# messages.
chunk_messages() {
  local before name='quorumfs_messages_sent_total{type="chunks"}'
  before=$(metric "$name")
  written "files = [open(f'stream-$1-{i}', 'ab', 0) for i in range($1)]
for i in range(512): files[i % $1].write(os.urandom(4096))" >/dev/null
  echo $(($(metric "$name") - before))
}
is $(($(chunk_messages 1) / (32 * 3))) 1 "a stream of appends sends each of its 32 chunks to three replicas about once"
passes "interleaved appends, which log their whole tails, do not collect whole chunks" \
  test "$(chunk_messages 2)" -ge $((2 * 32 * 3))

asked() { metric 'quorumfs_fuse_requests_total{operation="getxattr"}'; }
before=$(asked)
python3 -c 'import os, sys; file = os.open(sys.argv[1], os.O_RDWR); [os.pwrite(file, b"x", i) for i in range(500)]' \
  "$mnt/log"
passes "the kernel does not request security.capability before every in-place write" test $(($(asked) - before)) -lt 100

mkdir "$mnt/.quorumfs/snapshots/s"
lookups() { metric 'quorumfs_fuse_requests_total{operation="lookup"}'; }
before=$(lookups)
is "$(cat "$mnt"/.quorumfs/snapshots/s/new/{1..200})" "$(seq 200)" "the first reads in a snapshot return its values"
passes "a first read in a snapshot does not look up the snapshot again" test $(($(lookups) - before)) -lt 500
rmdir "$mnt/.quorumfs/snapshots/s"
passes "a deleted snapshot is gone at once" test ! -e "$mnt/.quorumfs/snapshots/s/new/1"

cat >"$work/chown.py" <<'END'
import os, sys, time
file = os.open(sys.argv[1], os.O_WRONLY)
def is_stored(pause, uid):
    os.fchmod(file, 0o644)
    before = os.fstat(file).st_ctime_ns
    time.sleep(pause)
    os.fchown(file, uid, os.getgid())
    return os.fstat(file).st_ctime_ns != before
print(all(is_stored(0, os.getuid()) for _ in range(2000)), is_stored(0.01, os.getuid()),
      os.getuid() != 0 or all(is_stored(0, 1 + i) and os.fstat(file).st_uid == 1 + i for i in range(50)))
END
read -r at_once later other < <(python3 "$work/chown.py" "$mnt/value")
is "$at_once" False "a writer's chown to the same owner right after a change stores nothing"
is "$later" True "a later chown to the same owner updates the ctime"
is "$other" True "a chown to another owner always updates the ctime"
unmount_store

absent=0
look_up() { for i in $(seq "$1"); do test ! -e "$mnt/new/absent-$((++absent))"; done; } # COUNT
misses_need_no_reads() {
  local before
  before=$(metric quorumfs_node_reads_total)
  look_up 200
  [ $(($(metric quorumfs_node_reads_total) - before)) -lt 100 ]
}
# A listing is cached only if no node is late for it, which the load of the machine decides unless there is just one.
store=$work/single mount_store noatime,nodes=1 && mkdir "$mnt/new" && touch "$mnt/new/file" || exit 1
unmount_store
store=$work/single mount_store noatime || exit 1
look_up 8
misses_need_no_reads
is $? 0 "after a few lookups in a directory, its missing names need no node reads"
unmount_store

mount_store noatime,history=0,faults || exit 1
delay() { echo "$1" | tee "$mnt"/.quorumfs/nodes/{1,2}/delay >/dev/null; }
delay 2000ms && look_up 8 && sleep 1 && delay 0ms
within 120 misses_need_no_reads
is $? 0 "a directory whose listing met late nodes is listed again"
finish
