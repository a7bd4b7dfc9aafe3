"""Searches for losses in what can happen to a store between two mounts.

Each mount makes a few changes, and ends with an unmount or a kill. Then the power may fail, the store may be copied,
and further daemons may be killed at a random system call of their start or unmount. restarts_oracle.py is the judge.
"""

import os
import random
import re
import shutil
import time

import harness
from harness import KIB, QUORUMFS, must
from restarts_oracle import Model
from verdict import expect, require

DIRECTORIES = "d", "e"
PATHS = "a", "b", "d/a", "d/b", "d/c", "e/a", "e/b"
SIZES = 1, 8, 600, 3000, 5000, 20 * KIB, 64 * KIB + 1, 128 * KIB + 1, 128 * KIB + 3000, 300 * KIB
COPIES = {
    "cp": 'cp -aT "$1" "$2"',
    "sparse cp": 'cp -rT --sparse=always "$1" "$2"',
    "rsync": 'rsync -aHAXS "$1/" "$2/"',
    "tar": 'tar -C "$1" -cf - . | tar -C "$2" -xf -',
}
ALARMS = re.compile(".*(?:internal error|corrupt|salvag|older than|malformed|another database|rebuil|damaged).*")
CLOCK_REALTIME_COARSE = 5
CALLS_PER_MOUNT = 600  # A mount and its unmount make about this many writes and syncs.


def this_second():
    return int(time.clock_gettime(CLOCK_REALTIME_COARSE))  # No clock that dates a file is behind this one.


class Trial(harness.Trial):
    def __init__(self, _):
        super().__init__()
        self.home = self.enter_context(harness.new_directory())
        self.store = self.enter_context(harness.VolatileMount(self.home))
        self.top, self.model, self.data = self.store.path, Model(), random.Random(0)

    # ---- Steps on the mounted store ----

    def set_up(self):
        self.store.start()
        for directory in DIRECTORIES:
            (self.top / directory).mkdir()
        self.sync()

    def write(self, path, offset, size):
        """Writes at the end of the file if `offset` is None."""
        began, data = this_second(), self.data.randbytes(size)
        with open(os.open(self.top / path, os.O_WRONLY | os.O_CREAT), "wb", buffering=0) as file:
            if path not in self.model.files:
                self.model.change({path: b""})  # S52
                self.model.name_changed(path, began)
            offset = len(self.model.files[path]) if offset is None else offset
            expect("the length of a write", os.pwrite(file.fileno(), data, offset), size)
        self.model.write(path, offset, data)

    def put(self, path):
        began, text = this_second(), self.data.randbytes(4).hex()
        must(QUORUMFS, "put", self.top / path, text)
        if path not in self.model.files:
            self.model.name_changed(path, began)
        self.model.put(path, text.encode())

    def truncate(self, path, size):
        if path in self.model.files:
            os.truncate(self.top / path, size)
            self.model.change({path: self.model.files[path][:size].ljust(size, b"\0")})

    def rename(self, old, new):
        if old in self.model.files:
            self.model.name_changed(old, this_second())
            self.model.name_changed(new, this_second())
            os.rename(self.top / old, self.top / new)
            self.model.rename(old, new)

    def unlink(self, path):
        if path in self.model.files:
            self.model.name_changed(path, this_second())
            os.unlink(self.top / path)
            self.model.change({path: None})

    def sync(self):
        harness.fsync(self.top)
        self.model.synced()

    def quiet_second(self):
        time.sleep(1.1)  # Only then does a directory's old time differ from its new one.

    def unmount(self):
        self.store.unmount()
        self.model.synced()

    def kill(self):
        self.store.crash()
        harness.counts["kills"] += 1

    # ---- Steps between mounts ----

    def power_failure(self, kind, seed):
        self.store.lose_unsynced(kind, seed)
        self.model.lost_power()
        harness.counts["power failures"] += 1

    def copy(self, tool):
        """Replaces the store by a copy. As undo.md demands, the copy goes into an empty directory."""
        store = self.store.live / "store"
        original = store.rename(self.home / "original")
        store.mkdir(0o700)
        must("sh", "-c", COPIES[tool], "sh", original, store)
        shutil.rmtree(original)
        harness.counts["copies"] += 1

    def interrupted_mount(self, calls):
        """Mounts and unmounts the store, but the daemon is killed after that many writes and syncs."""
        if has_mounted := self.store.try_start(QFS_CUT=str(calls)):
            self.store.daemon.terminate()
        status = self.store.daemon.wait()
        self.store.kill()
        require(status in (0, -9), "the daemon fails", f"status {status}")
        harness.counts["kills after the start" if has_mounted else "kills during the start"] += status != 0

    def mount(self):
        self.store.start()
        files = (path for path in self.top.rglob("*") if not path.is_dir())
        self.model.check_files({str(path.relative_to(self.top)): path.read_bytes() for path in files})
        for directory in "", *DIRECTORIES:
            self.model.check_times(directory, (self.top / directory).stat())
        self.sync()

    def finish(self):
        self.store.check_health()
        expect("the alarms in the log", ALARMS.findall(self.store.log.read_text()), [])

    def choose(self, chance):
        """The steps do not depend on the files, because what survives a power failure varies between runs."""
        yield ("set_up",)
        for _ in range(4):
            for _ in range(chance.choice([0, 2, 5, 12, 30])):
                yield random_change(chance)
            if chance.random() < 0.4:
                yield from [("quiet_second",), random_change(chance), random_change(chance)]
            yield (chance.choice(["unmount", "kill", "kill"]),)
            yield from random_downtime(chance)
            while chance.random() < 0.35:
                yield "interrupted_mount", chance.randint(1, CALLS_PER_MOUNT)
                yield from random_downtime(chance)
            yield ("mount",)


def random_change(chance):
    (path, other), size = chance.sample(PATHS, 2), chance.choice(SIZES)
    changes = [
        (3, "write", path, chance.choice([0, 0, *SIZES]), size),
        (3, "write", path, None, size),
        (1, "put", path),
        (1, "truncate", path, size),
        (2, "rename", path, other),
        (2, "unlink", path),
        (1, "sync"),
    ]
    return harness.weighted(chance, changes)


def random_downtime(chance):
    if chance.random() < 0.4:
        yield "power_failure", chance.choice(["drop", "torn", "torn"]), chance.randrange(1000)
    if chance.random() < 0.3:
        yield "copy", chance.choice(list(COPIES))


if __name__ == "__main__":
    harness.search(Trial, "files and the times of directories survive kills, power failures and copies", 1)
