"""Checks that keys are gone from their deadline on. Usage: due_keys.py DIRECTORY SUBJECT

Each subject first builds a backlog of older deadlines, so that the reaper is unlikely to reach its keys first. The
checks hold either way.
"""

import errno
import os
import subprocess
import sys
import time

import rpc

EXPIRES = "user.quorumfs.expires"


def write(path, text="old"):
    with open(path, "w") as file:
        file.write(text)


def read(path):
    with open(path) as file:
        return file.read()


def set_deadline(path, deadline):
    os.setxattr(path, EXPIRES, b"%.3f" % deadline)


def make_due(*paths):
    """Gives the files a deadline that has long passed, behind a backlog, while the kernel has cached their names."""
    backlog = [f"backlog{i}" for i in range(100)]
    for path in backlog:
        write(path)
    for i, path in enumerate(backlog + list(paths)):
        set_deadline(path, 1000 + i)


def fails(error, function, *arguments):
    try:
        function(*arguments)
    except OSError as failure:
        assert failure.errno == error, (function, arguments, failure)
    else:
        raise AssertionError(f"{function.__name__}{arguments} succeeded")


def quorumfs(*arguments):
    return subprocess.run([os.environ["QUORUMFS"], *arguments], capture_output=True).returncode


def reads():
    os.mkdir("d")
    # These keys are in the kernel's caches, by a lookup or a listing, until their deadline comes.
    names = [f"d/{i}" for i in range(40)]
    for name in names:
        write(name)
    deadline = round(time.time() + 1.5, 3)
    for name in names:
        set_deadline(name, deadline)
    while time.time() < deadline + 0.001:
        for name in names:
            os.path.exists(name)
    for i, name in enumerate(reversed(names)):
        fails(errno.ENOENT, read if i % 2 else os.stat, name)
    # These keys were cached before they had a deadline.
    names = ["d/open", "d/stat", "d/get", "d/listed"]
    for name in names + ["d/stays"]:
        write(name)
        read(name)
    make_due(*names)
    assert os.listdir("d") == ["stays"]
    fails(errno.ENOENT, read, "d/open")
    fails(errno.ENOENT, os.stat, "d/stat")
    assert quorumfs("get", "d/get") == 1


def changes():
    names = ["overwritten", "exclusive", "directory", "renewed", "cleared", "moved", "removed", "swapped", "claimed"]
    for name in names:
        write(name)
    timestamp = os.getxattr("swapped", "user.quorumfs.timestamp").decode()
    make_due(*names)
    fails(errno.ENOENT, set_deadline, "renewed", time.time() + 3600)
    fails(errno.ENOENT, os.removexattr, "cleared", "user.quorumfs.ttl")
    fails(errno.ENOENT, os.rename, "moved", "elsewhere")
    fails(errno.ENOENT, os.unlink, "removed")
    write("overwritten", "new")
    assert read("overwritten") == "new"
    fails(errno.ENODATA, os.getxattr, "overwritten", EXPIRES)
    os.close(os.open("exclusive", os.O_CREAT | os.O_EXCL | os.O_WRONLY))
    os.mkdir("directory")
    assert quorumfs("put", "swapped", "new", "--if-timestamp", timestamp) == 3
    assert quorumfs("put", "claimed", "new", "--if-timestamp", "0") == 0
    for name in ["renewed", "cleared", "elsewhere", "swapped"]:
        fails(errno.ENOENT, os.stat, name)

    # A request through the control file looks up no name, so only the rule notices the deadline.
    top = os.path.dirname(os.getcwd())
    for value in ["new", "large" * 300000]:
        write("raw")
        fd = rpc.open_rpc(top)
        rpc.send_change(fd, "changes/raw", value.encode(), condition=0)
        make_due("raw")
        assert rpc.outcome(fd) == "applied"
        os.close(fd)
        assert read("raw") == value


def directories():
    files = []
    for name, count in [("removed", 300), ("replaced", 3), ("deleted", 3), ("occupied", 3)]:
        os.mkdir(name)
        files += [f"{name}/{i}" for i in range(count)]
    for path in files + ["occupied/stays"]:
        write(path)
    os.mkdir("other")
    make_due(*files)
    os.rename("other", "replaced")
    assert quorumfs("delete", "deleted") == 0
    fails(errno.ENOTEMPTY, os.rmdir, "occupied")
    os.rmdir("removed")
    assert os.listdir("occupied") == ["stays"] and not os.path.exists("deleted")


def descriptors():
    write("key")
    fd = os.open("key", os.O_RDWR)
    make_due(fd)
    fails(errno.ENOENT, set_deadline, fd, time.time() + 3600)
    os.pwrite(fd, b"er", 3)
    assert os.fstat(fd).st_size == 5 and os.pread(fd, 9, 0) == b"older"
    assert "key" not in os.listdir(".")


os.mkdir(sys.argv[1])
os.chdir(sys.argv[1])
globals()[sys.argv[2]]()
