"""Compares every way to read and write on a mount with a plain directory.

The kernel has several paths to the daemon, and the daemon has several kinds of handle. A history is one step, (case,
way, mode, ...), which combines a way of io_paths_calls.py with the flags of an open. io_paths_oracle.py judges it.
Over etcd, a second host changes the file before a read, and reads it after a write.
"""

import concurrent.futures
import contextlib
import ctypes
import fcntl
import mmap
import os
import random
import resource
import signal

import harness
import io_paths_oracle as oracle
import io_uring
from harness import MIB
from io_paths_calls import LIBC, PAGE, WAYS, buffer_of, opened, view
from verdict import outcome

LARGE = 2 * MIB + 2 * PAGE  # The kernel splits a call of this size into three requests.
NOISE = random.Random(1).randbytes(3 * LARGE)
OLD = NOISE[-5 * PAGE :]  # The content of the file before each case.
PROT_NONE = 0

USABLE_WAYS = [way for way in WAYS if "uring" not in way or io_uring.is_available()]
SINGLE_CALLS = [way for way in ("plain", "uring", "aio") if way in USABLE_WAYS]
SYNCING_WAYS = [way for way in USABLE_WAYS if way.endswith("sync")]
WRITE_FLAGS = ["", "TRUNC", "APPEND", "SYNC", "DIRECT", "TRUNC APPEND", "APPEND DIRECT", "TRUNC DIRECT DSYNC"]


def flags_of(mode):
    return sum(getattr(os, "O_" + name) for name in mode.split())


class File:
    """A file that begins as OLD. `far` is its path on the other host, if there is one."""

    def __init__(self, path, far=None, is_plain=False):
        self.path, self.far = path, far or path
        # A mount needs no alignment for O_DIRECT (S79), so the plain directory does without that flag.
        self.allowed_flags = ~os.O_DIRECT if is_plain else ~0
        path.write_bytes(OLD)

    def open(self, mode):
        return opened(self.path, flags_of(mode) & self.allowed_flags)

    def contents(self):
        buffer = buffer_of(bytes(3 * LARGE))
        with opened(self.far, os.O_RDONLY | os.O_DIRECT & self.allowed_flags) as fd:
            stored = buffer[: os.readv(fd, [buffer])]
        return {"content": self.path.read_bytes(), "content past the page cache": stored}


def write_noise(way, fd, size, offset):
    return outcome(WAYS[way], True, fd, buffer_of(NOISE[:size]), offset)


# ---- Cases that run on the mount and in the plain directory. Each returns a result for the oracle. ----


def write(file, way, mode, size, offset, is_new=False):
    if is_new:
        file.path.unlink()
    with file.open(mode + " CREAT" * is_new) as fd, contextlib.ExitStack() as stack:
        # A reader would wait for an overwrite to end (S75).
        reader = None if "TRUNC" in mode else stack.enter_context(file.open("RDONLY"))
        if reader:
            os.pread(reader, len(OLD), 0)  # Fills the page cache.
        result = {"call": write_noise(way, fd, size, offset)}
        result |= {"position": os.lseek(fd, 0, os.SEEK_CUR), "size": os.fstat(fd).st_size}
        if reader:
            result["content for an earlier reader"] = os.pread(reader, len(NOISE), 0)
    return result | file.contents()


def read_after_change(file, way, mode, size, offset):
    with file.open(mode) as fd:
        os.pread(fd, len(OLD), 0)  # Fills the page cache.
        with opened(file.far, os.O_WRONLY) as writer:
            os.pwrite(writer, NOISE[:size], offset)
        if file.far != file.path and oracle.needs_fstat(way):
            os.fstat(fd)
        if file.far != file.path and way == "mapping":
            fcntl.flock(fd, fcntl.LOCK_SH)  # etcd-reference.md: a mapping is up to date after its process takes a lock.
        buffer = buffer_of(bytes(offset + size + len(OLD)))
        count = outcome(WAYS[way], False, fd, buffer, 0)
    return {"call": count, "read": isinstance(count, int) and buffer[:count]}


def switch_flag(file, way, mode, flag):
    calls = []
    with file.open(mode) as fd:
        for step in range(1, 5):
            calls.append(write_noise(way, fd, 2 * PAGE, 3 * step))
            fcntl.fcntl(fd, fcntl.F_SETFL, fcntl.fcntl(fd, fcntl.F_GETFL) ^ flags_of(flag) & file.allowed_flags)
    return {"call": calls} | file.contents()


def use_own_mapping(file, way, mode, writes):
    """The buffer maps the file itself, so the call causes further requests for the same file."""
    with file.open(mode) as fd, file.open("RDWR") as other:
        os.pwrite(other, NOISE[:MIB], 0)
        with mmap.mmap(other, 64 * PAGE) as memory:
            memory[10:15] = b"dirty"
            call = outcome(WAYS[way], writes, fd, view(memory), 128 * PAGE)
    return {"call": call} | file.contents()


def exceed_size_limit(file, way, mode):
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    with file.open(mode) as fd, contextlib.ExitStack() as stack:
        stack.callback(resource.setrlimit, resource.RLIMIT_FSIZE, limits)
        resource.setrlimit(resource.RLIMIT_FSIZE, (2 * MIB, limits[1]))
        calls = [write_noise(way, fd, LARGE, offset) for offset in (0, LARGE)]
    return {"call": calls} | file.contents()


