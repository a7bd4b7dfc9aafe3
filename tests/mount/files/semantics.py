"""The cases of test_semantics.sh that need more than a shell."""

import ctypes
import errno
import fcntl
import mmap
import os
import select
import socket
import struct
import subprocess
import sys
import time

from sizes import scaled

libc = ctypes.CDLL(None, use_errno=True)
libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_long, ctypes.c_long]
top, quorumfs = sys.argv[1], sys.argv[2]
ONE_PUT_MAX = 1044480
WHOLE = os.O_WRONLY | os.O_CREAT | os.O_TRUNC


def point(ok, name, info=""):
    if not ok:
        print("got", info, flush=True)
    print(("ok" if ok else "not ok"), "-", name, flush=True)


def error_of(f, *args, **kw):
    try:
        f(*args, **kw)
    except OSError as e:
        return errno.errorcode[e.errno]
    return "none"


def events():
    with open(".quorumfs/events") as f:
        return f.read().splitlines()


def changes(f, *args):
    """Makes the call, and returns the changes that the store acknowledged meanwhile."""
    before = len(events())
    f(*args)
    return [line.split(" ", 2)[2] for line in events()[before:]]


def write(name, data, flags=WHOLE):
    fd = os.open(name, flags, 0o644)
    try:
        return os.write(fd, data)
    finally:
        os.close(fd)


def read(name):
    with open(name, "rb") as f:
        return f.read()


def number(text):
    return os.getxattr(text, "user.quorumfs.timestamp")


def metric(operation):
    with open(".quorumfs/metrics") as f:
        for line in f:
            if line.startswith('quorumfs_fuse_requests_total{operation="%s"}' % operation):
                return int(line.split()[1])


def creation_needs_no_getattr():
    os.mkdir("asked")
    asked = [metric("getattr")]
    for flags in WHOLE | os.O_EXCL, WHOLE:
        for i in range(200):
            write(f"asked/{flags}-{i}", b"n", flags)
        asked.append(metric("getattr"))
    point(
        asked[2] - asked[1] < asked[1] - asked[0] + 100,
        "creating a file without O_EXCL needs no more getattr requests than with O_EXCL",
    )
    for name in os.listdir("asked"):
        os.unlink("asked/" + name)
    os.rmdir("asked")


def puts():
    one = b"1" * ONE_PUT_MAX
    write("k", b"old")
    point(changes(write, "k", one) == ["put k"], "a write(2) of 1,044,480 bytes is one put")
    point(
        changes(write, "k", b"+" * ONE_PUT_MAX, os.O_WRONLY | os.O_APPEND) == ["put k"]
        and read("k") == one + b"+" * ONE_PUT_MAX,
        "an appending write(2) of 1,044,480 bytes is one put",
    )
    point(
        changes(write, "k", b"3" * 3000000) == ["put k"] * 3 and read("k") == b"3" * 3000000,
        "a write(2) of 3,000,000 bytes is three puts",
    )
    fd = os.open("k", os.O_WRONLY)
    point(changes(os.pwrite, fd, b"in place", 1000000) == ["put k"], "a write in place is one put")
    os.close(fd)
    point(changes(write, "new", b"n") == ["put new"] * 2, "creating a file and writing to it is two puts")
    if not os.environ.get("OVER_ETCD"):
        creation_needs_no_getattr()
    before = len(events())
    os.close(os.open("none", WHOLE, 0o644))
    deadline = time.monotonic() + 20
    while len(events()) == before and time.monotonic() < deadline:
        time.sleep(0.01)
    point(
        [line.split(" ", 2)[2] for line in events()[before:]] == ["put none"] and read("none") == b"",
        "`: > key` is one put, of an empty value",
    )
    fd = os.open("mine", WHOLE | os.O_EXCL, 0o644)
    point(events()[-1].endswith(" put mine"), "an open with O_EXCL stores the new file immediately")
    os.close(fd)
    point(changes(os.truncate, "k", 1500000) == ["put k"] and len(read("k")) == 1500000, "truncation is one put")
    fd = os.open("k", os.O_RDWR)
    point(changes(libc.fallocate, fd, 3, 65536, 1000000) == ["put k"], "punching a hole is one put")
    os.utime("k", (1, 1))
    libc.fallocate(fd, 1, 0, 1000000)
    point(os.fstat(fd).st_mtime > 1, "fallocate with FALLOC_FL_KEEP_SIZE updates the mtime")
    point(
        changes(os.pwrite, fd, b"both", 7) == ["put k"],
        "a write through an O_RDWR descriptor is stored before it returns",
    )
    view = mmap.mmap(fd, 1500000)

    def store():  # The kernel may write some pages back before the msync.
        view[5] = 1
        view[1200000] = 2
        view.flush()

    point(
        set(changes(store)) == {"put k"} and read("k")[1200000] == 2,
        "msync stores the data that was written to a shared mapping",
    )
    view.close()
    os.close(fd)


