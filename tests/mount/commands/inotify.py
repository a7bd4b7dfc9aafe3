"""Checks that an inotify watcher learns when a file loses its last name, and only then. Usage: inotify.py MOUNT OTHER.

The files are watched in MOUNT and changed in OTHER, which is the same mount or another host's mount of the store.
"""

import ctypes
import os
import select
import struct
import subprocess
import sys
import tempfile

IN_DELETE_SELF = 0x400
HANG_SECONDS = 30
libc = ctypes.CDLL(None)
mount, other = sys.argv[1:]


def quorumfs(*arguments):
    subprocess.run([os.environ["QUORUMFS"], *arguments], check=True, stdout=subprocess.DEVNULL)


def watch(path):
    fd = libc.inotify_init()
    assert libc.inotify_add_watch(fd, path.encode(), IN_DELETE_SELF) >= 0
    return fd


def is_gone(fd, seconds):
    return (
        bool(select.select([fd], [], [], seconds)[0])
        and struct.unpack_from("iI", os.read(fd, 4096))[1] == IN_DELETE_SELF
    )


def link(path):
    os.link(path, path + "-link")


def unlink_link(path):
    link(path)
    os.unlink(path + "-link")


def replace(path):
    os.mknod(path + "-new")
    os.rename(path + "-new", path)


def put(path):
    quorumfs("put", path, "new")


def delete(path):
    quorumfs("delete", path)


def watch_change(prepare, change, keeps_open=False):
    """Changes a new watched file, and returns the directory's name and the watch."""
    name = os.path.basename(tempfile.mkdtemp(dir=other))
    with open(f"{other}/{name}/file", "w") as file:
        file.write("old")
    if prepare:
        prepare(f"{other}/{name}/file")
    fd = watch(f"{mount}/{name}/file")
    reader = open(f"{mount}/{name}/file") if keeps_open else None
    change(f"{other}/{name}/file")
    if reader:
        reader.close()
    return name, fd


def check(passed, name):
    print("ok" if passed else "not ok", "-", name)


removals = {
    "put": (None, put),
    "delete": (None, delete),
    "unlink": (None, os.unlink),
    "a rename over it": (None, replace),
    "expiry": (None, lambda path: os.setxattr(path, "user.quorumfs.ttl", b"1s")),
    "a delete of its last hard link": (unlink_link, delete),
}
for how, (prepare, change) in removals.items():
    for keeps_open in False, True:
        check(
            is_gone(watch_change(prepare, change, keeps_open)[1], HANG_SECONDS),
            "a watcher learns that the file is gone" + f" after {how}" + (" while it was open" if keeps_open else ""),
        )

others = {
    "a put to a hard link": (link, put),
    "a delete of one hard link": (link, delete),
    "a superseded put": (None, lambda path: quorumfs("put", "-t", "1", path, "new")),
    "a superseded delete": (None, lambda path: quorumfs("delete", "-t", "1", path)),
    "a rename": (None, lambda path: os.rename(path, path + "-moved")),
    "a new hard link": (None, link),
    "a rename of a hard link": (link, lambda path: os.rename(path, path + "-moved")),
}
for how, (prepare, change) in others.items():
    name, fd = watch_change(prepare, change)
    # The notifications for one directory keep their order.
    os.mknod(f"{other}/{name}/last")
    last = watch(f"{mount}/{name}/last")
    delete(f"{other}/{name}/last")
    check(
        is_gone(last, HANG_SECONDS) and not is_gone(fd, 0), f"a watcher is not told that the file is gone after {how}"
    )
