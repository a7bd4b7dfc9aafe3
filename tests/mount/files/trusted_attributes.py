"""trusted_attributes.py MOUNTPOINT: checks st_blocks of mapped files, and sendfile(2) and mmap(2) of control files."""

import errno
import json
import mmap
import os
import shutil
import subprocess
import sys
import tempfile


def check(name, got, expected):
    print("ok" if got == expected else "not ok", "-", name, flush=True)
    if got != expected:
        print(f"# got {got!r:.200}, expected {expected!r:.200}", flush=True)


def mapped(name, has_blocks):
    """Nothing here may fork or close a descriptor of the file, because that writes the mapping back."""
    with open(name, "wb") as file:
        file.truncate(8 << 20)
    os.stat(name)
    fd = os.open(name, os.O_RDWR)
    with mmap.mmap(fd, 0) as mapping:
        before = has_blocks(fd), mapping[0]
        mapping[4096:4101] = b"hello"
        check(
            f"{name} counts blocks as soon as a mapping has written data", (before, has_blocks(fd)), ((False, 0), True)
        )
    os.close(fd)


def sendfile_without_fstat(path):
    source = os.open(path, os.O_RDONLY)
    try:
        return os.sendfile(os.memfd_create("copy"), source, 0, 1 << 20) > 0
    except OSError as error:
        # Debian's Linux 7.2 and 7.3 report the daemon's refusal as EIO.
        is_replaced = error.errno == errno.EIO and int(os.uname().release.split(".")[0]) >= 7
        return error.errno in (errno.EINVAL, errno.ESPIPE) or is_replaced
    finally:
        os.close(source)


def control_files():
    names = ["status", "status.json", "metrics", "config", "gc", "log", "events"]
    names = [name for name in names if subprocess.check_output(["cat", f".quorumfs/{name}"])]
    check(
        "sendfile of a control file copies it or fails",
        [name for name in names if not sendfile_without_fstat(f".quorumfs/{name}")],
        [],
    )
    with tempfile.TemporaryDirectory() as out:
        shutil.copyfile(".quorumfs/status.json", f"{out}/copy")
        with open(f"{out}/copy") as copy:
            check("shutil.copyfile copies a whole control file", "pid" in json.load(copy), True)
    with open(".quorumfs/config", "rb") as held:
        text = held.read()
        check(
            "wc and tail do not rely on the size of an open control file",
            [
                subprocess.check_output(f"{tool} <.quorumfs/config", shell=True)
                for tool in ("wc -c", "tail -c 9", "tail -n 1")
            ],
            [b"%d\n" % len(text), text[-9:], text.splitlines(True)[-1]],
        )
    for name in ("status", "status.json", "metrics", "config"):
        with open(f".quorumfs/{name}", "rb") as first, open(f".quorumfs/{name}", "rb") as second:
            check(
                f"each open of {name} maps its own text",
                [mmap.mmap(file.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ)[:] for file in (first, second)],
                [first.read(), second.read()],
            )
    with open(".quorumfs/metrics", "rb") as first, tempfile.TemporaryDirectory() as out:
        old = mmap.mmap(first.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ)[:]
        os.mkdir("counted")
        shutil.copyfile(f"/proc/self/fd/{first.fileno()}", f"{out}/copy")
        with open(f"{out}/copy", "rb") as copy:
            new = copy.read()
        check(
            "an open that shares the inode still gets a fresh text",
            (new != old, new[-1:], first.read()),
            (True, b"\n", old),
        )


os.chdir(sys.argv[1])
mapped("stat", lambda fd: os.stat("stat").st_blocks > 0)
mapped("fstat", lambda fd: os.fstat(fd).st_blocks > 0)
control_files()
