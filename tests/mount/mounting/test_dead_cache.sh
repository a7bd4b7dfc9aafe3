#!/usr/bin/env bash
# Goal: once the daemon is gone, the kernel's cache no longer answers pread(2) and readlink(2) with an old value.
. "$(dirname "$0")/../../lib/tap.sh"
if ! is_root && ! mountpoint -q /sys/fs/fuse/connections; then
  skip "the cache of a dead mount" "needs root"
  finish
fi

# read_after SIGNAL: fills the cache, ends the daemon, waits for its watcher, and prints the results of the two calls.
read_after() {
  python3 - "$mnt" "$daemon" "$(pgrep -P "$daemon" -x qfs-watcher)" "$1" <<'END'
import errno, mmap, os, select, signal, sys
os.chdir(sys.argv[1])
def outcome(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
# The invalidation of a changed page waits for its write-back, which must not hold up the other files.
mapped = os.open(f"mapped-{sys.argv[4]}", os.O_RDWR | os.O_CREAT)
os.ftruncate(mapped, 4096)
mapping = mmap.mmap(mapped, 4096)
fd = os.open("file", os.O_RDONLY)
for _ in range(2):
    assert os.pread(fd, 3, 0) == b"old" and os.readlink("link") == "old"
mapping[0] = 1
watcher = os.pidfd_open(int(sys.argv[3]))
os.kill(int(sys.argv[2]), signal.Signals[sys.argv[4]])
assert select.select([watcher], [], [], 60)[0]
print(outcome(os.pread, fd, 3, 0), outcome(os.readlink, "link"))
END
}

for signal in SIGKILL SIGTERM; do
  mount_store || exit 1
  echo old >"$mnt/file"
  ln -sfn old "$mnt/link"
  is "$(read_after $signal)" "ENOTCONN ENOTCONN" "pread and readlink fail after $signal"
  reap "$daemon"
done
finish
