"""Runs sequences of up to four operations on a new store and in a plain directory, mounts again, and compares.

Random tests write so much that they never meet a nearly empty store. Here each sequence has a store of its own. The
results of its calls, the files and the snapshots must agree, the store must be healthy, and a scrub must find nothing.
"""

import argparse
import ast
import ctypes
import errno
import functools
import hashlib
import itertools
import mmap
import os
import random
import stat
import subprocess
import time

import harness
from harness import KIB, LIBC, QUORUMFS, SEED
from sizes import sized
from verdict import Fault, expect

# The limits of compression, references in the log, slots, tails, patches, chunks, streams and requests.
THRESHOLDS = [512, KIB, 4 * KIB, 16 * KIB, 32 * KIB, 64 * KIB, 128 * KIB, 256 * KIB, 1024 * KIB]
LARGE = 128 * KIB + 1  # This is too long for an inline value.
FALLOCATE_MODES = {"allocate": 0, "reserve": 1, "punch": 3, "zero": 16}
ENDINGS = "unmount", "kill", "power failure"

# An operation is the name of a method of Directory, and its arguments. These change the layout of a file.
BASIC = [
    ("write", "f", 0, 1, "text"),
    ("write", "f", 0, LARGE, "random"),
    ("append", "f", 1, "text"),
    ("truncate", "f", 1),
    ("truncate", "f", LARGE),
]
OTHER = [
    ("write", "f", LARGE, 1, "text"),
    ("write", "f", 0, LARGE, "text"),
    ("write", "f", 0, LARGE, "zeros"),
    ("write", "f", 0, 1, "zeros"),
    ("append", "f", 4 * KIB, "random"),
    ("append", "f", 8 * KIB, "text", 41),
    ("overwrite", "f", 0, "text"),
    ("overwrite", "f", 1, "text"),
    ("put", "f", 1, "text"),
    ("put", "f", LARGE, "random"),
    ("fallocate", "f", 0, LARGE, "allocate"),
    ("fallocate", "f", 0, 1, "punch"),
    ("fallocate", "f", 1, LARGE, "punch"),
    ("write_mapped", "f", 0, 1, "text"),
    ("copy", "f", "g", 0, 0, LARGE),
    ("fsync", "f"),
    ("rename", "f", "g"),
    ("link", "f", "g"),
    ("symlink", "f", "g"),
    ("unlink", "f"),
    ("mkdir", "d"),
    ("setxattr", "f", 1, "text"),
    ("snapshot",),
    ("remount",),
]
ONE_BYTE_CHUNK_FILE = ("overwrite", "f", 3, "text"), ("truncate", "f", 1024 * KIB), ("write", "f", 1, 1, "text")


# --- Choosing the sequences ---


def fixed_jobs():
    """Yields all sequences of up to two basic operations, some of three, and each other one after a large write."""
    for ending in ENDINGS:
        yield ending, ONE_BYTE_CHUNK_FILE
    sequences = [sequence for length in (1, 2) for sequence in itertools.product(BASIC, repeat=length)]
    sequences += list(itertools.product(BASIC, repeat=3))[::8]
    sequences += [(BASIC[1], other) for other in OTHER]
    yield from zip(itertools.cycle(ENDINGS[:2]), sequences[:: sized(5, 1)])


def random_operation(chance):
    """Returns an operation with sizes and offsets at 0, at 1, or on either side of a threshold."""

    def size():
        return chance.choice((0, 1, 2)) if chance.random() < 0.3 else chance.choice(THRESHOLDS) + chance.randint(-1, 1)

    name, other = chance.choice("ffffffffg"), chance.choice(("f", "g", "g", "d/f"))
    data, offset, length = chance.choice(("zeros", "text", "text", "random", "random")), size(), size()
    if chance.random() < 0.3:  # The range ends at a threshold.
        offset, length = min(offset, length), abs(offset - length)
    length = max(length, 1)
    weights = {
        ("write", name, offset, length, data): 8,
        ("append", name, length, data): 4,
        ("append", name, chance.choice((4095, 4096, 4097, 16385)), data, chance.choice((5, 17, 70))): 2,
        (chance.choice(("overwrite", "put")), name, size(), data): 4,
        ("truncate", name, size()): 5,
        ("fallocate", name, offset, length, chance.choice(["punch", *FALLOCATE_MODES])): 5,
        ("write_mapped", name, offset, length, data): 3,
        ("copy", name, other, size(), offset, length): 3,
        (chance.choice(("rename", "link")), name, other): 4,
        ("setxattr", name, chance.choice((0, 1, 511, 513, 3000)), data): 1,
        chance.choice((("fsync", name), ("unlink", name), ("mkdir", "d"))): 4,
        chance.choice((("snapshot",), ("remount",), ("rest",))): 6,
    }
    return chance.choices(list(weights), weights.values())[0]


