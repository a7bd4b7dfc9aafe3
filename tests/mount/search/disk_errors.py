"""What the searches passing_errors.py and one_failed_call.py share: a store on a disk whose calls can fail, the
activities during which they do, and the oracle.

The disk loses nothing. While calls fail, anything may fail, but no read may be wrong and no file may seem missing.
After a new mount, the store must be healthy and have every synced file, its layout and its settings (S141).
"""

import contextlib
import ctypes
import errno
import mmap
import os
import random
import re
import shutil
import sqlite3
import subprocess
import time

from harness import QUORUMFS, WORK, Mount, Trial, counts, must, new_directory, run
from verdict import Fault, expect, require

OFF, LIST_SITES, FAIL_SITE, OUTAGE = range(4)
SIZES = 10, 900, 3000, 70000, 140000, 200000
COMMAND_SECONDS = 6  # A command may wait for as long as calls fail.
READ_SECONDS = 1.5  # Each failing read may take a whole timeout.


class Plan(ctypes.Structure):
    """The structure of tests/lib/failedcalls.c."""

    NUMBERS = "mode error skipped kinds percent length_ns seed uncached seen failed began_ns".split()
    _fields_ = [(name, ctypes.c_int64) for name in NUMBERS]
    _fields_ += [("root", ctypes.c_char * 256), ("site", ctypes.c_char * 512)]


class Bench:
    """The directory that the trials of one process share, and the stores that they have prepared in it."""

    def __init__(self, home):
        self.home, self.disk, self.prepared = home, home / "disk", {}
        with open(home / "plan", "w+b") as file:
            file.truncate(ctypes.sizeof(Plan))
            self.plan = Plan.from_buffer(mmap.mmap(file.fileno(), 0))
        self.environment = {"LD_PRELOAD": WORK / "failedcalls.so", "QFS_FAILED_CALLS": home / "plan"}


@contextlib.contextmanager
def new_bench():
    with new_directory() as home:
        yield Bench(home)


