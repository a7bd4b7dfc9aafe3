"""any_calls.py DIRECTORY SECONDS SEED: four processes make calls by lot on the same few names.

No model judges what they read. The program prints the errors that no race explains, and last the number of calls.
"""
import collections
import ctypes
import errno
import multiprocessing
import os
import random
import sys
import time

FILES = ["a", "a", "b", "d/a", "e/a"]
LENGTHS = [0, 1, 100, 5000, 70000]
NO_FILE = 999
EXPLAINED = {errno.ENOENT, errno.EEXIST, errno.ENOTEMPTY, errno.EBADF, errno.EINVAL, errno.ESTALE, errno.ENODATA, errno.ENXIO,
             errno.ENODEV}
libc = ctypes.CDLL(None, use_errno=True)


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), "")


class Caller:
    """Each method whose name begins with do_ is a call."""

    def __init__(self, seed):
        self.draw = random.Random(seed)
        self.files = [NO_FILE] * 3

    def name(self):
        return self.draw.choice(FILES)

    def file(self):
        return self.draw.choice(self.files)

    def length(self):
        return self.draw.choice(LENGTHS)

    def open(self, path):
        flags = self.draw.choice([0, 1, 1, 2, 3])
        for flag in os.O_CREAT, os.O_CREAT, os.O_TRUNC, self.draw.choice([os.O_APPEND, os.O_EXCL, os.O_SYNC]):
            flags |= self.draw.choice([0, flag])
        self.files.append(os.open(path, flags, 0o644))
        oldest = self.files.pop(0)
        if oldest != NO_FILE:
            os.close(oldest)

    def rpc(self, line, value=b""):
        with open(".quorumfs/rpc", "r+b", buffering=0) as file:
            file.write(line.encode() + b"\n" + value)
            os.pread(file.fileno(), 300, 0)

    def do_open(self):
        self.open(self.name())

    do_open_more_often = do_open

    def do_reopen(self):
        self.open(f"/proc/self/fd/{self.file()}")

    def do_write(self):
        os.pwrite(self.file(), b"x" * self.length(), self.length())

    def do_read(self):
        os.pread(self.file(), self.length(), self.length())

    def do_truncate(self):
        os.truncate(self.draw.choice([self.name(), self.file()]), self.length())

    def do_allocate(self):
        checked(libc.fallocate(self.file(), self.draw.choice([0, 3]), ctypes.c_long(self.length()), ctypes.c_long(self.length())))

    def do_rename(self):
        names = self.draw.choice([(self.name(), self.name()), (self.name(), self.name()), ("d", "e"), ("e", "d")])
        checked(libc.renameat2(-100, names[0].encode(), -100, names[1].encode(), self.draw.choice([0, 1, 2])))

    def do_link(self):
        os.link(self.name(), self.name())

    def do_unlink(self):
        os.unlink(self.name())

    def do_directory(self):
        self.draw.choice([os.mkdir, os.mkdir, os.rmdir, os.listdir])(self.draw.choice("de"))

    def do_attributes(self):
        file = self.draw.choice([self.name(), self.file()])
        self.draw.choice([os.stat, os.utime, lambda f: os.chmod(f, 0o640), lambda f: os.chown(f, -1, os.getgid()),
                          lambda f: os.setxattr(f, "user.a", b"x"), lambda f: os.removexattr(f, "user.a")])(file)

    def do_sync(self):
        os.fsync(self.file())

    def do_put(self):
        self.rpc(f"put - 22 {self.name()}", b"x" * self.length())

    def do_delete(self):
        self.rpc(f"delete - {self.name()}")


def work(seed):
    caller, errors, n = Caller(seed), collections.Counter(), 0
    calls = [name for name in dir(Caller) if name.startswith("do_")]
    until = time.monotonic() + float(sys.argv[2])
    while time.monotonic() < until or n < 100:
        call, n = caller.draw.choice(calls), n + 1
        try:
            getattr(caller, call)()
        except OSError as error:
            errors[f"{call}: {errno.errorcode[error.errno]}"] += error.errno not in EXPLAINED
    return +errors, n


os.chdir(sys.argv[1])
with multiprocessing.get_context("fork").Pool(4) as pool:
    results = pool.map(work, [4 * int(sys.argv[3]) + i for i in range(4)], 1)
for what, times in sum((errors for errors, _ in results), collections.Counter()).items():
    print(what, times)
print(sum(n for _, n in results))
