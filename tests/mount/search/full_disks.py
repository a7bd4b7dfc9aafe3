"""Searches for broken promises of a store whose disks fill up.

Each history has a store on small filesystems: one for all nodes, or one for each. It makes changes, snapshots, crashes
and remounts, while another program fills and frees the disks. A change must succeed or fail with ENOSPC, the store must
mount, and it must recover once space is free. full_disks_oracle.py judges the files.
"""

import contextlib
import errno
import fcntl
import os
import random
import shutil
import struct
import subprocess
import time

import harness
from full_disks_oracle import Model
from harness import KIB, MIB, QUORUMFS, counts, must
from verdict import Fault, require

SIZES = 1, 8, 8, 600, 3000, 5000, 20 * KIB, 64 * KIB + 1, 100 * KIB, 128 * KIB + 1, 300 * KIB, 900 * KIB
EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2


class Disk:
    """A small filesystem, on which the file `other` stands for another program's data."""

    def __init__(self, path, kind, mebibytes):
        self.path, self.kind, self.image = path, kind, path.with_suffix(".image")
        path.mkdir()
        if kind == "tmpfs":
            must("mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "none", path)
        else:
            must("truncate", "-s", f"{mebibytes}M", self.image)
            must("mkfs.ext4", "-q", "-b", 4096, "-m", 0, self.image)  # Root gets no reserve that a user would lack.
            must("mount", "-o", "loop", self.image, path)
        self.free()

    def fill(self, leave=0):
        """Takes all free space but `leave` bytes."""
        with open(self.path / "other", "ab") as file:
            for step in 16 * MIB, MIB, 64 * KIB, 4 * KIB:
                with unless_full():
                    while not leave or (usage := os.statvfs(self.path)).f_bavail * usage.f_frsize >= leave + step:
                        os.posix_fallocate(file.fileno(), file.seek(0, os.SEEK_END), step)

    def is_full(self):
        return shutil.disk_usage(self.path).free < MIB

    def free(self):
        (self.path / "other").write_bytes(b"")
        harness.fsync(self.path / "other")

    def cut_power(self):
        if self.kind == "ext4":
            with open(self.path / "other") as file:
                fcntl.ioctl(file, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
            must("umount", self.path)
            must("mount", "-o", "loop", self.image, self.path)


@contextlib.contextmanager
def unless_full():
    """Ends the block at ENOSPC."""
    try:
        yield
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise


def put(path, data):
    """Returns whether there was space."""
    ended = subprocess.run([QUORUMFS, "put", path, "-"], input=data, capture_output=True)
    if ended.returncode == harness.UNKNOWN_OUTCOME:
        raise TimeoutError
    require(ended.returncode == 0 or b"No space left" in ended.stderr, "`put` fails", ended)
    return ended.returncode == 0


class Trial(harness.Trial):
    def __init__(self, _):
        super().__init__()
        self.home = self.enter_context(harness.new_directory())
        self.top, self.data = self.home / "mount", random.Random(0)
        self.store, self.model, self.disks = None, None, []
        self.full = []  # On these disks, the other program takes each block that becomes free.

    def set_up(self, kind, disks, mebibytes):
        for number in range(disks):
            self.disks.append(Disk(self.home / f"disk{number}", kind, mebibytes))
            self.callback(must, "umount", "-l", self.disks[-1].path)
        options = [f"store={self.disks[0].path}/store", "timeout=30s"]
        options += [f"node{number}={disk.path}/node" for number, disk in enumerate(self.disks, 1) if disks > 1]
        self.store = self.enter_context(harness.Mount(self.top, ",".join(options)))
        self.model = Model(has_small_disks=mebibytes < 160)
        self.store.start()
        for disk in self.disks:  # disk_space.c: only then does a new store own the space for its next start.
            must("sync", "-f", disk.path)
        self.write("small", 0, 8)
        self.write("large", 0, 300 * KIB)

    def take_freed_space(self):
        for disk in self.full:
            disk.fill()

    def perform(self, name, *arguments):
        self.take_freed_space()
        if name not in ("write", "write_many", "truncate", "rename", "snapshot"):
            super().perform(name, *arguments)
            return
        counts["refused changes"] += 1
        with unless_full():
            super().perform(name, *arguments)
            counts["refused changes"] -= 1
        self.note_full_disks()

    def attempt(self, call, *arguments):
        """Makes a change. After a timeout that the guide allows, it follows the advice to free space and repeat it."""
        try:
            return call(*arguments)
        except TimeoutError:
            self.note_full_disks()
            self.model.check_timeout(creates_snapshot=call is os.mkdir and bool(self.full))
        counts["changes that needed space, as stated"] += 1
        self.free()
        must(QUORUMFS, "status", "--wait=120s", self.top)
        with contextlib.suppress(FileExistsError, FileNotFoundError):  # The first attempt may have taken effect.
            return call(*arguments)

    # ---- Changes ----

    def write(self, name, offset, size, times=1, fills_at=None):
        """Writes at the end if `offset` is None. All disks fill up before the write with the number `fills_at`."""
        with open(self.attempt(os.open, self.top / name, os.O_WRONLY | os.O_CREAT), "wb", buffering=0) as file:
            content = self.model.files.setdefault(name, bytearray())
            for number in range(times):
                if number == fills_at:
                    self.fill(range(len(self.disks)), 0)
                data, start = self.data.randbytes(size), len(content) if offset is None else offset
                self.model.write(name, start, data[: self.attempt(os.pwrite, file.fileno(), data, start)])

    def write_many(self, prefix, size):
        for number in range(40):
            self.write(f"{prefix}{number}", None, size)

    def put(self, name, size):
        data = self.data.randbytes(size)
        if self.attempt(put, self.top / name, data):
            self.model.files[name] = bytearray(data)

    def truncate(self, name, size):
        if name in self.model.files:
            self.attempt(os.truncate, self.top / name, size)
            self.model.files[name] = self.model.files[name][:size].ljust(size, b"\0")

    def rename(self, old, new):
        if old in self.model.files:
            self.attempt(os.rename, self.top / old, self.top / new)
            self.model.files[new] = self.model.files.pop(old)

    def remove(self, prefix):
        for name in [name for name in self.model.files if name.startswith(prefix)]:
            self.take_freed_space()
            with unless_full():
                self.attempt(os.unlink, self.top / name)
                del self.model.files[name]
            if name in self.model.files:
                self.model.check_refused_removal(name)
                counts["removals that a stated limit refused"] += 1
                return
            counts["removals on full disks"] += bool(self.full)

    def snapshot(self, name):
        """Creates the snapshot, or removes it if it exists."""
        if name in self.model.snapshots:
            self.attempt(os.rmdir, self.top / ".quorumfs/snapshots" / name)
            self.model.remove_snapshot(name)
        else:
            self.attempt(os.mkdir, self.top / ".quorumfs/snapshots" / name)
            self.model.take_snapshot(name)

    def sync(self):
        self.attempt(harness.fsync, self.top)

    def rest(self):
        time.sleep(1.7)  # The store does some work only after such a pause.

    # ---- Faults ----

    def fill(self, numbers, leave):
        self.full = [self.disks[number] for number in numbers if leave == 0]
        for number in numbers:
            self.disks[number].fill(leave)
        self.note_full_disks()

    def note_full_disks(self):
        self.model.filled_during_writes.update(number for number, disk in enumerate(self.disks) if disk.is_full())

    def free(self):
        self.full = []
        for disk in self.disks:
            disk.free()

    def restart(self, ending, fills):
        if ending == "power failure":
            self.sync()
        if ending == "unmount":
            self.store.unmount()
        else:
            self.store.crash()
            self.model.crashes += 1
        if ending == "power failure":
            for disk in self.disks:
                disk.cut_power()
        if fills:
            self.full = self.disks
        self.take_freed_space()
        counts["mounts on full disks"] += bool(self.full)
        earlier_log = self.store.log.read_text()
        try:
            self.mount()
        except (Fault, OSError) as error:
            is_unavailable = isinstance(error, OSError) or not self.top.is_mount()
            is_full = any(disk.is_full() for disk in self.disks)
            log = self.store.log.read_text().removeprefix(earlier_log)
            if not (is_unavailable and self.model.may_need_space_after(ending, is_full, log)):
                raise
            counts["restarts that needed space, as stated"] += 1
            self.store.kill()
            self.free()
            self.mount()

    def mount(self):
        self.store.start()
        self.model.check(self.top)
        if not self.full and not any(disk.is_full() for disk in self.disks):
            self.model.filled_during_writes.clear()  # The restart has had its free space.

    def finish(self):
        self.model.check(self.top)
        self.remove("a")
        self.free()
        for name in list(self.model.snapshots):
            self.snapshot(name)
        for name in [name for name, content in self.model.files.items() if len(content) > MIB]:
            self.remove(name)
        if self.model.crashes and harness.run(QUORUMFS, "status", "--wait=10s", self.top).returncode != 0:
            harness.run(QUORUMFS, "gc", self.top)  # S123: the space that a crash has left unused may need this.
        self.store.check_health()
        self.write("last", None, 200 * KIB)
        self.model.check(self.top)

    def choose(self, chance):
        pick = chance.choice
        disks = pick([1, 1, 5])
        yield "set_up", pick(["ext4", "ext4", "tmpfs"]), disks, pick([64, 160, 200] if disks == 1 else [48, 100])
        for _ in range(chance.randint(4, 16)):
            name, old, size = pick("abcd"), pick([*"abcd", "small", "large"]), pick(SIZES)
            some_disks = sorted(chance.sample(range(disks), pick([disks, chance.randint(1, disks)])))
            steps = [
                (9, "write", name, pick([None] * 5 + [0, 1, 5000, 64 * KIB, 200 * KIB]), size),
                (2, "write", name, None, pick([1000, 4 * KIB, 70 * KIB, 512 * KIB]), pick([5, 20, 60])),
                (3, "write", name, None, pick([3000, 64 * KIB, 512 * KIB]), 40, chance.randrange(30)),
                (2, "write_many", name * pick([1, 100]), pick(SIZES[:9])),
                (2, "put", name, size),
                (1, "truncate", old, pick([0, 1, 70 * KIB])),
                (1, "rename", old, name),
                (4, "remove", old),
                (1, "snapshot", pick("st")),
                (2, "sync"),
                (1, "rest"),
                (5, "fill", some_disks, pick([0, 0, 0, 0, 200 * KIB, 2 * MIB, 6 * MIB, 14 * MIB, 66 * MIB])),
                (2, "free"),
                (8, "restart", pick(["unmount", "kill", "kill", "power failure"]), chance.random() < 0.4),
            ]
            yield harness.weighted(chance, steps)


if __name__ == "__main__":
    harness.search(Trial, "a store on full disks keeps its files, mounts and recovers", 20)
