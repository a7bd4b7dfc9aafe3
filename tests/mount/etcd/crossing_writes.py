"""Usage: crossing_writes.py A B

The cases of test_etcd_crossing_writes.sh, for two mounts with overwrite_wait=60s. Host B acts between two calls of a
program on host A.
"""

import errno
import os
import pathlib
import sys
import time

sys.path.append(str(pathlib.Path(__file__).parent.parent / "search"))
import io_paths_calls as calls  # noqa: E402

A, B = (pathlib.Path(top, os.path.basename(sys.argv[1])) for top in sys.argv[1:3])
BLOCK = 4096


def check(name, found, expected):
    print(f"ok - {name}" if found == expected else f"not ok - {name}\n{found!r:.200}", flush=True)


def eventually(call, expected):
    deadline = time.monotonic() + 20
    while (found := call()) != expected and time.monotonic() < deadline:
        time.sleep(0.01)
    return found


def append(path, data):
    with open(path, "ab", buffering=0) as file:
        file.write(data)


def reads_of_the_size():
    # With a read permit, a small file is read from the page cache, and B's write would wait for that reader instead.
    for size in [100000] if A.name == "leased" else [10, 100000]:
        old, new = b"o" * size, b"n" * (size + 5)
        (B / "sized").write_bytes(old)
        until = time.monotonic() + (2 if A.name == "leased" else 0)
        while time.monotonic() < until:  # A host takes a read permit for frequent reads after the last write.
            (A / "sized").read_bytes()
            (A / "sized").stat()  # The kernel may then answer fstat itself.
        with calls.opened(A / "sized", os.O_RDONLY) as fd, calls.opened(A / "sized", os.O_RDONLY) as other:
            reported = os.fstat(fd).st_size
            (B / "sized").write_bytes(new)
            check(f"{size} bytes: a read of the reported size gets a whole value", os.read(fd, reported), old)
            check(f"{size} bytes: any other read gets the new value", os.read(other, 1 << 20), new)


def ends_of_a_growing_file():
    with open(B / "log", "wb"), calls.opened(A / "copy", os.O_WRONLY | os.O_CREAT) as target:
        append(B / "log", b"first")
        with calls.opened(A / "log", os.O_RDONLY) as fd:
            for name, grow, size in (
                ("a large append", lambda: append(B / "log", b"x" * 99995), 100000),
                ("a byte that begins a page", lambda: append(B / "log", b"x" * 2400 + b"y"), 102401),
                ("a hole", lambda: os.truncate(B / "log", 300000), 300000),
            ):
                grow()
                found = eventually(lambda: os.copy_file_range(fd, target, 9, size - 1, 0), 1), (A / "copy").read_bytes()
                check(f"copy_file_range finds the end after {name}", found, (1, (B / "log").read_bytes()[-1:]))


def shared_files():
    for origin in "new", "emptied":
        for order in (0, 1), (1, 0):
            name = f"{origin}{order[0]}"
            if origin == "emptied":
                (A / name).write_bytes(b"old" * 5000)
            flags = os.O_WRONLY | os.O_CREAT
            with calls.opened(A / name, flags | os.O_TRUNC) as first, calls.opened(
                B / name, flags | (os.O_TRUNC if origin == "emptied" else 0)
            ) as second:
                for rank in order:
                    os.pwrite((first, second)[rank], b"AB"[rank : rank + 1] * BLOCK, rank * BLOCK)
            check(
                f"two hosts keep their blocks of the file {name}", (B / name).read_bytes(), b"A" * BLOCK + b"B" * BLOCK
            )


def overwrites():
    (A / "value").write_bytes(b"old")
    with open(A / "value", "wb", buffering=0) as first, open(B / "value", "wb", buffering=0) as second:
        second.write(b"a longer")
        second.write(b" value")
        first.write(b"short")
    check("of two overwrites, one wins whole", (B / "value").read_bytes(), b"short")
    with open(A / "value", "wb", buffering=0):
        append(B / "value", b" appended")
    (A / "marker").touch()  # Every change waits for the truncations of closed files.
    check("a > empties a file that another host appends to", (B / "value").read_bytes(), b"")


def failed_asynchronous_write():
    (A / "lines").write_bytes(b"first\n")
    with calls.opened(A / "lines", os.O_WRONLY) as fd:
        append(B / "lines", b"second\n")
        try:
            error = calls.linux_aio(True, fd, calls.buffer_of(b"x"), 1 << 62)
        except OSError as failure:
            error = failure.errno
    check(
        "a failed write of Linux AIO erases nothing",
        (error, (B / "lines").read_bytes()),
        (errno.EFBIG, b"first\nsecond\n"),
    )


A.mkdir()
reads_of_the_size()
ends_of_a_growing_file()
shared_files()
overwrites()
failed_asynchronous_write()
