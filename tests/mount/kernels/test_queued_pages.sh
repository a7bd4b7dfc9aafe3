#!/usr/bin/env bash
# Goal: a clean unmount keeps what a finished program has written to a shared mapping. Before Linux 6.16, munmap only
# queues the pages, and an unmount discards that queue.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000

# Each page is a request of its own, because its neighbours are clean. The descriptor is closed first, since a close
# would wait for the pages. Python's module mmap keeps a copy of it.
cat >"$work/pages.py" <<'END'
import ctypes, mmap, os, sys
action, path = sys.argv[1:]
size = 1000 * mmap.PAGESIZE
offsets = range(0, size, 2 * mmap.PAGESIZE)
if action == "count-lost":
    data = open(path, "rb").read()
    print(sum(not data.startswith(b"new", offset) for offset in offsets))
    sys.exit()
with open(path, "wb") as file:
    file.write(b"o" * size)
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
fd = os.open(path, os.O_RDWR)
protection = mmap.PROT_READ | mmap.PROT_WRITE
address = libc.mmap(None, ctypes.c_size_t(size), protection, mmap.MAP_SHARED, fd, ctypes.c_long(0))
os.close(fd)
for offset in offsets:
    ctypes.memmove(address + offset, b"new", 3)
os._exit(libc.munmap(ctypes.c_void_p(address), ctypes.c_size_t(size)))
END

by_command() { "$QUORUMFS" umount -q "$mnt" && reap "$daemon"; }
by_signal() { unmount_store; }
for way in command signal; do
  mount_store && python3 "$work/pages.py" change "$mnt/$way" || exit 1
  "by_$way"
  is $? 0 "the store is unmounted by a $way"
  mount_store || exit 1
  is "$(python3 "$work/pages.py" count-lost "$mnt/$way")" 0 "an unmount by a $way keeps every changed page"
  unmount_store
done

mount_store || exit 1
python3 - "$mnt/busy" "$work/is-busy" <<'END' &
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.ftruncate(fd, 64 * 8192)
while True:
    with mmap.mmap(fd, 0) as mapping:
        mapping[::8192] = os.urandom(64)
    open(sys.argv[2], "w").close()
END
writer=$!
within 60 test -e "$work/is-busy"
fails_with 1 "in use" "a mapping that never rests does not keep umount from answering" "$QUORUMFS" umount "$mnt"
kill $writer
wait $writer 2>/dev/null
finish
