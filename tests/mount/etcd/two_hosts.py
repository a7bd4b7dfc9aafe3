"""two_hosts.py A B [CASE]...: checks how one mount of a multi-host store sees the changes made through another.

The program prints "ok - TEXT" or "not ok - TEXT" for each case, where TEXT is the docstring of the case. Each case gets
a new directory, as a path in A and as a path in B. For users other than root, a case that needs root prints "root -
TEXT". A case that cannot run for another reason returns a SKIP directive. Random choices derive from $SEED. TIMED=1
adds the cases that tolerate a wrong result on a slow machine, for the soak tier.
"""

import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import pathlib
import random
import shutil
import signal
import sqlite3
import struct
import subprocess
import sys
import threading
import time
import traceback

import io_uring
from sizes import sized
from timed import TIMED

CASES = []
case = CASES.append
NOBODY = 65534
SEED = os.environ["SEED"]
random_bytes = random.Random(SEED).randbytes


def root_case(check):
    check.needs_root = True
    case(check)


def timing_case(check):
    if TIMED:
        case(check)


def same(got, expected):
    assert got == expected, f"got {got!r:.300}, expected {expected!r:.300}"


def outcome(call, *args):
    try:
        return call(*args)
    except OSError as error:
        return errno.errorcode[error.errno]


def wait_until(condition):
    """Waits for an effect that the documentation allows to be delayed."""
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, "the condition did not come true"
        time.sleep(0.01)


def has_read_permits(directory):
    return "never stale: read permits" in (directory.parent / ".quorumfs/status").read_text()


def warm(call, *args):
    """Repeats a read, so that the mount can acquire a read permit and the kernel can fill its caches."""
    for _ in range(8):
        outcome(call, *args)
        time.sleep(0.004)


def together(*calls):
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        return [future.result() for future in [pool.submit(*call) for call in calls]]


def raw(path, mode="rb"):
    return open(path, mode, buffering=0)


def append(path, data):
    with raw(path, "ab") as file:
        file.write(data)


def rename_over(path, data):
    new = path.with_name(f"new-{threading.get_ident()}")
    new.write_bytes(data)
    new.rename(path)


def put(path, data):
    subprocess.run([os.environ["QUORUMFS"], "put", path, "-"], input=data, check=True, stdout=subprocess.DEVNULL)


REPLACERS = (pathlib.Path.write_bytes, rename_over, put)

# ---- after the other host's call has returned ----


@case
def values(a, b):
    """open and stat show a value that the other host has replaced"""
    for i, replace in enumerate(REPLACERS):
        for value in (b"one", b"two", b"longer" * 500, b"s"):
            warm((b / str(i)).read_bytes)
            replace(a / str(i), value)
            same((b / str(i)).stat().st_size, len(value))
            same((b / str(i)).read_bytes(), value)


@case
def names(a, b):
    """files, directories and symbolic links that the other host creates, renames or removes are seen immediately"""
    (a / "d").mkdir()
    (a / "d/f").write_bytes(b"v")
    warm((b / "d/f").read_bytes)
    (a / "d").rename(a / "e")
    same(outcome((b / "d/f").read_bytes), "ENOENT")
    warm((b / "e/f").read_bytes)
    (a / "e/f").rename(a / "e/g")
    same((outcome((b / "e/f").stat), os.listdir(b / "e")), ("ENOENT", ["g"]))
    warm((b / "e/g").read_bytes)
    before = (b / "e").stat().st_mtime_ns
    (a / "e/g").unlink()
    same(outcome((b / "e/g").read_bytes), "ENOENT")
    assert (b / "e").stat().st_mtime_ns != before
    (a / "e").rmdir()
    for target in "xy":
        (a / "e").symlink_to(target)
        same(os.readlink(b / "e"), target)
        (a / "e").unlink()


