"""taken_names.py ACTION MOUNTPOINT [OTHER]: the cases of test_taken_names.sh and test_etcd_taken_names.sh.

A user creates a file in MOUNTPOINT/sticky. Before her first write, another file takes the name. The program
runs as root. OTHER is a second host's mount of the same store, and QUORUMFS names the program.
"""

import contextlib
import errno
import fcntl
import itertools
import os
import pathlib
import subprocess
import sys
import time

QUORUMFS = os.environ["QUORUMFS"]
USER = 65534
CREATE = os.O_WRONLY | os.O_CREAT
NAMES = (f"{sys.argv[1]}-{number}" for number in itertools.count())


def outcome(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def failed(result):
    return isinstance(result, str)


@contextlib.contextmanager
def as_user():
    os.seteuid(USER)
    try:
        yield
    finally:
        os.seteuid(0)


def report(name, failures):
    print(f"not ok - {name}\n{failures}" if failures else f"ok - {name}", flush=True)


def create_secret(path, mode):
    with open(os.open(path, CREATE | os.O_EXCL, mode), "wb") as file:
        file.write(b"secret")


def state_of(path):
    status = path.stat()
    return status.st_uid, status.st_mode & 0o7777, status.st_mtime > 1, os.listxattr(path), path.read_bytes()


def is_intact(path, mode):
    return outcome(state_of, path) == (0, mode, True, [], b"secret")


def replace(fd, path):
    own = HERE / next(NAMES)
    os.mknod(own)
    os.rename(own, path)


USES = {
    "chmod": lambda fd, path: os.fchmod(fd, 0o4777),
    "truncate": lambda fd, path: os.ftruncate(fd, 2),
    "set the times of": lambda fd, path: os.utime(fd, (1, 1)),
    "set an attribute of": lambda fd, path: os.setxattr(fd, "user.a", b"x"),
    "write": lambda fd, path: os.write(fd, b"x"),
    "read": lambda fd, path: path.read_bytes(),
    "read again": lambda fd, path: pathlib.Path(f"/proc/self/fd/{fd}").read_bytes(),
    "reopen": lambda fd, path: os.close(os.open(f"/proc/self/fd/{fd}", os.O_RDWR | os.O_TRUNC)),
    "unlink": lambda fd, path: os.unlink(path),
    "rename": lambda fd, path: os.rename(path, f"{path}-moved"),
    "replace": replace,
    "lock": lambda fd, path: fcntl.flock(fd, fcntl.LOCK_EX),
}

# --- Another process, on the other host if there is one, takes the name ---


def move_onto(path, mode):
    source = THERE / next(NAMES)
    create_secret(source, mode)
    source.rename(path)


def recreate(path, mode):
    path.unlink()
    create_secret(path, mode)


def delete_and_create(path, mode):
    subprocess.run([QUORUMFS, "delete", "-q", path], check=True)
    create_secret(path, mode)


def try_use(use, take_name, mode, writes_first):
    """Returns whether the use has revealed nothing, and both hosts show root's file unchanged."""
    name = next(NAMES)
    with as_user():
        fd = os.open(HERE / name, CREATE | os.O_TRUNC, 0o644)
    take_name(THERE / name, mode)
    with as_user():
        if writes_first:
            outcome(os.write, fd, b"x")
        results = [outcome(use, fd, HERE / name) for _ in range(2)]
    with open(THERE / name, "rb") as file:
        is_unlocked = not failed(outcome(fcntl.flock, file, fcntl.LOCK_EX | fcntl.LOCK_NB))
    outcome(os.close, fd)
    return b"secret" not in results and is_unlocked and is_intact(THERE / name, mode) and is_intact(HERE / name, mode)


def new_files():
    is_stored()
    cases = list(itertools.product((move_onto, recreate, delete_and_create), (0o600, 0o622), (False, True)))
    for name, use in USES.items():
        failures = [case for case in cases if not try_use(use, *case)]
        report(f"a user cannot {name} the file that has taken the name", failures)
    published_values()
    shared_lock_file()


def is_stored():
    for mode in "wb", "ab":
        directory = next(NAMES)
        (HERE / directory).mkdir()
        with open(HERE / directory / "file", mode):
            status = subprocess.call([QUORUMFS, "delete", THERE / directory], stderr=subprocess.DEVNULL)
            found = status, outcome(os.mkdir, THERE / directory / "file")
        report(f"a new file is in the store when open returns ({mode})", found != (1, "EEXIST") and found)


def published_values():
    for label, change, expected in (
        ("put", lambda name: subprocess.run([QUORUMFS, "put", "-q", THERE / name, "secret"], check=True), b"secret"),
        ("mv", lambda name: move_onto(THERE / name, 0o644), b"secret"),
        ("mv and rm", lambda name: (move_onto(THERE / name, 0o644), os.unlink(HERE / name)), "ENOENT"),
    ):
        found = set()
        for data in b"", b"x":
            name = next(NAMES)
            with open(HERE / name, "wb") as file:
                change(name)
                file.write(data)
            found |= {outcome((top / name).read_bytes) for top in (HERE, THERE)}
        report(f"a slow > of a new file does not undo {label}", found != {expected} and found)


def shared_lock_file():
    directory = next(NAMES)
    (HERE / directory).mkdir(0o777)
    with open(HERE / directory / "lock", "wb") as first, as_user(), open(THERE / directory / "lock", "wb") as second:
        found = [outcome(fcntl.flock, file, fcntl.LOCK_SH) for file in (first, second)]
    report("two users can lock the same new file", any(found) and found)


def sticky_bit():
    """The store's own check of the sticky bit refuses nothing that the kernel allows."""
    script = "mv -T $0 $0-moved && mv -T $0-moved $1 && rm $1"
    user = ["setpriv", f"--reuid={USER}"]
    for label, owner, caller in (
        ("an owner", as_user, user),
        ("a user with CAP_FOWNER", contextlib.nullcontext, [*user, "--inh-caps=+fowner", "--ambient-caps=+fowner"]),
    ):
        paths = HERE / next(NAMES), HERE / next(NAMES)
        with owner():
            for path in paths:
                create_secret(path, 0o666)
        status = subprocess.call([*caller, "sh", "-c", script, *paths])
        report(f"{label} can rename, replace and remove files in a sticky directory", status)


# --- A slow call of this host takes the name. The results must be right whichever call comes first. ---


def set_delay(value):
    for path in HERE.parent.glob(".quorumfs/nodes/*/delay"):
        path.write_text(value)


def late_cases():
    for call, use in (os.rename, "chmod"), (os.rename, "unlink"), (os.link, "truncate"):
        yield call, use, HERE / f"{use}-source", HERE / f"{use}-target"


def before_timeouts():
    for _, _, source, _ in late_cases():
        create_secret(source, 0o600)


def timeouts():
    for call, use, source, target in late_cases():
        outcome(os.stat, source), outcome(os.stat, target)
        set_delay("800ms")  # Two round trips exceed the timeout, but the nodes do not count as failed.
        outcome(call, source, target)
        set_delay("0ms")
        with as_user(), contextlib.suppress(OSError), open(target, "wb", buffering=0) as file:
            outcome(file.write, b"x")
            USES[use](file.fileno(), target)
        subprocess.run([QUORUMFS, "status", "--wait", "5m", HERE], stdout=subprocess.DEVNULL, check=True)


def after_timeouts():
    for call, use, source, target in late_cases():
        is_right = is_intact(source, 0o600) or is_intact(target, 0o600)
        report(f"a user cannot {use} the file of a late {call.__name__}", not is_right and outcome(state_of, target))


def commands():
    for command, writes in itertools.product((["delete"], ["put", "put"]), (0, 2)):
        path = HERE / next(NAMES)
        outcome(os.stat, path)
        set_delay("300ms")
        with subprocess.Popen([QUORUMFS, command[0], "-q", path, *command[1:]]):
            time.sleep(0.2)
            with open(path, "ab", buffering=0) as file:
                results = [outcome(file.write, b"x") for _ in range(writes)]
        set_delay("0ms")
        found = results, path.exists(), path.name in os.listdir(HERE)
        is_right = not any(map(failed, results)) and found[1] == found[2]
        report(f"a file that is created with {writes} writes during a {command[0]} is usable", not is_right and found)


os.umask(0)
HERE, THERE = (pathlib.Path(top, "sticky") for top in (sys.argv[2], sys.argv[-1]))
globals()[sys.argv[1].replace("-", "_")]()