def attributes():
    write("big", b"b" * 3000000)
    version = number("big")
    calls = (
        (os.chmod, "big", 0o600),
        (os.utime, "big", (1, 2)),
        (os.setxattr, "big", "user.x", b"v"),
        (os.removexattr, "big", "user.x"),
    )
    seen = []
    for call in calls:
        seen.append(changes(*call))
        seen.append(number("big") > version)
        version = number("big")
    point(seen == [["attr big"], True] * 4, "each attribute change is one event and creates a new version", seen)
    if os.geteuid() == 0:
        point(changes(os.chown, "big", 1, 2) == ["attr big"], "chown produces one event")
    point(read("big") == b"b" * 3000000, "attribute changes leave the file's content unchanged")


def names():
    point(changes(os.mkdir, "d") == ["mkdir d"], "mkdir produces one event")
    point(
        changes(os.symlink, "to", "d/s") == ["symlink d/s"] and changes(os.mkfifo, "d/p") == ["mknod d/p"],
        "symlink and mknod each produce one event",
    )
    write("d/f", b"f")
    point(changes(os.rename, "d/f", "d/g") == ["rename d/f\td/g"], "renaming a file produces one event")
    point(changes(os.rename, "d", "e") == ["rename d\te"], "renaming a non-empty directory produces one event")
    point(changes(os.link, "e/g", "e/h") == ["link e/g\te/h"], "creating a hard link produces one event")
    point(
        changes(os.unlink, "e/h") == ["delete e/h"] and read("e/g") == b"f",
        "removing one of two hard links produces one event",
    )
    for name in ("g", "s", "p"):
        os.unlink("e/" + name)
    point(changes(os.rmdir, "e") == ["delete e"], "rmdir produces one event")
    server = socket.socket(socket.AF_UNIX)
    server.bind("socket")
    server.listen()
    socket.socket(socket.AF_UNIX).connect("socket")
    point(changes(os.unlink, "socket") == ["delete socket"], "a Unix socket can be created, connected to and removed")


def nothing_happens(f, name):
    point(changes(f) == [], name)