@case
def created_again(a, b):
    """a directory that the other host has created again differs from the removed one that is still open"""
    (a / "again").mkdir()
    for name in "xy":
        held = os.open(b / "again", os.O_RDONLY)
        before = os.fstat(held).st_ino
        for path in (a / "again").iterdir():
            path.unlink()
        (a / "again").rmdir()
        (a / "again").mkdir()
        (a / "again" / name).touch()
        now = (a / "again").stat().st_ino
        assert now != before
        same([entry.inode() for entry in os.scandir(b) if entry.name == "again"], [now])
        same((b / "again").stat().st_ino, now)
        same(os.listdir(b / "again"), [name])
        same(os.fstat(held).st_ino, before)
        os.close(held)


@case
def moved_back(a, b):
    """a directory that the other host has moved can be renamed after a stat of its new name"""
    for name in "todo", "todo/job", "done":
        (a / name).mkdir()
    (b / "todo/job").rename(b / "done/job")
    (a / "done/job").stat()
    (a / "done/job").rename(a / "todo/job")
    same((os.listdir(b / "todo"), os.listdir(b / "done")), (["job"], []))


@timing_case
def moved_back_without_stat(a, b):
    """a directory that the other host has moved can soon be renamed without a stat"""
    results = []

    def is_not_stale(source, target):
        results.append(outcome(os.rename, source, target))
        return results[-1] != "ESTALE"

    for name in "todo", "todo/job", "done":
        (a / name).mkdir()
    for _ in range(20):
        for source, target in (b / "todo/job", b / "done/job"), (a / "done/job", a / "todo/job"):
            wait_until(lambda: is_not_stale(source, target))  # The daemon notifies the kernel in the background.
            same(results[-1], None)
    print(f"tolerated: {results.count('ESTALE')} of {len(results)} renames of a moved directory failed with ESTALE")


@case
def written_then_removed(a, b):
    """an open file shows the other host's last write before that host removed it"""
    for i in range(8):
        name = f"{i}/f"
        (a / str(i)).mkdir()
        (a / name).write_bytes(b"o" * 100000)
        with raw(b / name) as file:
            append(a / name, b"new")
            if i % 2:
                (a / name).unlink()
            else:
                rename_over(a / name, b"other")
            time.sleep(0.1)  # Give host B time to make the store retain the open file.
            same(file.read()[99999:], b"onew")


@case
def attributes(a, b):
    """changes of permissions, times and extended attributes by the other host are seen immediately"""
    (a / "f").write_bytes(b"v")
    for path, mode in ((a / "f", 0o600), (a / "f", 0o644), (a, 0o700)):
        warm((b / "f").read_bytes)
        path.chmod(mode)
        same((b / path.relative_to(a)).stat().st_mode & 0o777, mode)
    for i in (1, 2):
        warm(os.getxattr, b / "f", "user.x")
        os.setxattr(a / "f", "user.x", b"%d" % i)
        same(os.getxattr(b / "f", "user.x"), b"%d" % i)
        os.utime(a / "f", (i, i))
        same((b / "f").stat().st_mtime, i)


@root_case
def permissions(a, b):
    """another user's access follows the permissions that the other host has just set"""
    (a / "f").write_bytes(b"v")
    for path, mode, allowed in ((a / "f", 0o600, False), (a / "f", 0o644, True), (a, 0o700, False)):
        warm((b / "f").read_bytes)
        path.chmod(mode)
        same(subprocess.run(["cat", b / "f"], user=NOBODY, capture_output=True).returncode == 0, allowed)


@root_case
def capabilities(a, b):
    """a user's write clears the capabilities that the other host has just set"""
    setfsuid = ctypes.CDLL(None).setfsuid
    with raw(b / "f", "w+b") as file:
        for _ in range(30):
            file.write(b"v")
            os.setxattr(a / "f", "security.capability", struct.pack("<5I", 0x2000001, 128, 0, 0, 0))
            setfsuid(NOBODY)
            try:
                file.write(b"v")
            finally:
                setfsuid(0)
            same(os.listxattr(a / "f"), [])


