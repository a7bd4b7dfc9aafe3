"""undo_model.py MOUNT QUORUMFS WORK COMMAND SEED BUDGET: one half of a round of test_undo_model.sh.

The command `remove` changes the store at random, checks `previous`, `restore` and `undelete --at`, and then removes a
tree name by name while its files go on changing. It saves each file as it was at its deletion. The command `undelete`
expects exactly those files, at once or from an offered moment. With the BUDGET `tight`, or if the tree's name was used
again, `undelete` may instead fail and name what it lacks.
"""

import hashlib
import json
import os
import pickle
import random
import shutil
import stat
import subprocess
import sys
import tempfile
import time
from collections import namedtuple

MOUNT, QUORUMFS, WORK, COMMAND, SEED, BUDGET = sys.argv[1:]
rng = random.Random(SEED)
SIZES = [8] * 12 + [0, 5000, 70000, 200000, 900000]

File = namedtuple("File", "kind content mode xattrs mtime")
State = namedtuple("State", "files inodes")


def run(command, *arguments):
    """Returns the exit status, the JSON result and the errors of a command."""
    done = subprocess.run([QUORUMFS, command, "--json", *arguments], capture_output=True, text=True)
    return done.returncode, json.loads(done.stdout) if done.stdout else None, done.stderr


def succeed(command, *arguments):
    status, result, errors = run(command, *arguments)
    assert status == 0, f"{command} {arguments} has failed: {errors}"
    return result


def at(path):
    return os.path.join(MOUNT, path)


def is_below(path, top):
    return top in ("", path) or path.startswith(top + "/")


def describe(path):
    info = os.lstat(path)
    kind = stat.filemode(info.st_mode)[0]
    content = os.readlink(path) if kind == "l" else None
    if kind == "-":
        with open(path, "rb") as file:
            content = hashlib.md5(file.read()).hexdigest()
    xattrs = tuple(sorted((name, os.getxattr(path, name)) for name in os.listxattr(path))) if kind in "-d" else ()
    return File(kind, content, stat.S_IMODE(info.st_mode), xattrs, 0 if kind == "d" else info.st_mtime_ns)


def scan(root=MOUNT, top=""):
    state = State({}, {})
    for directory, directories, files in os.walk(root):
        for name in directories + files:
            path = os.path.relpath(os.path.join(directory, name), root)
            if is_below(path, top):
                state.files[path] = describe(os.path.join(root, path))
                state.inodes[path] = os.lstat(os.path.join(root, path)).st_ino
    return state


def links_of(state, paths):
    """Returns the sets of names that are the same version of one file."""
    groups = {}
    for path in sorted(paths):
        groups.setdefault((state.inodes[path], state.files[path]), []).append(path)
    return sorted(group for group in groups.values() if len(group) > 1)


def expect_same(what, wanted, found, paths=None):
    paths = {*wanted.files, *found.files} if paths is None else paths
    for path in sorted(paths):
        assert wanted.files.get(path) == found.files.get(
            path
        ), f"{what}: {path} is {found.files.get(path)}, not {wanted.files.get(path)}"
    assert links_of(wanted, paths) == links_of(
        found, paths
    ), f"{what}: links {links_of(found, paths)}, not {links_of(wanted, paths)}"


def pause():
    """Ends the current removal."""
    with open(f"{WORK}/clock", "r+") as clock:
        seconds = int(clock.read()) + 25
        clock.seek(0)
        clock.write(f"{seconds:<31}\n")


def store_time():
    with open(f"{WORK}/clock") as clock:
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + int(clock.read())))


# ---- Random changes ----


def paths_of(kinds, top=""):
    found = (
        os.path.join(directory, name)
        for directory, directories, files in os.walk(at(top))
        for name in directories + files
    )
    return sorted(os.path.relpath(path, MOUNT) for path in found if stat.filemode(os.lstat(path).st_mode)[0] in kinds)


def pick(kinds):
    return at(rng.choice(paths_of(kinds) or ["absent"]))


def new_name():
    return os.path.join(
        at(rng.choice([""] + [path for path in paths_of("d") if path.count("/") < 2])), rng.choice("abcde")
    )


def write(path, mode="wb"):
    if not os.path.lexists(path) or stat.S_ISREG(os.lstat(path).st_mode):
        with open(path, mode) as file:
            file.write(rng.randbytes(rng.choice(SIZES)))