def not_in_the_store():
    write("k", b"value")
    fd, other = os.open("k", os.O_RDWR), os.open("k", os.O_RDWR)
    lock = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 10, 0)
    F_OFD_SETLK = 37

    def locks():
        fcntl.flock(fd, fcntl.LOCK_EX)
        fcntl.fcntl(fd, F_OFD_SETLK, lock)

    nothing_happens(locks, "taking file locks changes nothing in the store")
    point(
        error_of(fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"
        and error_of(fcntl.fcntl, other, F_OFD_SETLK, lock) == "EAGAIN",
        "flock and OFD locks block conflicting locks on another descriptor",
    )
    child = os.fork()
    if child == 0:
        os._exit(0 if error_of(fcntl.lockf, other, fcntl.LOCK_EX | fcntl.LOCK_NB) in ("EAGAIN", "EACCES") else 1)
    point(os.waitpid(child, 0)[1] == 0, "an OFD lock blocks a POSIX lock of another process")
    os.close(fd)
    os.close(other)
    before = metric("fsync"), metric("fsyncdir")
    subprocess.check_call(["sync", "k", "."])
    point(
        (metric("fsync"), metric("fsyncdir")) == (before[0] + 1, before[1] + 1),
        "sync FILE and sync DIRECTORY reach the daemon",
        before,
    )


def numbers():
    write("a", b"1")
    write("b", b"2")
    a, b = os.stat("a").st_ino, os.stat("b").st_ino
    write("a", b"replaced")
    os.rename("a", "c")
    point(
        a != b and os.stat("c").st_ino == a, "a file keeps its inode number when it is overwritten with > and renamed"
    )
    os.mkdir("dir")
    os.mkdir("dir/sub")
    state = os.stat("dir")
    point((state.st_size, state.st_nlink, state.st_blocks) == (0, 1, 0), "a directory has size 0 and link count 1")


def is_linux_6_6():
    return tuple(int(part) for part in os.uname().release.split(".")[:2]) >= (6, 6)


def overwritten_once():
    """A reader that opens the file while a writer has it open reads the whole old value."""
    size = scaled(1000000)
    old, new = b"o" * 3 * size, b"n" * size
    write("pin", old)
    writer = os.open("pin", os.O_WRONLY | os.O_APPEND)
    reader = os.open("pin", os.O_RDONLY)
    got = os.read(reader, size)
    write("pin", new)
    others = read("pin")
    while piece := os.read(reader, size):
        got += piece
    again = os.pread(reader, 2000000, 0)
    os.close(writer)
    os.close(reader)
    return got == old and again == new and others == new


def read_new_file_once():
    """A reader that opened a new file before its first write reads that write."""
    writer = os.open("made once", WHOLE)
    reader = os.open("made once", os.O_RDONLY)
    os.write(writer, b"first")
    got = os.read(reader, 9)
    for opened in writer, reader:
        os.close(opened)
    os.unlink("made once")
    return got == b"first"


def readers():
    write("r", b"old value")
    reader = os.open("r", os.O_RDONLY)
    got = [os.pread(reader, 3, 0)]
    write("r", b"new")
    got += [os.pread(reader, 10, 0), os.fstat(reader).st_size]
    write("beside", b"moved over it")
    os.rename("beside", "r")
    got += [os.pread(reader, 10, 0), read("r")]
    point(
        got == [b"old", b"new", 3, b"new", b"moved over it"],
        "an open reader sees an overwrite with `>`, but not a file that is renamed over it",
        got,
    )
    os.close(reader)
    point(overwritten_once(), "a reader that opens a file during an append finishes the old value despite a later `>`")
    write("pin", b"old")
    writer = os.open("pin", os.O_WRONLY | os.O_TRUNC)
    reader = os.open("pin", os.O_RDONLY)
    os.write(writer, b"two")
    kinds = [mmap.MAP_PRIVATE] + ([mmap.MAP_SHARED] if is_linux_6_6() else [])
    maps = [mmap.mmap(reader, 3, kind, mmap.PROT_READ) for kind in kinds]
    point(
        all(view[:] == b"two" for view in maps),
        "a reader that opened a file during a > maps the newest value",
        [view[:] for view in maps],
    )
    os.pwrite(writer, b"2", 0)
    write("pin", b"ABC", os.O_WRONLY)
    point(
        all(view[:] == b"ABC" for view in maps),
        "the mapping of a direct reader shows later writes",
        [view[:] for view in maps],
    )
    os.close(writer)
    writer = os.open("pin", os.O_WRONLY | os.O_TRUNC)
    os.close(reader)
    first, second = os.open("pin", os.O_RDONLY), os.open("pin", os.O_RDONLY)
    os.write(writer, b"new")
    os.close(writer)
    got = [os.pread(first, 9, 0), os.pread(second, 9, 0)]
    os.close(first)
    os.close(second)
    point(got == [b"new", b"new"], "a reader whose first read comes after the > has finished gets the new value", got)


def reread_during_overwrite():
    seen = []
    for old in b"old", b"":
        for flags in 0, os.O_DIRECT:
            write("pass", old)
            writer = os.open("pass", os.O_WRONLY | os.O_TRUNC)  # This makes the next reader a direct reader.
            reader = os.open("pass", os.O_RDONLY | flags)
            os.close(writer)
            write("pass", old)
            os.pread(reader, 4096, 0)
            writer = os.open("pass", os.O_WRONLY | os.O_TRUNC)
            for piece in b"ne", b"w":
                os.write(writer, piece)
            seen.append(os.pread(reader, 4096, 0))
            os.close(writer)
            os.close(reader)
    point(seen == [b"new"] * 4, "a reader that restarts at offset 0 sees what a `>` has written so far", seen)


def pass_once(size, between):
    """A direct reader reads a file a second time. A `>` and a call of `between` interrupt that pass."""
    write("pass", b"o" * size)
    writer = os.open("pass", os.O_WRONLY | os.O_APPEND)
    reader = os.open("pass", os.O_RDONLY)
    os.close(writer)
    while os.read(reader, size):
        pass
    got = os.pread(reader, 10, 0)
    write("pass", b"n" * 50)
    between(reader)
    got += os.pread(reader, size, 10)
    between(reader)
    past_the_end = os.pread(reader, size, 50)
    os.close(reader)
    return got == b"o" * size and past_the_end == b""


def interrupted_pass(size, changes):
    """Returns all that a direct reader reads if `changes` happen after its first read."""
    write("pass", b"o" * size)
    reader = os.open("pass", os.O_RDONLY | os.O_DIRECT)
    got = os.read(reader, 10)
    for change in changes:
        change()
    while piece := os.read(reader, 1 << 20):
        got += piece
    os.close(reader)
    return got


def changes_during_a_pass():
    more = b"a" * 70000  # Appending this moves a small value into chunks.
    steps = {
        ">": lambda: write("pass", b"n" * 50),
        ": >": lambda: write("pass", b""),
        "O_RDWR with O_TRUNC": lambda: write("pass", b"n" * 50, os.O_RDWR | os.O_TRUNC),
        ">>": lambda: write("pass", more, os.O_WRONLY | os.O_APPEND),
        "pwrite": lambda: write("pass", b"p" * 30, os.O_WRONLY),
        "truncate": lambda: os.truncate("pass", 20),
    }
    for size in 100, 100000:
        old = b"o" * size

        def check(names, allowed, claim):
            got = interrupted_pass(size, [steps[name] for name in names])
            point(got in allowed, f"{claim} ({size} bytes; {', then '.join(names)})")

        for names in (">", ">>"), (">", "pwrite"), (">", "truncate"), (": >", ">>"), ("O_RDWR with O_TRUNC", ">>"):
            check(names, [old], "a direct reader never mixes two values")
        check((">>", ">"), [old, old + more], "a direct reader never mixes two values")
        for name, expected in (">>", old + more), ("pwrite", old[:10] + b"p" * 20 + old[30:]), ("truncate", old[:20]):
            check([name], [expected], "a direct reader sees an in-place change of its value")


def later_passes():
    def look_at_mapping(fd):
        with mmap.mmap(fd, 0, mmap.MAP_PRIVATE, mmap.PROT_READ) as view:
            return view[:]

    for between, name in (
        (lambda fd: None, "a direct reader's second pass reads a single version"),
        (look_at_mapping, "mapping the file does not change the version that a second pass reads"),
    ):
        for size in 100, 20000, 1500000:
            point(pass_once(size, between), f"{name} ({size} bytes)")


def replaced_before_the_first_read():
    late = 0
    for _ in range(scaled(300)):
        write("late", b"a" * 100)
        reader = os.open("late", os.O_RDONLY)
        write("late", b"b" * 300000)
        late += os.pread(reader, 300000, 0) != b"b" * 300000
        os.close(reader)
    point(late == 0, "a first read after `>` has returned always gets the new value", late)


def values_of_several_writes():
    write("log", b"of yesterday")
    log = os.open("log", WHOLE)
    got = [
        os.write(log, b"one\n") and os.write(log, b"two\n") and read("log"),
        os.write(log, b"three\n") and read("log"),
    ]
    os.close(log)
    point(got == [b"one\ntwo\n", b"one\ntwo\nthree\n"], "a log file can be read while its writer keeps it open", got)


def changed_before_the_first_write():
    """Changing a file's attributes or names between `>` and the first write must not expose the old value."""

    def change(f, name="k"):
        write("k", b"old")
        write("o", b"other")
        fd = os.open("k", WHOLE)
        had = os.open("k", os.O_RDONLY)
        f(fd)
        seen = os.read(had, 9), read(name)
        os.write(fd, b"new")
        os.close(fd)
        os.close(had)
        seen += (read(name),)
        for left in "k", "k2", "o":
            if os.path.lexists(left):
                os.unlink(left)
        return seen

    kept = (b"", b"", b"new")
    seen = [
        change(f)
        for f in (
            lambda fd: os.fchmod(fd, 0o600),
            lambda fd: subprocess.run(["touch", "k"]),
            lambda fd: os.setxattr("k", "user.a", b"1"),
            lambda fd: os.link("k", "k2"),
            lambda fd: os.fsync(fd),
        )
    ]
    seen.append(change(lambda fd: os.rename("k", "k2"), "k2"))
    point(
        seen == [kept] * 6,
        "changing a file's attributes or names between `>` and the first write keeps that write",
        seen,
    )
    seen = change(lambda fd: os.rename("o", "k"))
    point(
        seen == (b"", b"other", b"other"),
        "a rename over a file between `>` and the first write leaves the renamed file intact",
        seen,
    )
    write("k", b"old")
    fd = os.open("k", WHOLE)
    os.fchmod(fd, 0o600)
    os.close(fd)
    point(
        read("k") == b"" and os.stat("k").st_mode & 0o777 == 0o600,
        "a file that is truncated, chmodded and closed without a write is empty and has the new mode",
    )
    os.unlink("k")

    directory = os.open(".", os.O_RDONLY)

    before = len(events())
    fd = os.open("lock", WHOLE)
    os.fsync(directory)
    got = [line.split(" ", 2)[2] for line in events()[before:]]
    os.close(fd)
    point(
        got == ["put lock"], "fsync of a directory stores its new files, even those that are still open and empty", got
    )
    os.close(directory)


def concurrent_with_writers():
    write("emptied", b"hello")
    fd = os.open("emptied", os.O_WRONLY | os.O_TRUNC)
    sizes = os.fstat(fd).st_size, os.lseek(fd, 0, os.SEEK_END), os.stat("emptied").st_size
    before = read("emptied")
    still = os.fstat(fd).st_size, os.lseek(fd, 0, os.SEEK_END)
    os.write(fd, b"abc")
    os.close(fd)
    point(
        sizes == (0, 0, 0) and still == (0, 0) and before == b"" and read("emptied") == b"abc",
        "between `>` and the first write, the writer sees an empty file",
        (sizes, still, before),
    )
    made = os.open("made", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    point(read("made") == b"", "a file that `>` creates reads as empty if the first write is delayed")
    point(read_new_file_once(), "a reader of a new file gets the first write if it starts reading after that write")
    os.close(made)
    for length in 900, 300000:
        write("gone", b"g" * length)
        path = os.open("gone", os.O_PATH)  # This simulates a process between its lookup and its open.
        os.unlink("gone")
        write("gone", b"another")
        late = read("/proc/self/fd/%d" % path)
        os.close(path)
        point(
            late == b"g" * length,
            "a file of %d bytes that is removed between lookup and open is read completely" % length,
            late[:9],
        )
    write("over", b"1" * 3000)
    path = os.open("over", os.O_PATH)
    write("over.new", b"2" * 3000)
    os.rename("over.new", "over")
    before = read("over")
    write("/proc/self/fd/%d" % path, b"3" * 3000, os.O_WRONLY | os.O_TRUNC)
    os.close(path)
    point(
        before == read("over") == b"2" * 3000,
        "`>` to a file that a rename has replaced leaves the new file unchanged, as on ext4",
    )
    old, new = b"o" * 300000, b"n" * 200000
    write("put", old)
    reader, writer = os.open("put", os.O_RDONLY), os.open("put", os.O_WRONLY | os.O_APPEND)
    got = os.read(reader, 100000)
    subprocess.run([quorumfs, "put", "put", "-"], input=new, stdout=subprocess.DEVNULL, check=True)
    others = read("put")
    os.write(writer, b"more")
    while piece := os.read(reader, 100000):
        got += piece
    again = os.pread(reader, 400000, 0)
    os.close(reader)
    os.close(writer)
    point(
        got == again == old + b"more" and others == new,
        "an open reader keeps the old value after `quorumfs put`",
        (len(got), len(again), len(others)),
    )
    point(read("put") == new, "a descriptor opened before `quorumfs put` does not append to the new value")

    def change_after(replace, change, length):
        """Returns what a descriptor of a sparse file shows after the file has been replaced and then changed."""
        write("put", b"o" * length)
        with open("put", "r+b", buffering=0) as file:
            fd = file.fileno()
            os.pwrite(fd, b"x" * min(length, 9), 2 * length)
            file.truncate(3 * length)
            number = os.fstat(fd).st_ino
            subprocess.run(["sh", "-c", replace, quorumfs], check=True)
            change(fd)
            return file.read(), os.fstat(fd).st_nlink, os.fstat(fd).st_ino == number, read("put")

    ways = "printf new >put.new && mv put.new put", '"$0" put -q put new', '"$0" delete -q put && printf new >put'
    changes = (
        lambda fd: os.pwrite(fd, b"!", 1),
        lambda fd: os.ftruncate(fd, 7),
        lambda fd: os.posix_fallocate(fd, 0, 5000),
    )
    differing = [
        (i, length)
        for i, change in enumerate(changes)
        for length in (0, 900, 1200000)
        if len({change_after(way, change, length) for way in ways}) > 1
    ]
    point(not differing, "an open file can be changed after put and delete as after mv", differing)

    def reopen_for_update(path):
        with open("/proc/self/fd/%d" % path, "r+b", buffering=0) as file:
            return file.read(length) == b"o" * length, error_of(file.write, b"more"), read("put")

    for length in 900, 300000:
        write("put", b"o" * length)
        path = os.open("put", os.O_PATH)  # Through this descriptor, the kernel's retry finds the replaced file again.
        subprocess.run([quorumfs, "put", "put", "new"], stdout=subprocess.DEVNULL, check=True)
        got = error_of(reopen_for_update, path)
        got = reopen_for_update(path) if got == "none" else got
        os.close(path)
        point(
            got == (True, "none", b"new"),
            f"an O_RDWR open succeeds although its retry also finds a replaced file ({length} bytes)",
            got,
        )


def whole(name, data, flags):
    fd = os.open(name, os.O_RDWR | os.O_CREAT | flags, 0o644)
    got = os.pwrite(fd, data, 3), os.pread(fd, len(data), 3)
    os.close(fd)
    return got == (len(data), data)


def truncating_opens():
    """A truncating descriptor that can also read must not see the old value, so the truncation is immediate for
    everyone."""
    got = []
    for flag in 0, os.O_APPEND, os.O_DIRECT:
        write("both", b"old")
        fd = os.open("both", os.O_RDWR | os.O_TRUNC | flag)
        got += [os.fstat(fd).st_size, read("both")]
        os.close(fd)
    point(got == [0, b""] * 3, "O_TRUNC with O_RDWR empties the file immediately for all readers", got)

    got = []
    for n, flags in enumerate(a | t | c for a in range(4) for t in (0, os.O_TRUNC) for c in (0, os.O_CREAT)):
        first = os.open(f"unwritten{n}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        os.close(os.open(f"unwritten{n}", flags))
        os.write(first, b"new")
        os.close(first)
        got.append(read(f"unwritten{n}"))
    point(got == [b"new"] * 16, "a file that `>` has just created can be opened with any flags", got)

    def direct_pass(letter):
        first = os.pread(reader, 4096, 0)
        write("passes", letter * 8192)
        return os.pread(reader, 4096, 4096) == first

    write("passes", b"a" * 8192)
    reader = os.open("passes", os.O_RDONLY | os.O_DIRECT)
    letters = (bytes([letter]) for letter in range(98, 256))
    for _ in range(3):
        point(direct_pass(next(letters)), "each pass of an O_DIRECT reader reads a single version")
    os.close(reader)

    got = []
    for flag, offset in (0, 4), (os.O_APPEND, 0), (0, 0):
        a, b = (os.open("twice", os.O_WRONLY | os.O_CREAT | os.O_TRUNC | flag) for _ in range(2))
        os.pwrite(a, b"AAAA", 0)
        os.pwrite(b, b"BB", offset)
        os.close(a)
        os.close(b)
        got.append(read("twice"))
    point(got == [b"AAAABB", b"AAAABB", b"BBAA"], "two O_TRUNC descriptors of one thread share one replacement", got)


def emptied():
    """Checks the mtime of a file between `>` and the first write, and after a close without one."""

    def empty(f):
        write("k", b"old")
        os.utime("k", (1, 1))
        fd = os.open("k", os.O_WRONLY | os.O_TRUNC)
        f(fd)
        seen = os.fstat(fd).st_mtime_ns
        os.close(fd)
        return seen, os.stat("k").st_mtime_ns

    seen, after = empty(lambda fd: None)
    point(
        seen == after > time.time_ns() - 60 * 10**9,
        "the mtime of a file emptied by O_TRUNC is the time of the open(2)",
        (seen, after),
    )
    point(
        empty(lambda fd: os.utime(fd, (5, 5))) == (5 * 10**9,) * 2,
        "a file emptied by O_TRUNC keeps the mtime that its writer sets, as cp -p does",
    )


def sizes_after_truncation():
    """Opens a file with O_TRUNC, resizes it and writes to it. Yields whether its content is correct, for each
    variant."""
    for flags in os.O_WRONLY, os.O_RDWR:
        for resize in os.ftruncate, lambda fd, size: os.posix_fallocate(fd, 0, size):
            fd = os.open("sized", flags | os.O_CREAT | os.O_TRUNC, 0o644)
            resize(fd, 10000)
            os.pwrite(fd, b"x", 100)
            os.close(fd)
            yield read("sized") == bytes(100) + b"x" + bytes(9899)


def refused():
    got = list(sizes_after_truncation())
    point(all(got), "a write after O_TRUNC and ftruncate or fallocate keeps the file's size", got)
    write("f", b"value")
    point(
        error_of(os.open, ".", os.O_TMPFILE | os.O_RDWR, 0o600) == "ENOTSUP"
        and error_of(os.open, ".", os.O_TMPFILE | os.O_WRONLY, 0o600) == "ENOTSUP",
        "O_TMPFILE is refused with EOPNOTSUPP",
    )
    clone, source = os.open("clone", os.O_RDWR | os.O_CREAT, 0o644), os.open("f", os.O_RDONLY)
    FICLONE, FIEMAP, GETFLAGS = 0x40049409, 0xC020660B, 0x80086601
    point(
        error_of(fcntl.ioctl, clone, FICLONE, source) == "ENOTSUP",
        "cloning a file with FICLONE is refused with EOPNOTSUPP",
    )
    point(os.copy_file_range(source, clone, 5) == 5 and read("clone") == b"value", "copy_file_range copies a file")
    point(
        error_of(fcntl.ioctl, source, FIEMAP, bytes(32)) == "ENOTSUP"
        and error_of(fcntl.ioctl, source, GETFLAGS, bytes(8)) == "ENOTTY",
        "chattr, lsattr and filefrag are refused",
    )
    point(whole("direct", b"d" * 10001, os.O_DIRECT), "O_DIRECT works with unaligned offsets and lengths")
    os.close(clone)
    os.close(source)
    huge = os.open("huge", os.O_RDWR | os.O_CREAT, 0o644)
    os.ftruncate(huge, 1 << 62)
    point(
        os.stat("huge").st_size == 1 << 62
        and error_of(os.ftruncate, huge, (1 << 62) + 1) == "EFBIG"
        and error_of(os.pwrite, huge, b"x", 1 << 62) == "EFBIG",
        "a file can have 2^62 bytes, and growing it further fails with EFBIG",
    )
    os.close(huge)
    os.symlink("x" * 4095, "longest")
    point(len(os.readlink("longest")) == 4095, "a symbolic link can have a target of 4,095 bytes")
    birth = subprocess.check_output(["stat", "-c", "%.9W", "f"]).strip()
    stored = os.getxattr("f", "user.quorumfs.birthtime")
    point(
        float(stored) > 0 and (birth == stored or not is_linux_6_6()),
        "stat(1) and an extended attribute report the birth time",
        (birth, stored),
    )


def watched():
    """inotify reports the changes made by file operations, and the end of a `quorumfs put`."""
    write("by-shell", b"old")  # A new file would be stored empty first if its write were late.
    fd = libc.inotify_init1(os.O_NONBLOCK)
    libc.inotify_add_watch(fd, b".", 0x8)  # IN_CLOSE_WRITE
    before = len(events())
    subprocess.check_call([quorumfs, "put", "by-command", "v"], stdout=subprocess.DEVNULL)
    write("by-shell", b"v")
    reported, deadline = b"", time.monotonic() + 20
    while b"by-shell" not in reported and time.monotonic() < deadline:
        if select.select([fd], [], [], 1)[0]:
            reported += os.read(fd, 65536)
    point(
        b"by-shell" in reported and reported.count(b"by-command") == 1,
        "inotify reports file operations in the mount, and `quorumfs put`",
        reported,
    )
    lines = [line.split(" ", 2)[2] for line in events()[before:]]
    point(
        lines == ["put by-command", "put by-shell"],
        ".quorumfs/events reports both file operations and `quorumfs put`",
        lines,
    )
    os.close(fd)


for part in (
    puts,
    attributes,
    names,
    not_in_the_store,
    numbers,
    readers,
    reread_during_overwrite,
    changes_during_a_pass,
    later_passes,
    replaced_before_the_first_read,
    values_of_several_writes,
    changed_before_the_first_write,
    concurrent_with_writers,
    truncating_opens,
    emptied,
    refused,
    watched,
):
    os.chdir(top)
    part()