@root_case
def truncation_of_setuid(a, b):
    """a user's ftruncate clears the set-user-ID bit that the other host has just set"""
    with raw(b / "f", "w+b") as file:
        for size in range(1, 20):
            os.chmod(a / "f", 0o4777)
            if os.fork() == 0:
                os.setuid(NOBODY)
                os.ftruncate(file.fileno(), size)
                os._exit(0)
            os.wait()
            same((a / "f").stat().st_mode & 0o7777, 0o777)


@case
def access_list_of_open_file(a, b):
    """an open file eventually shows the ACL that the other host has set"""
    name = "system.posix_acl_access"
    (a / "f").write_bytes(b"v")
    with raw(b / "f") as file:
        for allowed in (4, 2):
            entries = (1, 7, -1), (2, allowed, 1234), (4, 0, -1), (16, 7, -1), (32, 0, -1)
            value = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *e) for e in entries)
            warm(os.getxattr, file.fileno(), name)
            os.setxattr(a / "f", name, value)
            wait_until(lambda: outcome(os.getxattr, file.fileno(), name) == value)


@case
def descriptors(a, b):
    """an open descriptor sees the other host's appends, in-place writes and overwrites"""
    for mode in ("rb", "r+b"):
        (a / mode).write_bytes(b"one")
        warm((b / mode).read_bytes)
        with raw(b / mode, mode) as reader, raw(a / mode, "r+b") as writer:
            same(reader.read(99), b"one")
            append(a / mode, b"two")
            same(reader.read(99), b"two")
            writer.write(b"ONE")
            same(os.pread(reader.fileno(), 99, 0), b"ONEtwo")
            (a / mode).write_bytes(b"x")
            same(os.fstat(reader.fileno()).st_size, 1)
            same(os.pread(reader.fileno(), 99, 0), b"x")


def resize(descriptor, size):
    """Gives a file a new size by ftruncate(2), posix_fallocate(3) or a write, depending on the size."""
    if size % 3 == 0 or size < os.fstat(descriptor).st_size:
        os.ftruncate(descriptor, size)
    elif size % 3 == 1:
        os.posix_fallocate(descriptor, 0, size)
    else:
        os.pwrite(descriptor, b"x", size - 1)


@case
def seek_to_the_end(a, b):
    """lseek(2) finds the end of a file that the other host has just resized"""
    (a / "f").write_bytes(b"abc")
    with open(a / "f", "r+b", buffering=0) as writer, open(b / "f", "r+b", buffering=0) as seeker:
        for size in 9, 5, 10, 20, 2, 5000, 4000, 200_000, 100_000, 7, 0, 8:
            resize(writer.fileno(), size)
            same(os.lseek(seeker.fileno(), 0, os.SEEK_END), size)


@case
def seek_under_a_lock(a, b):
    """under a lock, lseek(2) finds the end of a file that is cached or was resized several times"""
    (a / "f").write_bytes(b"abc")
    with open(a / "f", "r+b", buffering=0) as writer, open(b / "f", "r+b", buffering=0) as seeker:
        for sizes in [9], [5], [20, 2], [8000, 4097], [1], [4097, 10], [3]:
            with open(os.memfd_create("sent"), "rb") as copy:
                os.sendfile(copy.fileno(), seeker.fileno(), 0, 99)
            fcntl.flock(writer, fcntl.LOCK_EX)
            for size in sizes:
                resize(writer.fileno(), size)
            fcntl.flock(writer, fcntl.LOCK_UN)
            fcntl.flock(seeker, fcntl.LOCK_EX)
            same(os.lseek(seeker.fileno(), 0, os.SEEK_END), sizes[-1])
            fcntl.flock(seeker, fcntl.LOCK_UN)


