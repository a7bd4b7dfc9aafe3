#!/usr/bin/env bash
# Goal: a mount receives requests through io_uring if the kernel supports it, and reports that it does. Its guarantees hold
# although the per-CPU queues have no common order.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
way() { sed -n 's/^transport *//p' "$mnt/.quorumfs/status"; }

mount_store nouring || exit 1
has "$(cat "$mnt/.quorumfs/status.json")" '"transport" : "/dev/fuse"' "with nouring, requests arrive through /dev/fuse"
is "$(way)" "/dev/fuse: disabled by the mount option nouring" "status reports that the option nouring disables io_uring"
unmount_store

mount_store || exit 1
if [ "$(cat /sys/module/fuse/parameters/enable_uring 2>/dev/null)" != Y ]; then
  is "$(way)" "/dev/fuse: the kernel does not offer FUSE over io_uring" "status reports that the kernel does not offer io_uring"
  skip "requests arrive through io_uring" "the kernel offers none"
elif [[ $(way) == *"not permitted to use io_uring" || $(way) == *"which io_uring requires" ]]; then
  skip "requests arrive through io_uring" "$(way)"
else
  has "$(way)" "io_uring, with one queue for each of" "requests arrive through io_uring"
fi

# The truncated files stay open so long that readers no longer wait for their close.
cat >"$work/order.py" <<'END'
import os, sys, time
processors, old = sorted(os.sched_getaffinity(0)), 0
for i in range(10):
    paths = [f"{sys.argv[1]}/{n}" for n in range(50)]
    for path in paths:
        with open(path, "w") as file:
            file.write("old")
    files = [os.open(path, os.O_WRONLY | os.O_TRUNC) for path in paths]
    time.sleep(0.15)
    for n, (path, file) in enumerate(zip(paths, files)):
        os.close(file)
        os.sched_setaffinity(0, {processors[n % len(processors)]})
        with open(path) as reader:
            old += reader.read() != ""
print(old)
END
is "$(limited 200 python3 "$work/order.py" "$mnt")" 0 "a file that was truncated and closed reads as empty from another CPU"
finish