def random_jobs(count):
    """Yields `count` sequences with every ending. All of them would take days, so the seed selects some."""
    chance = random.Random(SEED)
    for number in range(count):
        length = chance.choice((2, 3, 3, 4, 4))
        listed = [chance.choice(chance.choice((BASIC, OTHER))) for _ in range(length)]
        sequence = listed if number % 2 else [random_operation(chance) for _ in range(length)]
        yield from ((ending, tuple(sequence)) for ending in ENDINGS)


# --- The operations ---


@functools.cache
def pattern(kind, step):
    chance, length = random.Random(step), 2048 * KIB
    if kind == "text":
        return b"".join(b"%c line %d\n" % (ord("A") + step, chance.randrange(999)) for _ in range(9973)) * 24
    return chance.randbytes(length) if kind == "random" else bytes(length)


def describe(directory):
    tree = {}
    for path in directory.iterdir():
        status = path.lstat()
        if stat.S_ISDIR(status.st_mode):
            details = describe(path)
        elif stat.S_ISLNK(status.st_mode):
            details = status.st_nlink, os.readlink(path)
        else:
            with open(os.open(path, os.O_RDONLY | os.O_NOATIME), "rb") as file:
                content = hashlib.sha1(file.read()).hexdigest()
            attributes = {name: os.getxattr(path, name) for name in os.listxattr(path) if name.startswith("user.")}
            details = status.st_nlink, status.st_size, content, attributes
        tree[path.name] = stat.filemode(status.st_mode), details
    return tree


class Directory:
    """The operations in a plain directory, which is the oracle."""

    def __init__(self, top):
        self.top, self.step, self.snapshots = top, 0, {}
        top.mkdir(exist_ok=True)

    def perform(self, operation):
        """Returns the result of the operation, or the name of its error."""
        self.step += 1
        try:
            return getattr(self, operation[0])(*operation[1:])
        except OSError as error:
            return "refused" if operation[0] == "put" else errno.errorcode[error.errno]

    def open(self, name, flags=os.O_WRONLY):
        return open(os.open(self.top / name, flags | os.O_CREAT, 0o666), "wb", buffering=0)

    def data(self, length, kind, start=0):
        return pattern(kind, self.step)[start : start + length]

    def write(self, name, offset, length, kind):
        with self.open(name) as file:
            return os.pwrite(file.fileno(), self.data(length, kind), offset)

    def append(self, name, length, kind, count=1):
        with self.open(name, os.O_WRONLY | os.O_APPEND) as file:
            return [file.write(self.data(length, kind, i * length)) for i in range(count)]

    def overwrite(self, name, length, kind):
        with self.open(name, os.O_WRONLY | os.O_TRUNC) as file:
            file.write(self.data(length, kind))
            if length == 0:  # Otherwise the truncation is stored only after the close (S21).
                os.fsync(file.fileno())

    put = overwrite

    def truncate(self, name, size):
        with self.open(name) as file:
            file.truncate(size)

    def fallocate(self, name, offset, length, mode):
        with self.open(name) as file:
            if mode == "zero" and not isinstance(self, Store):  # A tmpfs lacks this mode.
                os.pwrite(file.fileno(), bytes(length), offset)
            elif LIBC.fallocate(file.fileno(), FALLOCATE_MODES[mode], ctypes.c_long(offset), ctypes.c_long(length)):
                raise OSError(ctypes.get_errno(), mode)

    def write_mapped(self, name, offset, length, kind):
        with self.open(name, os.O_RDWR) as file:
            if file.seek(0, os.SEEK_END) < offset + length:
                file.truncate(offset + length)
            os.pread(file.fileno(), length, offset)  # A fault is then an error, and not a SIGBUS.
            with mmap.mmap(file.fileno(), 0) as mapping:
                mapping[offset : offset + length] = self.data(length, kind)
                mapping.flush()

    def copy(self, source, target, source_offset, target_offset, length):
        with open(self.top / source, "rb") as reader, self.open(target) as writer:
            fds, done = (reader.fileno(), writer.fileno()), 0
            while count := os.copy_file_range(*fds, length - done, source_offset + done, target_offset + done):
                done += count
            return done

    def fsync(self, name):
        harness.fsync(self.top / name)

    def rename(self, source, target):
        os.rename(self.top / source, self.top / target)

    def link(self, source, target):
        os.link(self.top / source, self.top / target)

    def symlink(self, target, name):
        os.symlink(target, self.top / name)

    def unlink(self, name):
        os.unlink(self.top / name)

    def mkdir(self, name):
        os.mkdir(self.top / name)

    def setxattr(self, name, length, kind):
        os.setxattr(self.top / name, "user.a", self.data(length, kind))

    def snapshot(self):
        self.snapshots[f"step{self.step}"] = describe(self.top)

    def remount(self):
        pass

    def rest(self):
        pass


