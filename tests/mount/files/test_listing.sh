#!/usr/bin/env bash
# Goal: a very large directory is listed completely, without duplicates and in constant memory, even while entries are
# added and removed. rm -rf of the directory misses nothing. ENTRIES is the number of keys (default 12,000).
. "$(dirname "$0")/../../lib/tap.sh"
entries=${ENTRIES:-$(sized 3000 12000)}
request_timeout_ms=30000
inode_cache=$((entries < 2500 ? 1000 : entries < 50000 ? entries * 2 / 5 : 20000))
load_store "$entries" || exit 1
mount_store "inode_cache=$inode_cache" || exit 1
dir=$mnt/load/000
resident_kib() { sed -n 's/^VmRSS:[^0-9]*\([0-9]*\) kB/\1/p' "/proc/$daemon/status"; }

# lister.py DIRECTORY ENTRIES churn|quiet names|attributes: checks that each number below ENTRIES is listed exactly
# once, and reports its own peak memory.
cat >"$work/lister.py" <<'END'
import os, resource, sys, threading
top, entries, churn, attributes = sys.argv[1], int(sys.argv[2]), sys.argv[3] == "churn", sys.argv[4] == "attributes"
stop, changes = threading.Event(), 0


def create_and_remove():
    """Creates names that sort before, between and after the permanent ones, and removes two of every three."""
    global changes
    while not stop.is_set():
        name = "%s%d" % ("-5z"[changes % 3], entries + changes)
        with open(os.path.join(top, name), "w") as f:
            f.write("new")
        if changes % 3:
            os.unlink(os.path.join(top, name))
        changes += 1


seen, wrong, others = bytearray(entries // 8 + 1), [], 0
threads = [threading.Thread(target=create_and_remove)] if churn else []
for t in threads:
    t.start()
with os.scandir(top) as listing:
    for entry in listing:
        if not entry.name.isdigit() or int(entry.name) >= entries:
            others += 1
            continue
        n = int(entry.name)
        if seen[n >> 3] & (1 << (n & 7)):
            wrong.append("twice: %d" % n)
        seen[n >> 3] |= 1 << (n & 7)
        if attributes and entry.stat(follow_symlinks=False).st_size != 5:
            wrong.append("size of %d" % n)
stop.set()
for t in threads:
    t.join()
count = sum(bin(byte).count("1") for byte in seen)
peak_mib = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024
print("%d concurrent changes, %d other names, at most %d MiB" % (changes, others, peak_mib), file=sys.stderr)
print(count, "of", entries, wrong[:5], "small" if peak_mib < 40 else "at most %d MiB" % peak_mib)
END

# listed CHURN WHAT NAME
listed() {
  local before started
  before=$(resident_kib) started=$(now_ms)
  is "$(python3 "$work/lister.py" "$dir" "$entries" "$1" "$2" 2>"$work/listed")" "$entries of $entries [] small" "$3"
  grown=$((($(resident_kib) - before) / 1024))
  diag "$3: $(($(now_ms) - started)) ms, $(cat "$work/listed");" \
    "the daemon grew by $grown MiB to $(($(resident_kib) / 1024)) MiB"
}
listed quiet names "a large listing returns each name exactly once"
passes "listing the names grows the daemon by less than 32 MiB" test "$grown" -lt 32
listed churn names "a listing returns each name once while other files are created and removed"
listed quiet attributes "a large listing with attributes returns each name exactly once"
passes "listing with attributes grows the daemon by less than 48 MiB" test "$grown" -lt 48
is "$(find "$dir" -type f -name '[0-9]*' ! -name "5$entries*" -size 5c | wc -l)" "$entries" \
  "find lists every file of a large directory"
listed churn attributes "a listing with attributes is complete while other files are created and removed"
started=$(now_ms)
limited "$WATCHDOG_SECONDS" rm -rf "$dir"
is "$?" 0 "rm -rf of a large directory succeeds"
diag "rm -rf: $(($(now_ms) - started)) ms; the daemon has $(($(resident_kib) / 1024)) MiB"
passes "the large directory is gone after rm -rf" test ! -e "$dir"
mkdir "$dir"
is_empty "$(ls -A "$dir")" "a new directory with the name of the removed one is empty"
unmount_store
mount_store "inode_cache=$inode_cache" || exit 1
is_empty "$(ls -A "$dir")" "the new directory is still empty after a remount"
finish
