"""overwrite.py MOUNTPOINT within_the_hold|after_the_hold|direct_readers|lock_files|follower: checks
fs/open_files/overwrite_hold.h and value.h."""

import ctypes
import errno
import fcntl
import os
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait

from sizes import scaled

OVERWRITE = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
HANG_SECONDS = 120
PR_SET_NO_NEW_PRIVS = 38


def check(name, got, expected):
    print("ok" if got == expected else "not ok", "-", name, flush=True)
    if got != expected:
        print(f"# got {got!r:.200}, expected {expected!r:.200}", flush=True)


def write(*pieces, flags=OVERWRITE):
    fd = os.open("f", flags)
    os.fstat(fd)
    for piece in pieces:
        os.write(fd, piece)
    os.close(fd)


def read(flags=os.O_RDONLY):
    with open(os.open("f", flags), "rb") as file:
        return file.read()


def start(function, *args, **keywords):
    """Calls the function in a new thread, and gives it time to finish if it does not wait. Returns a future."""
    future = ThreadPoolExecutor(1).submit(function, *args, **keywords)
    wait([future], 0.1)
    return future


def elsewhere(function, *args):
    """Returns the result of calling the function in another thread."""
    return start(function, *args).result(HANG_SECONDS)


def puts():
    """Returns the number of puts that the store has acknowledged."""
    with open(".quorumfs/events") as events:
        return events.read().count(" put ")


def readers_wait():
    for writer_name, access in ("write-only", os.O_WRONLY), ("read-write", os.O_RDWR):
        write(b"old")
        fd = os.open("f", access | os.O_TRUNC)
        readers = [start(read, flags) for flags in (os.O_RDONLY, os.O_RDWR)]
        os.write(fd, b"one ")
        readers.append(start(read))
        os.write(fd, b"two")
        os.close(fd)
        check(
            f"readers wait for an overwrite with several writes ({writer_name})",
            [reader.result(HANG_SECONDS) for reader in readers],
            [b"one two"] * 3,
        )
    os.unlink("f")
    fd = os.open("f", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    reader = start(read)
    os.write(fd, b"first")
    os.close(fd)
    check("a reader of a new file waits for its first write", reader.result(HANG_SECONDS), b"first")


def writers_wait():
    fd = os.open("f", OVERWRITE)
    os.write(fd, b"a")
    second = start(write, b"b", b"b")
    os.write(fd, b"aaaa")
    check("a thread waits neither for its own hold nor behind an open that waits for it", read(), b"aaaaa")
    os.close(fd)
    second.result(HANG_SECONDS)
    check("an overwrite waits for an earlier one", read(), b"bb")

    fd = os.open("f", os.O_RDONLY | os.O_DIRECT)
    writer = start(write, b"new")
    got = os.read(fd, 9)
    writer.result(HANG_SECONDS)
    os.close(fd)
    check("an overwrite waits for a direct reader until its first read", (got, read()), (b"bb", b"new"))


def commits():
    write(b"old")
    before = puts()
    fd = os.open("f", OVERWRITE)
    size = subprocess.check_output(["stat", "-c", "%s %b", "f"])
    check(
        "stat reports size 0 during a deferred truncation, and neither waits nor stores it",
        (size, puts()),
        (b"0 0\n", before),
    )
    os.write(fd, b"longer")
    os.close(fd)
    check("the truncation and the first write are one put", (puts(), os.stat("f").st_size), (before + 1, 6))

    triggers = {
        "fsync": os.fsync,
        "chmod": lambda fd: elsewhere(os.chmod, "f", 0o644),
        "utime": lambda fd: elsewhere(os.utime, "f"),
        "setxattr": lambda fd: elsewhere(os.setxattr, "f", "user.a", b"1"),
        "rename": lambda fd: elsewhere(os.rename, "f", "renamed"),
        "an open by the same thread": lambda fd: read(),
        "link": lambda fd: elsewhere(os.link, "f", "linked"),
    }
    for name, trigger in triggers.items():
        write(b"old")
        before = puts()
        fd = os.open("f", OVERWRITE)
        trigger(fd)
        check(f"a deferred truncation is stored by {name}", puts(), before + 1)
        os.close(fd)
    os.unlink("f")

    write(b"old")
    reader, fd = os.open("f", os.O_RDONLY | os.O_DIRECT), os.open("f", OVERWRITE)
    check("a filter whose output replaces its input reads nothing", elsewhere(os.read, reader, 9), b"")
    os.close(reader)
    os.close(fd)


def killed_writer(name, trap):
    write(b"41")
    reader = os.open("f", os.O_RDONLY)
    writer = subprocess.Popen(["sh", "-c", f"{trap}echo ready; {{ :; echo 42; }} >f"], stdout=subprocess.PIPE)
    writer.stdout.readline()
    # The writer's only remaining system calls that can sleep are those on the file.
    while True:
        with open(f"/proc/{writer.pid}/stat") as stat:
            if stat.read().split()[2] != "R":
                break
    os.listdir(".")  # The daemon reads requests in order, so it now has that of the writer.
    writer.terminate()
    os.listdir(".")
    os.close(reader)
    writer.communicate()
    check(f"an overwrite that is killed while it waits keeps the value ({name})", read(), b"41")


def refused_truncations():
    def truncate(name):
        try:
            return os.close(os.open(name, os.O_RDONLY | os.O_TRUNC))
        except OSError as error:
            return errno.errorcode[error.errno]

    def without_new_privileges(function, *args):
        """The flag belongs to the calling thread."""
        assert ctypes.CDLL(None).prctl(PR_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0))) == 0
        return function(*args)

    shutil.copy(shutil.which("sleep"), "sleep")
    size, program = os.stat("sleep").st_size, subprocess.Popen(["./sleep", str(HANG_SECONDS)])
    result = truncate("sleep")
    program.kill()
    program.wait()
    check("a read-only open does not empty a running program", (result, os.stat("sleep").st_size), ("ETXTBSY", size))

    write(b"precious")
    result = elsewhere(without_new_privileges, truncate, "f")
    check("with no_new_privs, a read-only open empties nothing", (result, read()), ("EACCES", b"precious"))
    elsewhere(without_new_privileges, write, b"new")
    check("with no_new_privs, an overwrite works", read(), b"new")
    write()
    check("with no_new_privs, O_TRUNC opens an empty file", elsewhere(without_new_privileges, truncate, "f"), None)


