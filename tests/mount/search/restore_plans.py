"""Compares the two ways in which `restore` plans, on random histories with hard links and open files.

`restore` walks a small tree, and asks the daemon for the changed names of a large one. All changes happen in the small
directory `large/small`, whose siblings never change, so the plans for both directories must be equal.
"""

import contextlib
import json
import mmap
import os
import re
import shutil
import stat

from harness import ETCD_OPTIONS, QUORUMFS, Trial, counts, must, new_store, run, search, weighted
from verdict import expect, require

SIBLINGS = 300
DIRECTORIES = "", "d/", "e/", "d/f/", "e/f/"
NAMES = "a", "b", "c", "d", "e", "f"
SIZES = 0, 1, 1, 100, 70000
OPEN_FLAGS = os.O_WRONLY | os.O_TRUNC, os.O_WRONLY | os.O_APPEND, os.O_RDWR, os.O_RDWR | os.O_TRUNC


@contextlib.contextmanager
def large_tree():
    with new_store("compact=0" if ETCD_OPTIONS else "snapshot_interval=1h", "tombstone_grace=0") as (mount,):
        (mount.path / "large").mkdir()
        for number in range(SIBLINGS):
            (mount.path / "large" / str(number)).mkdir()
        yield mount.path


def describe(top):
    """Returns each name's type, mode, content, attributes and first hard link."""
    names, first = {}, {}
    for path in sorted(top.rglob("*")):
        st, name = path.lstat(), str(path.relative_to(top))
        is_file = stat.S_ISREG(st.st_mode)
        content = path.read_bytes() if is_file else os.readlink(path) if path.is_symlink() else None
        attributes = {key: os.getxattr(path, key) for key in os.listxattr(path)} if is_file else None
        names[name] = st.st_mode, hash(content), attributes, first.setdefault(st.st_ino, name)
    return names


