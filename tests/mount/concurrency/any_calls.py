"""any_calls.py - four processes make random calls on the same few names.

    any_calls.py DIRECTORY ROUNDS SEED VIEW   runs the calls
    any_calls.py DIRECTORY                    prints the directory's state in the format of the file VIEW

Each round has its own directory and uses only a few kinds of calls, so that those calls race often (Groce et al.,
"Swarm Testing", 2012). The environment variable CALLS fixes the kinds. The data that the calls read is not checked.
After each round the program appends the state of the directory to the file VIEW. It prints the errors that no race
explains, and finally the number of calls.
"""

import collections
import ctypes
import errno
import hashlib
import mmap
import multiprocessing
import os
import random
import sys

import rpc

FILES = ["a", "a", "b", "d/a", "e/a"]
LENGTHS = [0, 1, 100, 5000, 70000]
NO_FILE = 999
CALLS_PER_ROUND = 200  # per process
EXPLAINED = {
    errno.ENOENT,
    errno.EEXIST,
    errno.ENOTEMPTY,
    errno.EBADF,
    errno.EINVAL,
    errno.ESTALE,
    errno.ENODATA,
    errno.ENXIO,
    errno.ENODEV,
}
libc = ctypes.CDLL(None, use_errno=True)


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), "")


class Caller:
    """Makes the calls. Each method whose name begins with do_ is one kind of call."""

    def __init__(self, directory, seed):
        self.directory = directory
        self.draw = random.Random(seed)
        self.files = [NO_FILE] * 3

    def name(self):
        return self.draw.choice(FILES)

    def file(self):
        return self.draw.choice(self.files)

    def length(self):
        return self.draw.choice(LENGTHS)

    def value(self):
        return self.draw.randbytes(1) * self.length()

    def open(self, path):
        flags = self.draw.choice([0, 1, 1, 2, 3])
        for flag in os.O_CREAT, os.O_CREAT, os.O_TRUNC, self.draw.choice([os.O_APPEND, os.O_EXCL, os.O_SYNC]):
            flags |= self.draw.choice([0, flag])
        self.files.append(os.open(path, flags, 0o644))
        oldest = self.files.pop(0)
        if oldest != NO_FILE:
            os.close(oldest)

    def do_open(self):
        self.open(self.name())

    def do_reopen(self):
        self.open(f"/proc/self/fd/{self.file()}")

    def do_write(self):
        os.pwrite(self.file(), self.value(), self.length())

    def do_read(self):
        os.pread(self.file(), self.length(), self.length())

    def do_read_all(self):
        with open(self.name(), "rb") as file:
            file.read()

    def do_replace(self):
        with open(self.name(), self.draw.choice(["wb", "ab", "w+b"]), buffering=0) as file:
            file.write(self.value())

    # The kernel does the store, so a store beyond a truncation returns EFAULT instead of raising a signal.
    def do_store_to_mapping(self):
        try:
            with mmap.mmap(self.file(), 0) as pages, open("/proc/self/exe", "rb", buffering=0) as source:
                source.readinto(memoryview(pages)[self.length() :][:100])
        except (ValueError, PermissionError):  # The file is empty, or it is not open for both reading and writing.
            pass
        except OSError as error:
            if error.errno != errno.EFAULT:
                raise

    def do_copy_range(self):
        os.copy_file_range(self.file(), self.file(), self.length(), self.length(), self.length())

    def do_truncate(self):
        os.truncate(self.draw.choice([self.name(), self.file()]), self.length())

    def do_allocate(self):
        checked(
            libc.fallocate(
                self.file(), self.draw.choice([0, 3]), ctypes.c_long(self.length()), ctypes.c_long(self.length())
            )
        )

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
        self.draw.choice(
            [
                os.stat,
                os.utime,
                lambda f: os.chmod(f, 0o640),
                lambda f: os.chown(f, -1, os.getgid()),
                lambda f: os.setxattr(f, "user.a", b"x"),
                lambda f: os.removexattr(f, "user.a"),
            ]
        )(file)

    def do_sync(self):
        os.fsync(self.file())

    def do_put(self):
        rpc.change("..", f"{self.directory}/{self.name()}", self.value())

    def do_delete(self):
        rpc.change("..", f"{self.directory}/{self.name()}")


def work(directory, calls, seed):
    os.chdir(f"{top}/{directory}")
    caller, errors = Caller(directory, seed), collections.Counter()
    # If a mapping of a replaced file could not be written back, the kernel reports EIO to the next writer.
    loses_pages = "do_store_to_mapping" in calls and {"do_put", "do_delete"} & set(calls)
    explained = EXPLAINED | ({errno.EIO} if loses_pages else set())
    for _ in range(CALLS_PER_ROUND):
        call = caller.draw.choice(calls)
        try:
            getattr(caller, call)()
        except OSError as error:
            errors[f"{call}: {errno.errorcode[error.errno]}"] += error.errno not in explained
    for file in set(caller.files) - {NO_FILE}:
        try:
            errors["an open file has lost its mode"] += os.fstat(file).st_mode & 0o600 != 0o600
        except OSError as error:
            errors[f"fstat: {errno.errorcode[error.errno]}"] += error.errno not in explained
        try:
            os.close(file)
        except OSError as error:
            errors[f"close: {errno.errorcode[error.errno]}"] += error.errno not in explained
    return +errors, CALLS_PER_ROUND


def show(directory, out):
    for name in sorted(set(FILES)):
        try:
            with open(f"{top}/{directory}/{name}", "rb") as file:
                digest, status = hashlib.md5(file.read()).hexdigest(), os.fstat(file.fileno())
            print(
                directory, name, status.st_ino, status.st_nlink, oct(status.st_mode), status.st_size, digest, file=out
            )
        except OSError as error:
            print(directory, name, errno.errorcode[error.errno], file=out)


def play(rounds, draw, view):
    kinds = [name for name in dir(Caller) if name.startswith("do_")]
    errors, n_calls = collections.Counter(), 0
    with multiprocessing.get_context("fork").Pool(4) as pool:
        for _ in range(rounds):
            if any("ENOTCONN" in what for what in errors):
                break
            directory = f"{len(os.listdir(top)):05}"
            os.mkdir(f"{top}/{directory}")
            calls = ["do_open", *draw.sample(kinds, draw.choice([3, 5, len(kinds)]))]
            calls += draw.choice([[], ["do_put", "do_delete", draw.choice(["do_link", "do_rename", "do_unlink"])]])
            calls = os.environ.get("CALLS", "").split() or calls
            for more_errors, n in pool.starmap(work, [(directory, calls, draw.random()) for _ in range(4)], 1):
                errors += more_errors
                n_calls += n
            show(directory, view)
    for what, times in errors.items():
        print(what, times)
    print(n_calls)


top = os.path.abspath(sys.argv[1])
if len(sys.argv) == 2:
    for entry in sorted(set(os.listdir(top)) - {".quorumfs"}):
        show(entry, sys.stdout)
else:
    with open(sys.argv[4], "w") as view_file:
        play(int(sys.argv[2]), random.Random(int(sys.argv[3])), view_file)