@case
def sent_files(a, b):
    """sendfile(2) sees the other host's writes immediately after fstat(2), and eventually without it"""

    def sent(file):
        with open(os.memfd_create("sent"), "rb") as copy:
            os.sendfile(copy.fileno(), file.fileno(), 0, 99)
            return os.pread(copy.fileno(), 99, 0)

    for asks in (True, False):
        (a / "f").write_bytes(b"")
        with raw(b / "f") as file:
            for change, data in (
                (append, b"one"),
                (append, b"two"),
                (pathlib.Path.write_bytes, b"threefour"),
                (pathlib.Path.write_bytes, b"five"),
            ):
                change(a / "f", data)
                expected = (a / "f").read_bytes()
                if asks:
                    os.fstat(file.fileno())
                else:
                    wait_until(lambda: sent(file) == expected)
                same(sent(file), expected)


@case
def cached_readers(a, b):
    """a cached reader sees the other host's appends, even after the file was moved or unlinked"""
    for i in range(10):
        (a / "f").write_bytes(b"0")
        (a / str(i)).mkdir()
        warm((b / "f").read_bytes)
        with raw(b / "f") as reader, raw(a / "f", "ab") as writer:
            os.pread(reader.fileno(), 99, 0)
            (a / "f").rename(a / str(i) / "f") if i % 2 else (a / "f").unlink()
            for value in (b"01", b"012", b"0123"):
                writer.write(value[-1:])
                same(os.pread(reader.fileno(), 99, 0), value)


@case
def put_over_readers(a, b):
    """after the other host's put, descriptors and mappings stay with the old file"""
    for old, new in ((b"old" * 3000, b"n"), (random_bytes(300000), random_bytes(400000))):
        put(a / "f", old)
        warm((b / "f").read_bytes)
        with raw(b / "f") as reader, raw(b / "f", "r+b") as both, raw(b / "f", "ab") as log, mmap.mmap(
            reader.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ
        ) as mapped:
            same(os.pread(reader.fileno(), 9, len(old) - 9), old[-9:])
            append(a / "f", b"+")
            put(a / "f", new)
            same((b / "f").read_bytes(), new)
            same((os.pread(reader.fileno(), 1 << 20, 1), mapped[:]), (old[1:] + b"+", old))
            both.write(b"?")
            log.write(b"!")
            same(os.pread(both.fileno(), 1 << 20, 0), b"?" + old[1:] + b"+!")
            same((a / "f").stat().st_ino, (b / "f").stat().st_ino)
            same((b / "f").stat().st_ino == os.fstat(log.fileno()).st_ino, False)
        same(((a / "f").read_bytes(), (b / "f").read_bytes()), (new, new))


@case
def whole_puts(a, b):
    """during the other host's puts, each open reads a single version, and versions never go backwards"""
    put(a / "f", b"%04d" % 0 * 100)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writer = pool.submit(lambda: [put(a / "f", b"%04d" % i * 100) for i in range(1, 25)])
        seen = b""
        while not writer.done():
            with raw(b / "f") as file:
                last, first = os.pread(file.fileno(), 4, 396), os.pread(file.fileno(), 4, 0)
            same((first, first >= seen), (last, True))
            seen = first
        writer.result()
    same((b / "f").read_bytes()[:4], b"0024")


@case
def empty_files(a, b):
    """the other host sees a file that was created or emptied without a write as soon as close(2) returns"""
    subprocess.run(
        [
            "bash",
            "-ec",
            """for i in {1..10}; do
        : >$0/$i; [ -e $1/$i ]; echo x >$0/$i; [ -s $1/$i ]; : >$0/$i; [ ! -s $1/$i ]
        : >>$0/a$i; [ -e $1/a$i ]; done""",
            a,
            b,
        ],
        check=True,
    )
    (a / "1").write_bytes(b"x")
    closed_by_exec = "import os, sys; f = open(sys.argv[1], 'w'); os.execvp('true', ['true'])"
    subprocess.run([sys.executable, "-Sc", closed_by_exec, a / "1"], check=True)
    same((b / "1").read_bytes(), b"")