class Plans(Trial):
    shrinks = True
    fixture = large_tree

    def __init__(self, root):
        super().__init__()
        self.root, self.large, self.small = root, root / "large", root / "large/small"
        self.descriptors, self.saved, self.may_walk = [], None, False
        self.at = "saved"

    def choose(self, chance):
        def name():
            return chance.choice(DIRECTORIES) + chance.choice(NAMES)

        def existing(is_wanted=os.path.lexists):
            paths = sorted(filter(is_wanted, self.small.rglob("*")))
            return str(chance.choice(paths).relative_to(self.small)) if paths else name()

        def file():
            return existing(os.path.isfile)

        has_links, has_open_files = chance.random() < 0.6, chance.random() < 0.4

        def change():
            return weighted(chance, [
                (4, "write", name(), chance.choice(SIZES), chance.randrange(256)),
                (2, "write", file(), chance.choice(SIZES), chance.randrange(256)),
                (2, "mkdir", chance.choice(DIRECTORIES[1:])),
                (2, "remove", existing()),
                (3, "rename", existing(), name()),
                (2, "displace", existing(os.path.isdir), chance.choice("gh")),
                (1, "chmod", existing(), chance.choice((0o700, 0o750, 0o755))),
                (1, "set_attribute", existing(), chance.randrange(3)),
                (1, "touch", existing(), chance.randrange(3)),
                (1, "symlink", name()),
                (0.5, "expire", file()),
                (0.3, "collect"),
                (3 * has_links, "link", file(), name()),
                (1 * has_links, "link", file(), "../../outside"),
                (1 * has_links, "write", "../../outside", 1, chance.randrange(256)),
                (4 * has_open_files, "open", chance.choice((name(), file(), file())), chance.choice(OPEN_FLAGS)),
                (4 * has_open_files, "write_open", chance.randrange(4)),
                (1 * has_open_files, "map_open", chance.randrange(4)),
            ])  # fmt: skip

        yield ("begin",)
        yield from (("mkdir", directory) for directory in DIRECTORIES[1:])
        yield from (change() for _ in range(12))
        yield from (("link", file(), chance.choice(DIRECTORIES) + link) for link in "lmn" if has_links)
        yield ("snapshot",)
        yield from (change() for _ in range(chance.randint(1, 6)))
        if has_open_files:  # The store learns of a truncation only after `overwrite_wait`.
            yield "open", file(), os.O_WRONLY | os.O_TRUNC

    def perform(self, name, *arguments):
        if name in ("begin", "snapshot", "collect"):
            return super().perform(name, *arguments)
        with contextlib.suppress(OSError):  # The step does not apply to this tree.
            super().perform(name, *arguments)

    def begin(self):
        self.small.mkdir()
        self.callback(self.clean_up)

    def clean_up(self):
        self.close_files()
        shutil.rmtree(self.small)
        (self.root / "outside").unlink(missing_ok=True)
        for snapshot in () if ETCD_OPTIONS else (self.root / ".quorumfs/snapshots").iterdir():
            snapshot.rmdir()

    def close_files(self):
        while self.descriptors:
            os.close(self.descriptors.pop())

    def snapshot(self):
        if ETCD_OPTIONS:
            self.at = os.readlink(self.root / ".quorumfs/at/-0s")
        else:
            must(QUORUMFS, "snapshot", "create", self.at, self.root)
        self.saved = describe(
            self.root / ".quorumfs" / ("at" if ETCD_OPTIONS else "snapshots") / self.at / "large/small"
        )

    def collect(self):
        if not ETCD_OPTIONS:  # There, it would discard the old data of large files.
            must(QUORUMFS, "gc", self.root)

    def write(self, name, size, byte):
        (self.small / name).write_bytes(bytes([byte]) * size)

    def mkdir(self, name):
        (self.small / name).mkdir()

    def remove(self, name):
        path = self.small / name
        (shutil.rmtree if path.is_dir() else os.unlink)(path)

    def rename(self, name, other):
        os.rename(self.small / name, self.small / other)

    def displace(self, name, other):
        self.rename(name, other)
        self.symlink(name)

    def chmod(self, name, mode):
        os.chmod(self.small / name, mode)

    def set_attribute(self, name, number):
        os.setxattr(self.small / name, "user.number", b"%d" % number)

    def touch(self, name, seconds):
        os.utime(self.small / name, (seconds, seconds))

    def symlink(self, name):
        os.symlink("/nowhere/at/all", self.small / name)

    def expire(self, name):
        os.setxattr(self.small / name, "user.quorumfs.ttl", b"1d")

    def link(self, name, other):
        os.link(self.small / name, self.small / other)
        self.may_walk = True

    def open(self, name, flags):
        self.descriptors.append(os.open(self.small / name, flags | os.O_CREAT))
        self.may_walk = True

    def write_open(self, index):
        for descriptor in self.descriptors[index : index + 1]:
            os.write(descriptor, b"through a descriptor")

    def map_open(self, index):
        for descriptor in self.descriptors[index : index + 1]:
            with mmap.mmap(descriptor, 1) if os.fstat(descriptor).st_size else contextlib.nullcontext([0]) as page:
                page[0] ^= 1

    def listings(self):
        metrics = (self.root / ".quorumfs/metrics").read_text()
        return sum(map(int, re.findall(r'fuse_requests_total\{operation="readdir\w*"\} (\d+)', metrics)))

    def plan(self, top):
        """Returns the status and the output of a dry run, and the number of its READDIR requests."""
        before = self.listings()
        ended = run(QUORUMFS, "restore", "--dry-run", "--json", "--at", self.at, top)
        result = json.loads(ended.stdout or ended.stderr)
        return (ended.returncode, result.get("code") or result), self.listings() - before

    def finish(self):
        if self.saved is None:
            return
        (of_large, large_cost), (of_small, small_cost) = self.plan(self.large), self.plan(self.small)
        expect("the plan from the changed names", of_large, of_small)
        has_walked = large_cost - small_cost >= SIBLINGS
        counts.update({"plans from the changed names": int(not has_walked)})
        require(self.may_walk or not has_walked, "restore looks at unchanged directories", f"{large_cost} listings")
        self.close_files()
        (status, plan), _ = self.plan(self.small)
        if status == 0 and not plan["expiring"]:
            must(QUORUMFS, "restore", "--at", self.at, self.large)
            expect("the restored tree", describe(self.small), self.saved)
            counts.update(restores=1)


if __name__ == "__main__":
    search(Plans, "restore plans the same from the changed names as from a walk", histories=6 if ETCD_OPTIONS else 40)