def write_under_signals(file, way, mode):
    signal.signal(signal.SIGALRM, lambda *_: None)
    with file.open(mode) as fd, contextlib.ExitStack() as stack:
        stack.callback(signal.setitimer, signal.ITIMER_REAL, 0)
        signal.setitimer(signal.ITIMER_REAL, 0.001, 0.001)
        call = write_noise(way, fd, 2 * LARGE, 0)
    return {"call": call} | file.contents()


COMPARED_CASES = {
    case.__name__: case
    for case in (write, read_after_change, switch_flag, use_own_mapping, exceed_size_limit, write_under_signals)
}


class Trial(harness.Trial):
    @staticmethod
    def fixture():
        return harness.new_store("history=0", hosts=2)

    def __init__(self, mounts):
        super().__init__()
        self.home = self.enter_context(harness.new_directory())
        near, far = (mount.path / self.home.name for mount in (mounts[0], mounts[-1]))
        near.mkdir()
        self.callback(harness.run, "rm", "-r", near)
        self.file, self.plain = File(near / "file", far / "file"), File(self.home / "file", is_plain=True)

    def perform(self, name, way, mode, *arguments):
        if not oracle.applies(way, mode):
            return
        harness.counts[name] += 1
        if name not in COMPARED_CASES:
            return super().perform(name, way, mode, *arguments)
        found, expected = (COMPARED_CASES[name](file, way, mode, *arguments) for file in (self.file, self.plain))
        if not oracle.is_stated_refusal(way, found):
            return oracle.compare(name, way, found, expected)
        harness.counts["refusals (S140)"] += 1
        if name == "write":  # The file must hold the first of the two calls, and nothing of the second.
            size, *others = arguments
            expected = write(File(self.plain.path, is_plain=True), "plain", mode, size // 2, *others)
            oracle.compare(name, way, found, expected | {"call": "ESPIPE"})

    def finish(self):
        """Each case has made its own checks."""

    # ---- Cases that need more than a comparison ----

    def append_twice(self, way, mode, shares_descriptor):
        parts = NOISE[:LARGE], NOISE[LARGE : 2 * LARGE]
        with self.file.open(mode) as fd, self.file.open(mode) as other, concurrent.futures.ThreadPoolExecutor() as pool:
            descriptors = fd, fd if shares_descriptor else other
            list(pool.map(lambda target, part: WAYS[way](True, target, buffer_of(part), 0), descriptors, parts))
        for content in self.file.contents().values():
            oracle.check_appends(way, content, OLD, *parts)

    def write_bad_buffer(self, way, mode, readable):
        buffer = buffer_of(NOISE[: readable + mmap.PAGESIZE])
        LIBC.mprotect(ctypes.byref(buffer, readable), mmap.PAGESIZE, PROT_NONE)
        with self.file.open(mode) as fd:
            result = outcome(WAYS[way], True, fd, buffer, 0)
        old = b"" if "TRUNC" in mode else OLD
        for content in self.file.contents().values():
            oracle.check_partial_write(way, result, content, old, len(old) * ("APPEND" in mode), NOISE[:readable])

    def lose_power(self, way, mode):
        """The way or the mode asks for a sync. The power fails before the file is closed."""
        expected = write(self.plain, way, mode, 2 * PAGE, 0)
        with harness.VolatileMount(self.home) as mount:
            mount.start()
            file = File(mount.path / "file")
            harness.fsync(mount.path)
            fd = os.open(file.path, flags_of(mode))
            call = write_noise(way, fd, 2 * PAGE, 0)
            mount.crash()
            outcome(os.close, fd)
            mount.lose_unsynced("drop", 0)
            mount.start()
            found = {"call": call} | file.contents()
            if isinstance(expected["call"], int):  # A refused call syncs nothing.
                oracle.compare("lose_power", way, found, {key: expected[key] for key in found})

    def choose(self, chance):
        pick = chance.choice
        way, single_call, access = pick(USABLE_WAYS), pick(SINGLE_CALLS), pick(["WRONLY", "RDWR"])
        mode, read_mode = (
            f"{access} {pick(WRITE_FLAGS)}",
            f"{pick(['RDONLY', 'RDWR'])} {pick(['', 'APPEND', 'DIRECT'])}",
        )
        size = pick([8 * PAGE, LARGE, chance.randrange(2, 8 * PAGE), chance.randrange(2, LARGE)])
        offset = pick([0, PAGE, chance.randrange(2 * len(OLD))])
        cases = [
            (40, "write", way, mode, size, offset, chance.random() < 0.2),
            (20, "read_after_change", way, read_mode, size, offset),
            (3, "switch_flag", single_call, mode, pick(["APPEND", "DIRECT"])),
            (3, "use_own_mapping", single_call, mode, pick([True, False])),
            (2, "exceed_size_limit", single_call, mode),
            (2, "write_under_signals", single_call, mode),
            (3, "append_twice", single_call, f"{access} APPEND", pick([True, False])),
            (3, "write_bad_buffer", single_call, mode, pick([0, mmap.PAGESIZE, 2 * MIB + mmap.PAGESIZE])),
        ]
        if not harness.ETCD_OPTIONS:
            cases.append((1.5, "lose_power", pick(SYNCING_WAYS), mode))
            cases.append((0.5, "lose_power", pick([*SINGLE_CALLS, "splice", "copy_file_range"]), f"{access} DSYNC"))
        yield harness.weighted(chance, cases)


if __name__ == "__main__":
    harness.search(Trial, "every way to read and write gives the right bytes or a stated error", 100)