@case
def truncation_with_other_writers(a, b):
    """close(2) stores a truncation even if the process has other descriptors of the file open"""
    for top, flags, written in ((b, os.O_APPEND, b""), (b, 0, b""), (a, os.O_APPEND, b""), (a, 0, b"x")):
        for _ in range(10):
            (a / "f").write_bytes(b"old")
            with open(os.open(top / "f", os.O_WRONLY | flags), "wb", 0) as other, raw(b / "f", "ab") as log:
                other.write(written)
                raw(a / "f", "wb").close()
                log.write(b"new")
            same(((a / "f").read_bytes(), (b / "f").read_bytes()), (b"new", b"new"))


@case
def moved_files(a, b):
    """a descriptor keeps writing to its file after the other host has renamed it and reused the name"""
    with raw(b / "log", "ab") as log:
        log.write(b"1")
        (a / "log").rename(a / "old")
        (a / "log").write_bytes(b"new")
        log.write(b"2")
        os.link(a / "old", a / "link")
        log.write(b"3")
        same(os.fstat(log.fileno()).st_nlink, 2)
        (a / "old").unlink()
        log.write(b"4")
        same(os.fstat(log.fileno()).st_ino, (b / "link").stat().st_ino)
    same(((a / "log").read_bytes(), (a / "link").read_bytes()), (b"new", b"1234"))


@case
def removed_files(a, b):
    """a removed file stays readable and writable through open descriptors on both hosts"""
    for value in (b"short", random_bytes(200000)):
        (a / "f").write_bytes(value)
        with raw(b / "f", "r+b") as file:
            (a / "f").unlink()
            same((file.read(), os.fstat(file.fileno()).st_nlink), (value, 0))
            file.write(b"+")
            same(os.pread(file.fileno(), 1 << 20, 0), value + b"+")
        (a / "f").write_bytes(value)
        with raw(a / "f", "ab") as writer, raw(b / "f") as reader:
            (a / "f").unlink()
            writer.write(b"+")
            same(reader.read(), value + b"+")
    same(os.listdir(b), [])


@case
def slow_reader(a, b):
    """a slow reader finishes its version after the other host has replaced the file"""
    old = random_bytes(200000)
    with contextlib.ExitStack() as stack:
        readers = []
        for i, replace in enumerate(REPLACERS):
            (a / str(i)).write_bytes(old)
            readers.append(stack.enter_context(raw(b / str(i))))
            same(readers[-1].read(10), old[:10])
            replace(a / str(i), random_bytes(300000))
        time.sleep(1.1)  # This exceeds the pause that a reader may make during a `>` on its own host.
        for reader in readers:
            same(reader.read(), old[10:])


@case
def events(a, b):
    """events show the full paths of files that this host has never looked up"""
    (a / "d/e").mkdir(parents=True)
    (a / "d/e/f").write_bytes(b"v")
    (b / "last").write_bytes(b"v")
    lines = (b.parent / ".quorumfs/events").read_text().splitlines()[-4:]
    same([line.split()[2:] for line in lines], [["put", f"{a.name}/d/e/f"]] * 2 + [["put", f"{a.name}/last"]] * 2)


# ---- at the same time ----


def read_during(a, b, commands):
    """Reads the file f through B while a shell repeats the commands in A.

    Returns the number of reads, and each wrong result with the seconds that its read took.
    """
    (a / "f").write_bytes(b"0\n")
    reads, wrong = 0, []
    with subprocess.Popen(["bash", "-ec", f"for i in {{1..30}}; do {commands}; done", a]) as writer:
        while writer.poll() is None:
            began = time.monotonic()
            got = outcome((b / "f").read_bytes)
            reads += 1
            if got not in (b"0\n", b"111\n", b"22\n"):
                wrong.append((got, time.monotonic() - began))
    same(writer.returncode, 0)
    return reads, wrong