class Store(Directory):
    """The same operations on a new store, each mount of which has the same ending."""

    def __init__(self, mount, ending):
        super().__init__(mount.path)
        self.mount, self.ending = mount, ending

    def remount(self):
        if self.ending == "unmount":
            self.mount.unmount()
        elif self.ending == "kill":
            self.mount.crash()
        else:
            self.fsync(".")
            self.mount.crash()
            self.mount.lose_unsynced("torn" if self.step % 2 else "drop", SEED)
        self.mount.start()

    def put(self, name, length, kind):
        command = QUORUMFS, "put", self.top / name, "-"
        ended = subprocess.run(command, input=self.data(length, kind), capture_output=True)
        return "refused" if ended.returncode else None

    def snapshot(self):
        os.mkdir(self.top / f".quorumfs/snapshots/step{self.step}")

    def rest(self):
        time.sleep(1.7)  # The flush of the write buffer and the compaction of patches wait for such a pause.


# --- Running the sequences ---


def compare(store, plain, when):
    expect(f"the files {when}", describe(store.top), describe(plain.top))
    for name, tree in plain.snapshots.items():
        expect(f"the snapshot {name} {when}", describe(store.top / ".quorumfs/snapshots" / name), tree)


def check(store, plain, sequence):
    store.mount.start()
    for operation in sequence:
        expect(operation, store.perform(operation), plain.perform(operation))
    if store.ending == "unmount":  # A crash must follow the last call at once.
        compare(store, plain, "before the remount")
    store.remount()
    compare(store, plain, "after the remount")
    store.mount.check_health()


def find_fault(job):
    """Returns the description of a fault, or None."""
    ending, sequence = job
    with harness.new_directory() as home:
        if ending == "power failure":
            mount = harness.VolatileMount(home)
        else:
            mount = harness.Mount(home / "mount", f"store={home}/store")
        with mount:
            try:
                return check(Store(mount, ending), Directory(home / "plain"), sequence)
            except (Fault, OSError) as fault:
                return f'--replay "{job}"\n{fault}\n{mount.log.read_text()[-400:]}'


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--random", type=int, metavar="N", help="run N random sequences instead of the fixed set")
    parser.add_argument("--replay", type=ast.literal_eval, metavar="JOB", help="run one job, as printed for a fault")
    options = parser.parse_args()
    jobs = [options.replay] if options.replay else list(random_jobs(options.random) if options.random else fixed_jobs())
    with harness.FORK.Pool(3) as pool:
        fault = next(filter(None, pool.imap(find_fault, jobs)), None)
    print(f"{'not ok' if fault else 'ok'} - a new store keeps the files of {len(jobs)} short sequences\n{fault or ''}")


main()
