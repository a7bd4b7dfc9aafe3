"""The operations that make up the histories of undo_search.py. They act on the working directory.

A history is a tuple of operation names. It starts with the files d/a, d/b and e/a, and every write has a content of its
own. An operation raises OSError if it is impossible in the current state.
"""

import ctypes
import itertools
import os
import shutil
from pathlib import Path

from harness import LIBC, QUORUMFS, must

AT_FDCWD = -100
RENAME_EXCHANGE = 2
FIRST_FILES = "d/a", "d/b", "e/a"
serial = itertools.count()


def fresh():
    return f"<{next(serial):08}>"


def write(path, flags, *parts):
    with open(os.open(path, os.O_WRONLY | flags, 0o644), "wb", buffering=0) as file:
        for part in parts:
            file.write(part.encode())


def overwrite(path, *parts):
    write(path, os.O_CREAT | os.O_TRUNC, *parts)


def edit(path, change):
    """Replaces the file by a rename, as `sed -i` does."""
    overwrite("d/tmp", change(Path(path).read_text()))
    os.rename("d/tmp", path)


def replace_with_link(path, target):
    os.symlink(target, "d/tmp")
    os.rename("d/tmp", path)


def exchange(first, second):
    if LIBC.renameat2(AT_FDCWD, first.encode(), AT_FDCWD, second.encode(), RENAME_EXCHANGE) != 0:
        raise OSError(ctypes.get_errno(), "cannot exchange", first)


def git_clean(directory):
    repository = f"{os.environ['work']}/git-{os.getpid()}"
    must("git", "init", "-q", "--bare", "--template=", repository)
    must("git", "--git-dir", repository, "--work-tree", ".", "clean", "-qfd", directory)


def set_up(directory):
    """Creates the first state in a new directory, which becomes the working directory."""
    os.mkdir(directory)
    os.chdir(directory)
    os.mkdir("d")
    os.mkdir("e")
    for path in FIRST_FILES:
        overwrite(path, fresh())


# The search combines these. Each removal has a process of its own, because the trash tells processes apart.
CHANGES = {
    "write-a": lambda: overwrite("d/a", fresh()),
    "write-a-in-parts": lambda: overwrite("d/a", fresh(), fresh() + "." * 200000, fresh()),
    "append-a": lambda: write("d/a", os.O_APPEND, fresh()),
    "in-place-a": lambda: write("d/a", 0, fresh()),
    "put-a": lambda: must(QUORUMFS, "put", "d/a", fresh()),
    "sed-a": lambda: edit("d/a", lambda text: fresh()),
    "same-write-a": lambda: overwrite("d/a", Path("d/a").read_text()),
    "same-sed-a": lambda: edit("d/a", lambda text: text),
    "chmod-a": lambda: os.chmod("d/a", os.stat("d/a").st_mode & 0o777 ^ 0o004),
    "write-b": lambda: overwrite("d/b", fresh()),
    "write-e/a": lambda: overwrite("e/a", fresh()),
    "rm-a": lambda: must("rm", "d/a"),
    "rm-b": lambda: must("rm", "d/b"),
    "rm-r-d": lambda: must("rm", "-r", "d"),
    "mkdir-d": lambda: os.mkdir("d"),
    "mv-a-b": lambda: os.rename("d/a", "d/b"),
    "mv-b-a": lambda: os.rename("d/b", "d/a"),
    "mv-a-away": lambda: os.rename("d/a", "away"),
    "mv-away-a": lambda: os.rename("away", "d/a"),
    "swap-a-b": lambda: exchange("d/a", "d/b"),
    "ln-a-h": lambda: os.link("d/a", "d/h", follow_symlinks=False),
    "write-h": lambda: write("d/h", os.O_TRUNC, fresh()),
    "ln-s-b-a": lambda: replace_with_link("d/a", "b"),
    "mv-d-old": lambda: os.rename("d", "old"),
    "mv-e-d": lambda: os.rename("e", "d"),
    "swap-d-e": lambda: exchange("d", "e"),
    "ln-s-e-d": lambda: (os.rename("d", "old"), os.symlink("e", "d")),
}

# Only the rows of the guide's table use these.
GUIDE_CHANGES = {
    "rm-all": lambda: must("rm", "d/a", "d/b"),
    "git-clean": lambda: git_clean("d"),
    "find-delete": lambda: must("find", "d", "-type", "f", "-delete"),
    "cp-b-a": lambda: must("cp", "d/b", "d/a"),
    "chmod-r-d": lambda: must("chmod", "-R", "go=", "d"),
    "mv-a-backup": lambda: os.rename("d/a", "d/a~"),
    "rm-backup": lambda: os.unlink("d/a~"),
}

# "snapshot" creates a named snapshot, and "pause" waits for an automatic one. Both concern the whole store, so the
# search performs them once for all histories in it.
SNAPSHOTS = ("snapshot", "pause")

OPERATIONS = CHANGES | GUIDE_CHANGES | dict.fromkeys(SNAPSHOTS, lambda: None)

# The same operations for trying a history on an ordinary filesystem.
REHEARSED = OPERATIONS | {
    "put-a": lambda: (os.makedirs("d", exist_ok=True), overwrite("d/a", fresh())),
    "rm-a": lambda: os.unlink("d/a"),
    "rm-b": lambda: os.unlink("d/b"),
    "rm-r-d": lambda: os.unlink("d") if os.path.islink("d") else shutil.rmtree("d"),
}