OVERWRITES_AND_RENAMES = "echo 0 >$0/f; echo 111 >$0/f; echo 22 >$0/g; mv $0/g $0/f"
RENAMES = "echo 111 >$0/g; mv $0/g $0/f; echo 22 >$0/g; mv $0/g $0/f"


@case
def whole_values(a, b):
    """a reader gets whole values during renames, and without read permits also during `echo >`"""
    _, wrong = read_during(a, b, RENAMES if has_read_permits(b) else OVERWRITES_AND_RENAMES)
    same(wrong, [])


@timing_case
def whole_cached_values(a, b):
    """a reader that takes less than 0.5 s gets whole values during `echo >`, also from the cache"""
    reads, wrong = read_during(a, b, OVERWRITES_AND_RENAMES)
    # A `>` waits only 0.5 s for a reader of the kernel's cache (etcd-reference.md).
    slow = [
        (got, seconds) for got, seconds in wrong if has_read_permits(b) and isinstance(got, bytes) and seconds >= 0.5
    ]
    print(f"tolerated: {len(slow)} of {reads} reads were slow and mixed two values")
    same(wrong, slow)


@case
def creators(a, b):
    """when both hosts create a file, only one succeeds with O_EXCL, and no data is lost with O_APPEND"""

    def create(path):
        return outcome(lambda: raw(path, "xb").close()) or "won"

    for i in range(15):
        same(sorted(together((create, a / f"x{i}"), (create, b / f"x{i}"))), ["EEXIST", "won"])
        together((append, a / f"a{i}", b"a"), (append, b / f"a{i}", b"b"))
        same(sorted((a / f"a{i}").read_text()), ["a", "b"])
        ours, theirs = a / f"w{i}", b / f"w{i}"
        together((ours.write_bytes, b"a"), (theirs.write_bytes, b"bb"))
        same((ours.read_bytes(), ours.stat().st_ino), (theirs.read_bytes(), theirs.stat().st_ino))


@case
def linked_names(a, b):
    """a rename between two links to one file changes nothing, unless the other host has removed one of them"""
    (a / "x").write_bytes(b"v")
    os.link(a / "x", a / "y")
    (b / "x").rename(b / "y")
    same(sorted(os.listdir(a)), ["x", "y"])
    (a / "y").unlink()
    (b / "x").rename(b / "y")
    same(os.listdir(a), ["y"])


@case
def rotation(a, b):
    """no line is lost while both hosts append to a log and rename it"""

    def write(top, name):
        for i in range(60):
            append(top / "log", f"{name}{i}\n".encode())

    def rotate(top, name):
        for i in range(30):
            with contextlib.suppress(FileNotFoundError):
                (top / "log").rename(top / f"{name}{i}")

    together((write, a, "a"), (write, b, "b"), (rotate, a, "a"), (rotate, b, "b"))
    same(
        sorted(line for path in b.iterdir() for line in path.read_text().split()),
        sorted(f"{name}{i}" for name in "ab" for i in range(60)),
    )


@case
def attribute_lists(a, b):
    """no extended attribute is lost while both hosts add attributes to one file"""

    def add(path, name):
        for i in range(15):
            os.setxattr(path, f"user.{name}{i}", b"v")

    (a / "f").touch()
    together((add, a / "f", "a"), (add, b / "f", "b"))
    same(len(os.listxattr(a / "f")), 30)


