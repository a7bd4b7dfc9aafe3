"""Changes a page through descriptors while a mapping changes its other bytes. Usage: beside_mappings.py DIR ROUNDS."""

import contextlib
import ctypes
import mmap
import os
import select
import signal
import sys

DIRECTORY, ROUNDS = sys.argv[1], int(sys.argv[2])
LIBC = ctypes.CDLL(None)
PUNCH_HOLE, ZERO_RANGE = 3, 16


def check(name, got, expected):
    print(f"ok - {name}" if got == expected else f"not ok - {name}\n# got {got!r}, expected {expected!r}", flush=True)


def new_file(name):
    with open(f"{DIRECTORY}/{name}", "wb") as file:
        file.write(b"." * 4096)
    return file.name


def stored(path):
    fd = os.open(path, os.O_RDONLY | os.O_DIRECT)
    try:
        return os.read(fd, 4096)
    finally:
        os.close(fd)


@contextlib.contextmanager
def changing_mapping(path, writes_back):
    """Runs a process that keeps changing the first byte."""
    is_ready, ready = os.pipe()
    child = os.fork()
    if child == 0:
        fd = os.open(path, os.O_RDWR)
        page = mmap.mmap(fd, 4096)
        os.close(ready)
        while True:
            page[0] ^= 1
            if writes_back:
                LIBC.sync_file_range(fd, ctypes.c_int64(0), ctypes.c_int64(0), 2)
            LIBC.usleep(100)
    os.close(ready)
    os.read(is_ready, 1)
    yield
    os.kill(child, signal.SIGKILL)
    check("the mapping has worked until the end", os.waitpid(child, 0)[1], signal.SIGKILL)


def test_writes(writes_back):
    path = new_file(f"writes-{writes_back}")
    with changing_mapping(path, writes_back):
        fd = os.open(path, os.O_WRONLY)
        for offset in range(100, 100 + ROUNDS):
            os.pwrite(fd, b"W", offset)
        os.close(fd)
    kind = "is being written back" if writes_back else "is being changed"
    check(f"no write to a page that {kind} is lost", stored(path).count(b"W"), ROUNDS)


def test_holes(mode, name):
    path = new_file(f"holes-{mode}")
    with changing_mapping(path, True):
        fd = os.open(path, os.O_WRONLY)
        for offset in range(100, 100 + ROUNDS):
            assert LIBC.fallocate(fd, mode, ctypes.c_int64(offset), ctypes.c_int64(1)) == 0
            os.pwrite(fd, b".", 4095 + 4096)  # This makes the daemon drop all pages.
        os.close(fd)
    check(f"no {name} in such a page is undone", stored(path).count(0), ROUNDS)


def test_copies():
    path, source = new_file("copies"), os.open(new_file("source"), os.O_RDONLY)
    has_ended, ended = os.pipe()
    is_ready, ready = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(ended)
        counter, count, reverts = memoryview(mmap.mmap(os.open(path, os.O_RDWR), 8)).cast("Q"), 0, 0
        counter[0] = 0
        os.close(ready)
        while count % 1000 or not select.select([has_ended], [], [], 0)[0]:
            reverts += counter[0] != count
            count += 1
            counter[0] = count
        os._exit(min(reverts, 1))
    os.close(ready)
    os.read(is_ready, 1)
    fd = os.open(path, os.O_WRONLY)
    for _ in range(4 * ROUNDS):
        os.copy_file_range(source, fd, 8, 0, 100)
    os.close(fd), os.close(ended)
    check("copy_file_range does not undo a mapping's changes to the same page", os.waitpid(child, 0)[1], 0)


def test_in_order():
    path = new_file("in-order")
    writer = os.open(path, os.O_WRONLY | os.O_APPEND)  # This makes new readers direct.
    other = os.open(path, os.O_WRONLY)
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as page:
        page[:3] = b"map"
        with open(path, "rb") as reader:
            check("a direct reader sees the change of a mapping", reader.read(4), b"map.")
        page[:3] = b"MAP"
        os.pwrite(other, b"write", 4)
        page[5:6] = b"R"
    os.close(writer), os.close(other)
    check("a write and the changes of a mapping take effect in order", stored(path)[:10], b"MAP.wRite.")


test_in_order()
test_writes(False)
test_writes(True)
test_copies()
test_holes(PUNCH_HOLE, "punched hole")
test_holes(ZERO_RANGE, "zeroed range")
