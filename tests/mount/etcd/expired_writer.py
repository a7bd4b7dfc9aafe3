#!/usr/bin/env python3
"""Usage: expired_writer.py expiry|removal|local-removal MOUNT OTHER_MOUNT

Checks that every kind of descriptor stays writable after its file has lost its name, even if a
process then tries to give the file a deadline.
"""
import errno
import os
import sys
import time

how, here, there = sys.argv[1:]
TTL = "user.quorumfs.ttl"


def take_name(name):
    if how != "expiry":
        os.unlink(f"{here if how == 'local-removal' else there}/{name}")
        return
    os.setxattr(f"{there}/{name}", TTL, b"1ms")
    while os.path.exists(f"{there}/{name}"):
        time.sleep(0.01)


for size in (5, 5000, 200000):
    for flags in (os.O_WRONLY | os.O_TRUNC, os.O_WRONLY | os.O_APPEND, os.O_RDWR):
        with open(f"{there}/open", "wb") as file:
            file.write(b"o" * size)
        fd = os.open(f"{here}/open", flags)
        take_name("open")
        try:
            os.setxattr(fd, TTL, b"1h")
            sys.exit("a file without a name has accepted a deadline")
        except OSError as error:
            refusal = error.errno
        os.write(fd, b"new")
        expected = 3 if flags & os.O_TRUNC else size + 3 if flags & os.O_APPEND else size
        assert os.fstat(fd).st_size == expected, (size, flags, os.fstat(fd))
        assert refusal == errno.ENOENT, errno.errorcode[refusal]
        os.close(fd)
        assert not os.path.exists(f"{there}/open")