def races():
    rounds = scaled(400)
    halves = [b"a" * 3, b"b" * 50, b"c" * 3000, b"d" * 9000]
    write(halves[0] * 2)
    with ThreadPoolExecutor(8) as pool:
        writers = [pool.submit(lambda half: [write(half, half) for _ in range(rounds)], half) for half in halves]
        readers = [pool.submit(lambda: {read() for _ in range(rounds)}) for _ in range(4)]
    for writer in writers:
        writer.result()
    seen = set().union(*(reader.result() for reader in readers))
    check("readers beside four writers get only whole values", seen - {half * 2 for half in halves}, set())


def races_on_an_empty_file():
    """Writers find the file empty, because it is new or because `w+` has truncated it."""
    halves = [b"a" * 3, b"b" * 50, b"c" * 3000, b"d" * 9000]
    for name, flags in (">", OVERWRITE), ("w+", os.O_RDWR | os.O_CREAT | os.O_TRUNC):
        seen = set()
        for _ in range(15):
            write()
            with ThreadPoolExecutor(4) as pool:
                list(pool.map(lambda half: write(half, half, flags=flags), halves))
            seen.add(read())
        check(f"quick writers of an empty file do not mix ({name})", seen - {half * 2 for half in halves}, set())


def buffered_races():
    """Python and stdio write a value that is larger than their buffers in several calls."""
    rounds = max(scaled(20), 5)
    line_count = 30000

    def from_python():
        with open("f", "w") as file:
            file.writelines("pppppppppp\n" for _ in range(line_count))

    def from_stdio():
        subprocess.run(["awk", f'BEGIN {{ for (i = 0; i < {line_count}; i++) print "ssssssssss" > "f" }}'], check=True)

    from_python()
    for name, overwrite in ("Python", from_python), ("stdio", from_stdio):
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(lambda: [overwrite() for _ in range(rounds)])
            seen = {read()}
            while not writer.done():
                seen.add(read())
        writer.result()
        check(
            f"a reader during overwrites from {name} gets only whole values",
            seen - {b"pppppppppp\n" * line_count, b"ssssssssss\n" * line_count},
            set(),
        )


