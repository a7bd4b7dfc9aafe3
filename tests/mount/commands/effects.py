"""Checks each way to change or read a file against each side effect, with a plain directory as the model.

Usage: effects.py MODEL MOUNT WAY [OTHER_MOUNT]. With OTHER_MOUNT, the changes are made there and observed in MOUNT.
The kernel has cached every name before the change. Unless a system call on MOUNT makes the change, its effects are
observed as soon as its event can be read.
"""

import os
import select
import shutil
import subprocess
import sys
import threading
import time

OLD = (1e9, 1e9)
NAMES = ("old", "new", "source")
CLOCK_REALTIME_COARSE = 5
model, mount, way = sys.argv[1:4]
acting_mount = sys.argv[4] if len(sys.argv) > 4 else mount


def quorumfs(*words):
    subprocess.run([os.environ["QUORUMFS"], *words], check=True, stdout=subprocess.DEVNULL)


def write(path, text="changed"):
    with open(path, "w", encoding="ascii") as file:
        file.write(text)


def read(path):
    with open(path, encoding="ascii") as file:
        return file.read()


def copy_range(source, target, mode="rb"):
    with open(source, mode) as reader, open(target, "wb") as writer:
        while os.copy_file_range(reader.fileno(), writer.fileno(), 1 << 20):
            pass


def restore(path):
    quorumfs("restore", "--at", "effects", path)


# Each row has the system calls for the model, the same change in this way (None if identical), and its last event.
WAYS = {
    "system-call": [
        (lambda d: write(f"{d}/new"), None, "put new"),
        (lambda d: write(f"{d}/old"), None, "put old"),
        (lambda d: os.mkdir(f"{d}/new"), None, "mkdir new"),
        (lambda d: os.symlink("old", f"{d}/new"), None, "symlink new"),
        (lambda d: os.link(f"{d}/old", f"{d}/new"), None, "link new"),
        (lambda d: os.rename(f"{d}/old", f"{d}/new"), None, "rename new"),
        (lambda d: os.unlink(f"{d}/old"), None, "delete old"),
        (lambda d: os.rmdir(f"{d}/empty"), None, "delete empty"),
    ],
    "put": [
        (lambda d: write(f"{d}/new"), lambda d: quorumfs("put", f"{d}/new", "changed"), "put new"),
        (lambda d: write(f"{d}/old"), lambda d: quorumfs("put", f"{d}/old", "changed"), "put old"),
    ],
    "delete": [
        (lambda d: os.unlink(f"{d}/old"), lambda d: quorumfs("delete", f"{d}/old"), "delete old"),
        (lambda d: os.unlink(f"{d}/linked"), lambda d: quorumfs("delete", f"{d}/linked"), "delete linked"),
        (lambda d: os.rmdir(f"{d}/empty"), lambda d: quorumfs("delete", f"{d}/empty"), "delete empty"),
        (lambda d: None, lambda d: quorumfs("delete", f"{d}/new", "--timestamp", "1"), None),
    ],
    "expiry": [
        (lambda d: os.unlink(f"{d}/old"), lambda d: os.setxattr(f"{d}/old", "user.quorumfs.ttl", b"1ms"), "delete old"),
    ],
    "copy_file_range": [
        (lambda d: copy_range(f"{d}/source", f"{d}/new"), None, "put new"),
        (lambda d: copy_range(f"{d}/source", f"{d}/old"), None, "put old"),
        (lambda d: copy_range(f"{d}/source", f"{d}/new", "r+b"), None, "put new"),
    ],
    "read": [(lambda d: read(f"{d}/source"), None, None)],
    "restore": [(lambda d: write(f"{d}/new", "earlier"), lambda d: restore(f"{d}/new"), "rename new")],
}


def content(path):
    if not os.path.lexists(path):
        return None
    return (os.stat(path).st_size, read(path)) if os.path.isfile(path) else "a directory"


def prepare(directory):
    os.makedirs(f"{directory}/empty")
    for name in ("old", "source", "target"):
        write(f"{directory}/{name}", name)
    os.link(f"{directory}/target", f"{directory}/linked")
    if way == "restore" and directory.startswith(mount):
        write(f"{directory}/new", "earlier")
        quorumfs("snapshot", "create", "effects", mount)
        os.unlink(f"{directory}/new")


def fill_caches(directory):
    """Returns the directory's ctime, after which the kernel's clock has advanced."""
    os.listdir(directory)
    for name in NAMES:
        content(f"{directory}/{name}")
    os.utime(f"{directory}/source", OLD)
    os.utime(directory, OLD)
    os.stat(f"{directory}/source")
    ctime_ns = os.stat(directory).st_ctime_ns
    while time.clock_gettime_ns(CLOCK_REALTIME_COARSE) <= ctime_ns:
        time.sleep(0.001)
    return ctime_ns


def observe(directory, ctime_ns):
    status = os.stat(directory)
    effects = {"mtime changed": status.st_mtime != OLD[1], "ctime changed": status.st_ctime_ns != ctime_ns}
    if not os.statvfs(model).f_flag & os.ST_NOATIME:
        effects["atime changed"] = os.stat(f"{directory}/source").st_atime != OLD[0]
    effects |= {name: content(f"{directory}/{name}") for name in NAMES}
    return effects | {"links": os.stat(f"{directory}/target").st_nlink, "listing": sorted(os.listdir(directory))}


def await_event(events, kind, path):
    count = 2 if kind == "put" and path.endswith("/new") and way != "put" else 1  # An open stores the file first.
    text = ""
    while sum(line.split()[2] == kind and line.split()[-1] == path for line in text.split("\n")[:-1]) < count:
        assert select.select([events], [], [], 120)[0], f"no event '{kind} {path}' in {text!r}"
        text += os.read(events, 1 << 16).decode()


def check(name, on_model, on_store, event):
    prepare(f"{model}/{name}")
    ctime_ns = fill_caches(f"{model}/{name}")
    on_model(f"{model}/{name}")
    expected = observe(f"{model}/{name}", ctime_ns)
    shutil.rmtree(f"{model}/{name}")

    prepare(f"{mount}/{name}")
    ctime_ns = fill_caches(f"{mount}/{name}")
    events = os.open(f"{mount}/.quorumfs/events", os.O_RDONLY)
    while os.read(events, 1 << 20):
        pass
    actor = threading.Thread(target=on_store or on_model, args=[f"{acting_mount}/{name}"])
    actor.start()
    if event is None or (acting_mount == mount and way not in ("put", "delete", "expiry")):
        actor.join()
    if event is not None:
        kind, changed = event.split()
        await_event(events, kind, f"{name}/{changed}")
    found = observe(f"{mount}/{name}", ctime_ns)
    actor.join()
    os.close(events)
    assert found == expected, f"{name} ({event}):\n   found {found}\nexpected {expected}"


failures = []
threading.excepthook = failures.append
# An event can overtake an invalidation only now and then.
for turn in range(10 if way in ("put", "delete", "expiry") else 1):
    for number, row in enumerate(WAYS[way]):
        check(f"{way}-{turn}-{number}", *row)
        assert not failures, failures
