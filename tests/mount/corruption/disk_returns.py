"""The programs of test_disk_returns.sh. They create, append and rename, and note what each successful sync covered.

Usage: disk_returns.py MOUNT DISK. It reads commands from standard input, and answers each with "ok" or the problems:

  write   start the programs, and wait until each has synced several times
  unplug  make the filesystem on DISK drop its unsynced data and fail, while the programs run
  cut     make it fail without writing to the store first
  check   stop the programs, sync the files that are still open, and compare
"""

import fcntl
import itertools
import os
import random
import struct
import sys
import threading

SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2  # The kernel does the same when a device disappears.
SYNCS_PER_ROUND = 10
mount, disk = sys.argv[1:]
numbers = itertools.count()
covered = {}  # Maps a path to the bytes with which the file must begin.
unsynced = []  # The descriptor, path and content of each file that is synced only after the outage.


def create(data):
    """Returns the descriptor and the path of a new file that holds `data`."""
    path = f"{mount}/file-{next(numbers)}"
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND)
    try:
        append(fd, data)
    except OSError:
        os.close(fd)
        raise
    return fd, path


def append(fd, data):
    while data:
        data = data[os.write(fd, data) :]


def content(rng):
    return rng.randbytes(rng.choice([10, 3000, 200000]))


def create_and_sync(rng):
    data = content(rng)
    fd, path = create(data)
    with open(fd, "wb"):
        os.fsync(fd)
        covered[path] = data


def append_and_sync(rng):
    data = b""
    fd, path = create(data)
    with open(fd, "wb"):
        for _ in range(3):
            more = content(rng)
            append(fd, more)
            os.fsync(fd)
            data = covered[path] = data + more


def rename_and_sync(rng):
    data = content(rng)
    fd, path = create(data)
    with open(fd, "wb"):
        os.fsync(fd)
    os.rename(path, path + "-renamed")
    directory = os.open(mount, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)
    covered[path + "-renamed"] = data


class Program(threading.Thread):
    def __init__(self, step):
        super().__init__(daemon=True)
        self.step, self.rng = step, random.Random(random.getrandbits(64))
        self.has_synced, self.must_stop = threading.Event(), threading.Event()
        self.start()

    def run(self):
        syncs = 0
        while not self.must_stop.wait(0.01):
            try:
                self.step(self.rng)
            except OSError:
                continue  # A failed call promises nothing.
            syncs += 1
            if syncs == SYNCS_PER_ROUND:
                self.has_synced.set()


def cut():
    device = os.open(disk, os.O_RDONLY)
    fcntl.ioctl(device, SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
    os.close(device)


def unplug():
    """Appends to synced files just before the outage, so that all nodes lose the appended bytes."""
    files = []
    for _ in range(8):
        data = random.randbytes(200000)
        fd, path = create(data)
        os.fsync(fd)
        covered[path] = data
        files.append((fd, path))
    for fd, path in files:
        more = random.randbytes(200000)
        append(fd, more)
        unsynced.append((fd, path, covered[path] + more))
    cut()


def problems():
    while unsynced:
        fd, path, data = unsynced.pop()
        try:
            with open(fd, "wb"):
                os.fsync(fd)
                covered[path] = data
        except OSError:
            pass
    for path, data in covered.items():
        try:
            with open(path, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                if not file.read().startswith(data):
                    yield f"{path} lacks synced bytes"
        except OSError as error:
            yield f"{path}: {error.strerror}"


random.seed(int(os.environ["SEED"]))
programs = []
for command in map(str.strip, sys.stdin):
    found = []
    if command == "write":
        programs = [Program(step) for step in (create_and_sync, append_and_sync, rename_and_sync)]
        found = [f"{program.step.__name__} fails" for program in programs if not program.has_synced.wait(60)]
    elif command == "unplug":
        unplug()
    elif command == "cut":
        cut()
    else:
        for program in programs:
            program.must_stop.set()
            program.join()
        found = list(problems())
    print("; ".join(found) or "ok", flush=True)