def within_the_hold():
    readers_wait()
    writers_wait()
    commits()
    killed_writer("by default", "")
    killed_writer("in a handler", "trap 'exit 1' TERM; ")
    refused_truncations()
    races()
    races_on_an_empty_file()
    buffered_races()


def lock_files():
    """If each opener waited for a whole hold, or even for a tenth of one, they would take longer than HANG_SECONDS."""

    def try_lock(name, flags):
        fd = os.open(name, flags)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return fd, True
        except BlockingIOError:
            return fd, False

    os.mknod("existing")
    for name, flags in ("new", OVERWRITE), ("existing", OVERWRITE), ("read-write", os.O_RDWR | os.O_CREAT | os.O_TRUNC):
        pools = [ThreadPoolExecutor(1) for _ in range(60)]
        done, waiting = wait([pool.submit(try_lock, name, flags) for pool in pools], HANG_SECONDS)
        results = [future.result() for future in done]
        check(
            f"60 openers of a lock file do not queue, and one gets the lock ({name})",
            (len(waiting), sum(has_lock for _, has_lock in results)),
            (0, 1),
        )
        for fd, _ in results:
            os.close(fd)

    write()
    late = os.open("f", OVERWRITE)
    reader = start(read)
    elsewhere(write, b"a quick value")
    os.write(late, b"late")
    os.close(late)
    check(
        "a reader waits for a late writer, whose single write still replaces the value",
        reader.result(HANG_SECONDS),
        b"late",
    )


def follower():
    write(b"ok")
    fd = os.open("f", os.O_RDONLY | os.O_DIRECT)
    got = [os.read(fd, 9), os.read(fd, 9)]
    write(b"degraded")
    time.sleep(2.1)  # This outlasts overwrite_wait.
    check("a direct reader moves on some time after the end", got + [os.read(fd, 9)], [b"ok", b"", b"graded"])
    os.close(fd)


def after_the_hold():
    write(b"ready")
    fd = os.open("f", OVERWRITE)
    check("a slow writer empties the file", elsewhere(read), b"")
    os.write(fd, b"line")
    check("a reader sees what a slow writer has written so far", elsewhere(read), b"line")
    reader = os.open("f", os.O_RDONLY)
    elsewhere(write, b"new")
    check("idle descriptors do not block an overwrite", read(), b"new")
    os.close(reader)
    os.close(fd)
    fd = os.open("f", OVERWRITE)
    elsewhere(write, b"quick")
    os.write(fd, b"S")
    os.close(fd)
    check("a first write after the hold does not truncate the file again", read(), b"Suick")
    before, deadline = puts(), time.monotonic() + HANG_SECONDS
    fd = os.open("f", OVERWRITE)
    while puts() == before and time.monotonic() < deadline:
        time.sleep(0.01)
    check("the end of the hold stores a deferred truncation", puts(), before + 1)
    os.close(fd)


def direct_readers():
    for size in 4, 200000:
        old, new = b"o" * size, b"n" * (size + 6)
        write(old)
        fd = os.open("f", os.O_RDONLY)
        got = os.read(fd, 2)
        write(new[:3], new[3:])
        time.sleep(1.1)  # This outlasts the daemon's timers of one second.
        check(f"with direct_reads, a slow reader gets one whole value ({size} bytes)", got + os.read(fd, size + 9), old)
        check("a direct reader keeps its value past the end of the file", [os.read(fd, 9) for _ in range(3)], [b""] * 3)
        write(b"+", flags=os.O_WRONLY | os.O_APPEND)
        check("a direct reader moves on to a value that is written as a log", os.read(fd, 9), b"nnnnnn+")
        write(new * 2)
        check("an earlier append does not make a later value a log", [os.read(fd, 9) for _ in range(3)], [b""] * 3)
        got = os.pread(fd, 2, size + 8)
        write(old)
        check(
            "a read at another offset takes the current value and keeps it", got + os.pread(fd, 2, size + 10), b"nnnn"
        )
        os.close(fd)


os.chdir(sys.argv[1])
{
    "within_the_hold": within_the_hold,
    "after_the_hold": after_the_hold,
    "direct_readers": direct_readers,
    "lock_files": lock_files,
    "follower": follower,
}[sys.argv[2]]()