class DiskTrial(Trial):
    """A history is set_up, and one step of a subclass, which sets `fault` and calls an activity."""

    fixture = staticmethod(new_bench)
    ACTIVITIES = (
        "reads writes mounting unmounting recovery checkpoint scrub gc salvage interrupted_salvage lost_conf "
        "catch_up replacement growth shrink move snapshots"
    ).split()
    NEED_SEVERAL_NODES = "catch_up", "replacement", "shrink"

    def __init__(self, bench):
        super().__init__()
        self.bench, self.store, self.fault = bench, bench.disk / "store", {}
        self.files = {}  # The acceptable contents of each synced file.
        self.options = ""  # The options that the user would repeat after a failed mount.

    def choose_activity(self, chance, layouts):
        nodes, replicas = chance.choice(layouts)
        activity = chance.choice([name for name in self.ACTIVITIES if nodes > 1 or name not in self.NEED_SEVERAL_NODES])
        return nodes, replicas, activity

    def set_up(self, nodes, replicas):
        self.layout = nodes, replicas
        (self.bench.home / "mount.log").unlink(missing_ok=True)
        self.mount = self.enter_context(Mount(self.bench.home / "mount", ""))
        self.callback(self.stop_fault)
        self.restore()

    def restore(self):
        saved = self.bench.home / "saved-{}-{}".format(*self.layout)
        shutil.rmtree(self.bench.disk, ignore_errors=True)
        if saved not in self.bench.prepared:
            self.create()
            self.bench.disk.rename(saved)
            self.bench.prepared[saved] = self.files
        must("cp", "-a", saved, self.bench.disk)
        self.files = dict(self.bench.prepared[saved])

    def create(self):
        require(self.start(",nodes={},replicas={},history=30d".format(*self.layout), "120s"), "no store is created")
        for number in range(200):  # These fill many pages of the databases.
            require(self.write(f"file-with-a-longer-name-{number}", (50, 700, 2500)[number % 3]), "a write fails")
        self.fill("old")
        self.mount.unmount()

    # ---- the disk ----

    def start_fault(self):
        plan = self.bench.plan
        ctypes.memset(ctypes.addressof(plan), 0, ctypes.sizeof(plan))
        plan.root = bytes(self.bench.disk)
        for name, value in sorted(self.fault.items(), key=lambda item: item[0] == "mode"):
            setattr(plan, name, value)

    def stop_fault(self):
        plan = self.bench.plan
        if plan.mode == OUTAGE and plan.began_ns and self.mount.daemon:
            time.sleep(max(0, (plan.began_ns + plan.length_ns) / 1e9 - time.monotonic()))
        plan.mode = OFF

    # ---- calls that may fail ----

    def start(self, options="", timeout="1s"):
        self.mount.options = f"store={self.store},timeout={timeout}{options}"
        if self.mount.try_start(**self.bench.environment):
            return True
        require(self.mount.daemon.wait() in (1, 2), "a mount that fails has the wrong status")
        self.mount.kill()
        return False

    def stop(self):
        if self.mount.daemon:
            self.mount.daemon.terminate()
            require(self.mount.daemon.wait() >= 0, "the daemon dies")
            self.mount.kill()

    def command(self, name, *arguments):
        """Returns whether the command has succeeded."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            return bool(self.mount.daemon) and not run(QUORUMFS, name, *arguments, timeout=COMMAND_SECONDS).returncode

    def node(self, *arguments):
        self.command("nodes", self.mount.path, *arguments)

    def write(self, name, size, syncs=True):
        """Replaces a file atomically. Unless that is known to be durable, both contents are acceptable."""
        if not self.mount.daemon:
            return False
        data, path = random.Random(f"{name} {len(self.files.get(name, ()))}").randbytes(size), self.mount.path / name
        if name in self.files:
            self.files[name] += (data,)
        with contextlib.suppress(OSError):
            with open(path.with_suffix(".new") if name in self.files else path, "wb") as file:
                file.write(data)
                file.flush()
                if syncs:
                    os.fsync(file.fileno())
            if name in self.files:
                path.with_suffix(".new").rename(path)
            elif syncs:
                self.files[name] = (data,)
            return True

    def append(self, name):
        appended = tuple(data + b"more" * 700 for data in self.files[name])
        self.files[name] += appended
        with contextlib.suppress(OSError), open(self.mount.path / name, "ab", buffering=0) as file:
            file.write(b"more" * 700)
            os.fsync(file.fileno())
            self.files[name] = appended

    def fill(self, prefix, syncs=True):
        for number, size in enumerate(SIZES):
            self.write(f"{prefix}{number}", size, syncs)

    def check_files(self, may_fail=True):
        until = time.monotonic() + READ_SECONDS
        for name in sorted(self.files, reverse=True) if self.mount.daemon else ():
            try:
                require((self.mount.path / name).read_bytes() in self.files[name], "a file has wrong data", name)
            except OSError as error:
                if not may_fail or error.errno in (errno.ENOENT, errno.ENOTCONN):
                    raise Fault(f"a synced file gives '{error.strerror}'", name) from error
            if may_fail and time.monotonic() > until:
                return

    def conf(self):
        return dict(re.findall(r"(?m)^(\w+)=(.*)$", (self.store / "store.conf").read_text()))

    def await_resize(self, seconds):
        until = time.monotonic() + seconds
        while self.mount.daemon and "places" in self.conf() and time.monotonic() < until:
            time.sleep(0.05)

    # ---- activities ----

    def reads(self):
        self.start()
        self.start_fault()
        self.check_files()

    def writes(self):
        self.start()
        self.start_fault()
        self.fill("new")
        self.append("old5")
        self.fill("old")

    def mounting(self):
        self.start_fault()
        self.start(self.options)
        self.check_files()

    def unmounting(self):
        self.start()
        self.fill("new")
        self.start_fault()
        self.stop()

    def recovery(self):
        self.start()
        self.fill("synced")
        self.append("old5")
        self.fill("unsynced", syncs=False)
        self.mount.crash()
        self.mounting()

    def checkpoint(self):
        self.start()
        self.start_fault()
        all(self.write(f"many{number}", 3500, syncs=number % 50 == 0) for number in range(400))
        self.stop()

    def scrub(self):
        self.start()
        self.fill("new")
        self.start_fault()
        self.command("scrub", self.mount.path)

    def gc(self):
        self.start()
        for name in [name for name in self.files if name.endswith("4")]:
            (self.mount.path / name).unlink()
            del self.files[name]
        self.start_fault()
        self.command("gc", "--history", self.mount.path)
        self.command("gc", self.mount.path)
        self.fill("later")

    def salvage(self):
        """Corrupts a page of an index in each node, which a salvage repairs without loss."""
        for path in self.store.glob("node-*/replica.db"):
            with contextlib.closing(sqlite3.connect(f"file:{path}?immutable=1", uri=True)) as database:
                (page,) = database.execute("SELECT rootpage FROM sqlite_schema WHERE name = 'record_seq'").fetchone()
            with open(path, "r+b") as file:
                os.pwrite(file.fileno(), b"damage", (page - 1) * 4096 + 2000)
        self.mounting()
        self.command("scrub", self.mount.path)

    def interrupted_salvage(self):
        """Leaves the files as a salvage does if it is killed after deleting the old database."""
        for node in self.store.glob("node-*"):
            (node / "replica.new").mkdir()
            for name in "replica.db", "replica.db-meta", "replica.db-pages":
                (node / name).rename(node / "replica.new" / name)
        self.mounting()

    def lost_conf(self):
        (self.store / "store.conf").unlink()
        self.mounting()

    def catch_up(self, action="up"):
        self.start()
        self.node(1, "down")
        self.fill("new")
        self.fill("old")
        self.start_fault()
        self.node(1, action)
        self.check_files()

    def replacement(self):
        self.catch_up("replace")

    def resize(self, nodes, replicas):
        self.layout, self.options = (nodes, replicas), f",nodes={nodes},replicas={replicas}"
        self.mounting()
        self.await_resize(4)

    def growth(self):
        self.resize(self.layout[0] + 2, self.layout[1])

    def shrink(self):
        self.resize(self.layout[0] - 2, 1)

    def move(self):
        self.options = "".join(f",node{i}={self.bench.disk}/moved{i}" for i in range(1, self.layout[0] + 1))
        self.mounting()

    def snapshots(self):
        self.start()
        self.start_fault()
        for name in "first", "second":
            old = {file: data for file, data in self.files.items() if file.startswith("old")}
            if self.command("snapshot", "create", name, self.mount.path):
                self.files.update({f".quorumfs/snapshots/{name}/{file}": data for file, data in old.items()})
            self.fill("old")

    # ---- the oracle ----

    def finish(self):
        self.stop_fault()
        counts["with failed calls"] += bool(self.bench.plan.failed)
        self.stop()
        require(self.start(self.options, "120s"), "the store cannot be mounted again")
        self.await_resize(60)
        run(QUORUMFS, "status", "--wait=10s", self.mount.path)
        run(QUORUMFS, "scrub", self.mount.path, timeout=120)  # It may find what an interrupted repair has left.
        self.check_files(may_fail=False)
        self.mount.check_health()
        conf = self.conf()
        expect("the layout", (int(conf["nodes"]), int(conf["replicas"])), self.layout)
        expect("a setting", conf.get("history"), "30d")
        self.mount.unmount()
