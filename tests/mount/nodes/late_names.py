"""late_names.py MOUNTPOINT: the cases of test_late_names.sh. QUORUMFS names the program.

Each case is a generator with a directory of its own. It yields the changes that are to time out, which run together
with those of the other cases. Its checks hold whether or not such a change takes effect.
"""

import concurrent.futures
import contextlib
import errno
import os
import pathlib
import subprocess
import sys
import time

QUORUMFS, MOUNT = os.environ["QUORUMFS"], pathlib.Path(sys.argv[1])


def error_of(call, *arguments):
    try:
        call(*arguments)
        return None
    except OSError as error:
        return errno.errorcode[error.errno]


def patiently(call, *arguments):
    """Repeats a call that has exceeded the short timeout on a busy machine. All other errors are passed on."""
    while True:
        try:
            return call(*arguments)
        except OSError as error:
            if error.errno not in (errno.EHOSTDOWN, errno.ETIMEDOUT):
                raise
        time.sleep(0.05)


def report(is_ok, name, details):
    print(f"ok - {name}" if is_ok else f"not ok - {name}\n# {details}")


def create(path, text, *links):
    patiently(path.write_text, text)
    for link in links:
        with contextlib.suppress(FileExistsError):
            patiently(os.link, path, link)


def two_removals(d):
    create(d / "keep", "old", d / "a", d / "b", d / "other")
    yield (d / "a").unlink
    patiently((d / "b").read_text)  # A removal that has to read first would be refused.
    yield (d / "b").unlink
    error = error_of(patiently, os.open, d / "keep", os.O_WRONLY | os.O_APPEND)
    report(error is None, "a file opens after two of its names were removed late", error)


def listing(d):
    create(d / "f", "old", d / "other")
    create(d / "g", "new")
    yield lambda: os.rename(d / "g", d / "f")
    patiently((d / "other").read_text)
    names = patiently(os.listdir, d)
    text = patiently((d / "f").read_text)
    report("g" in names or text == "new", "a listing does not bring back the old target of a late rename", text)


def descriptor(d, change, lookups):
    create(d / "f", "old")
    fd = patiently(os.open, d / "f", os.O_WRONLY)
    patiently((d / "g").exists)
    yield lambda: change(d / "f", d / "g")
    for name in lookups:
        patiently((d / name).exists)
    title = f"after a late {change.__name__} and lookups of {lookups}"
    errors = [error_of(patiently, os.fchmod, fd, 0o604), error_of(patiently, os.setxattr, fd, "user.a", b"")]
    if change is os.link:
        errors.append(error_of(patiently, os.pwrite, fd, b"longer", 0))
        report(not any(errors) and patiently(os.fstat, fd).st_size == 6, f"a descriptor works {title}", errors)
    path = d / ("g" if patiently((d / "g").exists) else "f")
    mode, attributes = patiently(path.stat).st_mode & 0o777, patiently(os.listxattr, path)
    report(errors[0] or mode == 0o604, f"fchmod takes effect or fails {title}", oct(mode))
    report(errors[1] or "user.a" in attributes, f"fsetxattr takes effect or fails {title}", attributes)


def directory_times(d, what, change):
    def timed_change():
        began.append(time.time_ns())
        change(d)

    began = []
    create(d / "old", "old")
    patiently((d / "new").exists)
    yield timed_change
    names, status = patiently(os.listdir, d), patiently(d.stat)
    is_dated = min(status.st_mtime_ns, status.st_ctime_ns) > began[0]
    report(names == ["old"] or is_dated, f"a late {what} advances the times of its directory", names)


def quorumfs(*arguments):
    subprocess.run([QUORUMFS, *arguments], capture_output=True, check=False)


def set_delay(value):
    for path in MOUNT.glob(".quorumfs/nodes/*/delay"):
        path.write_text(value)


def time_out(changes):
    # A link or rename first stores its directory's times, unless they lie in the current second. If that step timed
    # out, the change itself would not be sent.
    time.sleep(1 - time.time() % 1)
    for directory in MOUNT.glob("[0-9]*"):
        patiently(os.utime, directory)
    set_delay("1500ms")
    with concurrent.futures.ThreadPoolExecutor(len(changes)) as pool:
        print("# outcomes:", *pool.map(error_of, changes))
    set_delay("0")
    time.sleep(1.5)  # The delayed messages are still on their way.
    subprocess.run([QUORUMFS, "status", "--wait", "5m", MOUNT], stdout=subprocess.DEVNULL, check=True)
    patiently(os.fsync, patiently(os.open, MOUNT, os.O_RDONLY))


CASES = [(two_removals,), (listing,), (descriptor, os.rename, ["g", "f"])]
CASES += [(descriptor, os.link, lookups) for lookups in ([], ["f"], ["g", "f"])]
CASES += [
    (directory_times, "creation", lambda d: os.mknod(d / "new")),
    (directory_times, "removal", lambda d: os.unlink(d / "old")),
    (directory_times, "put", lambda d: quorumfs("put", d / "new", "new")),
    (directory_times, "delete", lambda d: quorumfs("delete", d / "old")),
]
running = []
for index, (case, *arguments) in enumerate(CASES):
    patiently(os.makedirs, MOUNT / str(index), 0o755, True)
    running.append(case(MOUNT / str(index), *arguments))
while changes := [change for case in running if (change := next(case, None))]:
    time_out(changes)