@case
def scramble(a, b):
    """random concurrent changes cause only errors that a local filesystem could return, and the hosts converge"""

    def hold(path, other):
        with raw(path, "a+b") as file:
            outcome(other.rename, path)
            try:
                number = os.fstat(file.fileno()).st_ino
                file.write(b"held")
                os.fchmod(file.fileno(), 0o640)
                os.pread(file.fileno(), 9, 0)
                same(os.fstat(file.fileno()).st_ino, number)
            except OSError as error:
                raise AssertionError("an operation on an open file failed") from error

    changes = [
        hold,
        os.rename,
        os.rename,
        os.link,
        lambda p, _: p.unlink(),
        lambda p, _: p.read_bytes(),
        lambda p, _: p.write_bytes(b"w" * 300),
        lambda p, _: append(p, b"a"),
        lambda p, _: os.truncate(p, 2),
        lambda p, _: os.setxattr(p, "user.x", b"v"),
        lambda p, _: os.listdir(p.parent),
    ]

    def work(top, worker):
        draw = random.Random(f"{SEED} {worker}")
        for _ in range(int(os.environ.get("SCRAMBLE_STEPS", sized(15, 60)))):
            with contextlib.suppress(FileNotFoundError, FileExistsError):
                if draw.random() < 0.1:
                    os.rename(*(top / name for name in draw.sample("de", 2)))
                paths = draw.sample(["x", "y", "d/x", "e/x"], 2)
                draw.choice(changes)(*(top / path for path in paths))

    def state(top):
        return {
            path.relative_to(top): (path.read_bytes(), path.stat().st_ino, path.stat().st_nlink)
            for path in top.rglob("[xy]")
        }

    (a / "d").mkdir()
    together((work, a, 0), (work, b, 1), (work, a, 2), (work, b, 3))
    same(state(a), state(b))


# ---- programs ----