EDITS = [
    lambda path: write(path),
    lambda path: write(path, "ab"),
    lambda path: write(path, "r+b"),
    lambda path: os.truncate(path, rng.choice([0, 3, 66000])),
    lambda path: os.chmod(path, rng.choice([0o600, 0o644, 0o755])),
    lambda path: os.setxattr(path, "user.colour", rng.randbytes(4)),
]
CHANGES = [
    (8, lambda: write(new_name())),
    (4, lambda: rng.choice(EDITS)(pick("-"))),
    (4, lambda: os.mkdir(new_name())),
    (4, lambda: os.link(pick("-"), new_name())),
    (3, lambda: os.rename(pick("-dlp"), new_name())),
    (1, lambda: os.symlink("/absent", new_name())),
    (1, lambda: os.mkfifo(new_name())),
    (2, lambda: os.unlink(pick("-lp"))),
    (1, lambda: os.rmdir(pick("d"))),
]
# These errors only mean that the random names do not suit the operation.
UNSUITABLE = (FileExistsError, FileNotFoundError, IsADirectoryError, NotADirectoryError)


def change(count):
    for operation in rng.choices([operation for _, operation in CHANGES], [weight for weight, _ in CHANGES], k=count):
        try:
            operation()
        except OSError as error:
            if not isinstance(error, UNSUITABLE) and os.strerror(error.errno) not in (
                "Directory not empty",
                "Invalid argument",
            ):
                raise


# ---- The checks ----


def check_restore():
    old = scan()
    succeed("snapshot", "create", "model", MOUNT)
    change(25)
    with tempfile.TemporaryDirectory(dir=WORK) as into:
        succeed("undelete", "--at", "model", "--into", into, MOUNT)
        expect_same("undelete --at", old, scan(into))
    before = scan()
    undo = succeed("restore", "--at", "model", MOUNT)["undo"]
    expect_same("restore", old, scan())
    if undo is not None and rng.random() < 0.5:
        succeed("restore", "--at", undo, MOUNT)
        expect_same("undoing a restore", before, scan())
    for name in os.listdir(at(".quorumfs/snapshots")):
        succeed("snapshot", "delete", name, MOUNT)


def check_previous():
    """`previous` is the value before the last one, or an error, even if the trash has skipped values."""
    path = at(f"log-{SEED}")
    count = rng.randrange(2, 9)
    for value in range(count):
        with open(path, "w") as file:
            file.write(str(value))
    status, result, errors = run("get", "--at", "previous", path)
    assert status != 0 or result["value"] == str(count - 2), f"previous is {result} of {count} values"
    assert status == 0 or "may not have the version" in errors or BUDGET == "tight", errors
    os.unlink(path)


def remove():
    change(40)
    check_restore()
    check_previous()
    os.makedirs(at("tree"), exist_ok=True)
    top = max(rng.choices(paths_of("d"), k=4), key=lambda path: len(paths_of("-dlp", path)))
    pause()
    began = store_time()
    deleted = State({}, {})
    for path in reversed([top] + paths_of("-dlp", top)):
        if stat.S_ISREG(os.lstat(at(path)).st_mode) and rng.random() < 0.4:
            rng.choice(EDITS)(at(path))
        deleted.files[path], deleted.inodes[path] = describe(at(path)), os.lstat(at(path)).st_ino
        (os.rmdir if deleted.files[path].kind == "d" else os.unlink)(at(path))
    reuses = rng.choice([0, 0, 0, 1, 4])
    for _ in range(reuses):
        os.mkdir(at(top), deleted.files[top].mode)
        os.rmdir(at(top))
    with open(f"{WORK}/removal", "wb") as file:
        pickle.dump((top, deleted, reuses, began), file)


def undelete():
    with open(f"{WORK}/removal", "rb") as file:
        top, deleted, reuses, began = pickle.load(file)
    status, _, errors = run("undelete", at(top))
    if '"ambiguous"' in errors:
        assert status == 1 and not os.path.lexists(at(top)), "undelete has asked after a change"
        since = [choice["at"] for choice in json.loads(errors)["choices"] if choice["time"] >= began]
        status, _, errors = run("undelete", "--at", min(since, key=lambda name: int(name.split("-")[2])), at(top))
    found = scan(top=top)
    if status == 0:
        expect_same("undelete", deleted, found)
    else:
        assert BUDGET == "tight" or reuses >= 3, f"undelete has failed without a loss: {errors}"
        expect_same("undelete after a loss", deleted, found, set(found.files))
        for path in set(deleted.files) - set(found.files):
            assert any(
                is_below(path, named) and f"{at(named)}: " in errors for named in deleted.files
            ), f"{path} is not named: {errors}"
    if rng.random() < 0.2:
        shutil.rmtree(at(top), ignore_errors=True)


{"remove": remove, "undelete": undelete}[COMMAND]()
