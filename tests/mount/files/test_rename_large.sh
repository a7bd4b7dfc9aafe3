#!/usr/bin/env bash
# Goal: a directory with many entries is renamed like one with ten, and it is complete under one name after kill -9 at
# any time. NAMES is the number of entries. The times are reported but not checked.
. "$(dirname "$0")/../../lib/tap.sh"
names=${NAMES:-$(sized 1000 10000)}
request_timeout_ms=20000
mount_store || exit 1
python3 - "$mnt" "$names" "$(scaled 101)" <<'END'
import os, statistics, sys, time
os.chdir(sys.argv[1])
sizes = {"small": 10, "large": int(sys.argv[2])}
for name, count in sizes.items():
    os.mkdir(name)
    for i in range(count):
        os.mknod(f"{name}/{i}")
times = {name: [] for name in sizes}
for _ in range(int(sys.argv[3])):
    for name in sizes:
        begin = time.perf_counter()
        os.rename(name, "moved")
        times[name].append(time.perf_counter() - begin)
        os.rename("moved", name)
for name, count in sizes.items():
    print(f"# {count} names: median {statistics.median(times[name]) * 1e6:.0f} us")
END
is "$?" 0 "rename(2) renames a small and a large directory"

has_renamed() { [ "$(status_number renames)" -gt "$1" ]; }
for round in $(seq "$(scaled 5)"); do
  enough=$(($(status_number renames) + RANDOM % 200))
  (cd "$mnt" && exec perl -e '1 while rename("large", "small/large") || rename("small/large", "large")') 9>&- &
  mover=$!
  passes "round $round: the large directory is renamed back and forth" within 60 has_renamed $enough
  kill_daemon
  wait $mover
  mount_store || exit 1
  found=$(for dir in large small/large; do [ ! -d "$mnt/$dir" ] || ls -U "$mnt/$dir" | wc -l; done)
  is "$found" "$names" "round $round: after kill -9, the directory has one name and all its files"
done
unmount_store
finish