@contextlib.contextmanager
def running(program):
    """Runs a copy of cat, and checks afterwards that it still works."""
    with subprocess.Popen(["cat"], executable=program, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        yield
        same((process.communicate(b"alive")[0], process.returncode), (b"alive", 0))


@case
def running_programs(a, b):
    """a program that runs on the other host cannot be overwritten until it has ended"""
    shutil.copy("/bin/cat", a / "p")
    os.link(a / "p", a / "link")
    content = (a / "p").read_bytes()
    with raw(a / "p", "r+b") as earlier, running(b / "p"):
        with running(b / "p"):
            pass
        same(together((outcome, raw, a / "p", "wb"), (outcome, raw, a / "link", "r+b")), ["ETXTBSY"] * 2)
        same([outcome(os.truncate, a / "p", 1), outcome(earlier.write, b"x")], ["ETXTBSY"] * 2)
        (a / "p").chmod(0o700)
        same((a / "p").read_bytes(), content)
    wait_until(lambda: outcome((a / "p").write_bytes, b"#!/bin/sh\necho new\n") != "ETXTBSY")
    same(subprocess.check_output(b / "p"), b"new\n")


@case
def replaced_programs(a, b):
    """rename and put replace a program that runs on the other host, and the new file can be written"""
    for replace in rename_over, put:
        program = a / replace.__name__
        shutil.copy("/bin/cat", program)
        with running(b / program.name):
            replace(program, b"new")
            wait_until(lambda: outcome(append, program, b"er") != "ETXTBSY")
            same((b / program.name).read_bytes(), b"newer")


# ---- locks ----


@case
def flocks(a, b):
    """flock blocks the other host until the holder closes the file or dies, and a signal interrupts the wait"""
    with raw(a / "f", "wb") as ours, raw(b / "f", "wb") as theirs:
        fcntl.flock(ours, fcntl.LOCK_SH)
        fcntl.flock(theirs, fcntl.LOCK_SH)
        same(outcome(fcntl.flock, theirs, fcntl.LOCK_EX | fcntl.LOCK_NB), "EAGAIN")
        same(subprocess.run(["flock", "-w", "0.1", b / "f", "true"]).returncode, 1)
        ours.close()
        fcntl.flock(theirs, fcntl.LOCK_EX)
        fcntl.flock(theirs, fcntl.LOCK_UN)
        with subprocess.Popen(
            ["flock", "-F", a / "f", "sh", "-c", "echo; exec sleep 600"], stdout=subprocess.PIPE
        ) as holder:
            holder.stdout.readline()
            holder.send_signal(signal.SIGKILL)
        fcntl.flock(theirs, fcntl.LOCK_EX)


@case
def ranges(a, b):
    """fcntl range locks work across hosts, F_GETLK reports the conflict, and any close releases them"""
    layout, exclusive = "hhqqi4x", fcntl.LOCK_EX | fcntl.LOCK_NB
    with raw(a / "f", "w+b") as ours, raw(b / "f", "r+b") as theirs:
        fcntl.lockf(ours, exclusive, 10, 5)
        fcntl.lockf(theirs, exclusive, 5, 0)
        same(outcome(fcntl.lockf, theirs, exclusive, 1, 14), "EAGAIN")
        found = fcntl.fcntl(theirs, fcntl.F_GETLK, struct.pack(layout, fcntl.F_RDLCK, 0, 0, 0, 0))
        same(struct.unpack(layout, found), (fcntl.F_WRLCK, 0, 5, 10, 0))
        raw(a / "f").close()
        fcntl.lockf(theirs, exclusive)


@case
def mappings(a, b):
    """a counter that both hosts read through a mapping under flock loses no increment"""

    def count(path):
        with raw(path, "r+b") as file, mmap.mmap(file.fileno(), 1, mmap.MAP_PRIVATE) as mapped:
            for _ in range(15):
                fcntl.flock(file, fcntl.LOCK_EX)
                os.pwrite(file.fileno(), bytes([mapped[0] + 1]), 0)
                fcntl.flock(file, fcntl.LOCK_UN)

    (a / "f").write_bytes(b"\0")
    together((count, a / "f"), (count, b / "f"))
    same((a / "f").read_bytes(), bytes([30]))


@case
def databases(a, b):
    """two hosts write to one SQLite database concurrently without corrupting it"""

    def run(top, *statements):
        with contextlib.closing(sqlite3.connect(top / "db", 120, isolation_level=None)) as db:
            return [db.execute(statement).fetchall() for statement in statements]

    run(a, "create table t (n, filling)")
    filling = random_bytes(9000).hex()
    steps = ["begin immediate", f"insert into t select count(*), x'{filling}' from t", "commit"]
    together((run, a, *steps * 5), (run, b, *steps * 5))
    same(run(b, "pragma integrity_check", "select count(distinct n) from t"), [[("ok",)], [(10,)]])


BEYOND_THE_LARGEST_FILE = 1 << 62


@case
def rollback_of_a_failed_write(a, b):
    """an ordinary program can truncate a file after a failed write"""
    with raw(a / "f", "wb") as file:
        file.write(b"whole, half")
        same(outcome(os.pwrite, file.fileno(), b"x", BEYOND_THE_LARGEST_FILE), "EFBIG")
        file.truncate(5)
    same((b / "f").read_bytes(), b"whole")


@case
def failed_asynchronous_write(a, b):
    """a failed write through io_uring does not erase what another host has appended"""
    if not io_uring.is_available():
        return io_uring.SKIP
    for flags in 0, os.O_DIRECT:
        (a / "f").write_bytes(b"first\n")
        with open(os.open(a / "f", os.O_WRONLY | flags), "wb") as file, io_uring.Ring() as ring:
            append(b / "f", b"second\n")
            same(outcome(ring.write, file.fileno(), b"x", BEYOND_THE_LARGEST_FILE), "EFBIG")
        same((b / "f").read_bytes(), b"first\nsecond\n")


def main():
    for check in CASES:
        if sys.argv[3:] and check.__name__ not in sys.argv[3:]:
            continue
        if hasattr(check, "needs_root") and os.getuid() != 0:
            print("root -", check.__doc__, flush=True)
            continue
        a, b = (pathlib.Path(top, f"{check.__name__}-{os.getpid()}") for top in sys.argv[1:3])
        try:
            a.mkdir()
            skip = check(a, b)
            print("ok -", check.__doc__ + (f" {skip}" if skip else ""), flush=True)
        except Exception:
            print("not ok -", check.__doc__, "\n" + traceback.format_exc(), flush=True)
    print("finished")


main()
