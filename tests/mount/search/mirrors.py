"""Searches for a `copy` or `restore` that takes one file for another, in trees whose files share all their times.

A history changes a source, copies it into a mirror now and then, and ends with a rollback of both stores. Each
result is judged by the names, the contents and the hard links that the trees showed.
"""

import contextlib
import os
import shutil
import stat

from harness import ETCD_OPTIONS, QUORUMFS, Trial, counts, make_twins, must, new_store, run, search, weighted
from undo_operations import exchange
from verdict import expect, require

DIRECTORIES = "d", "e", "d/f", "e/f"
FILES = [f"{directory}/{name}" for directory in (".", *DIRECTORIES) for name in "ab"]


def describe(top):
    """Returns each name's mode, content and first hard link."""
    names, first = {}, {}
    for path in sorted(top.rglob("*")):
        st, name = path.lstat(), str(path.relative_to(top))
        content = path.read_text() if stat.S_ISREG(st.st_mode) else None
        names[name] = oct(st.st_mode), content, first.setdefault(st.st_ino, name)
    return names


def expect_tree(what, top, expected):
    found = describe(top)
    wrong = {name for name in found.keys() | expected.keys() if found.get(name) != expected.get(name)}
    expect(what, *({name: tree.get(name) for name in sorted(wrong)} for tree in (found, expected)))


class Mirrors(Trial):
    shrinks = True

    def __init__(self, _fixture):
        super().__init__()
        self.marks, self.serial = {}, 0

    def choose(self, chance):
        def change():
            files = chance.sample(FILES, 2)
            directories = chance.choice((DIRECTORIES[:2], DIRECTORIES[2:], chance.sample(DIRECTORIES, 2)))
            return weighted(chance, [
                (5, "link", *files),
                (2, "link", files[0], os.path.join(os.path.dirname(files[0]), "b")),
                (2, "rename", *files),
                (1, "swap", *files),
                (4, "swap", *directories),
                (1, "rotate", *directories),
                (1, "remove", files[0]),
                (0.1, "remove", directories[0]),
                (1, "write", files[0]),
                (1, "put", *files),
                (3, "copy"),
            ])  # fmt: skip

        yield ("begin",)
        yield from (change() for _ in range(chance.randint(0, 6)))
        yield from (("copy",), ("mark",))
        yield from (change() for _ in range(chance.randint(1, 30)))
        yield ("copy",)

    def perform(self, name, *arguments):
        if not arguments:
            return super().perform(name)
        with contextlib.suppress(OSError):  # The step does not apply to this tree.
            super().perform(name, *(self.source / "top" / path for path in arguments))

    def begin(self):
        options = ("compact=0",) if ETCD_OPTIONS else ("nodes=1", "snapshot_interval=1h")
        self.source, self.mirror = (self.enter_context(new_store(*options))[0].path for _ in range(2))
        make_twins(self.source, [os.path.normpath(f"top/{path}") for path in FILES])

    def fresh(self):
        self.serial += 1
        return f"<{self.serial:08}>"

    def link(self, path, other):
        os.link(path, self.source / "new")
        try:
            os.rename(self.source / "new", other)
        finally:
            (self.source / "new").unlink(missing_ok=True)

    def rename(self, path, other):
        os.rename(path, other)

    def swap(self, path, other):
        exchange(str(path), str(other))

    def rotate(self, path, other):
        """Swaps two directories through a third name."""
        if other.is_dir() and not (other.is_relative_to(path) or path.is_relative_to(other)):
            for old, new in (path, self.source / "new"), (other, path), (self.source / "new", other):
                os.rename(old, new)

    def remove(self, path):
        (shutil.rmtree if path.is_dir() else os.unlink)(path)

    def write(self, path):
        path.write_text(self.fresh())

    def put(self, *paths):
        words = [word for path in paths for word in ("put", path.relative_to(self.source), self.fresh())]
        ended = run(QUORUMFS, "txn", self.source, *words)
        require(ended.returncode == 0 or "hard links" in ended.stderr, "`txn` fails", ended.stderr)

    def copy(self):
        must(QUORUMFS, "copy", self.source, self.mirror)
        expect_tree("the mirror", self.mirror / "top", describe(self.source / "top"))
        counts.update(copies=1)

    def mark(self):
        for root in self.source, self.mirror:
            if not ETCD_OPTIONS:
                must(QUORUMFS, "snapshot", "create", "mark", root)
            if (root / "top").exists():
                at = os.readlink(root / ".quorumfs/at/-0s") if ETCD_OPTIONS else "mark"
                self.marks[root] = at, describe(root / "top")

    def finish(self):
        for root, (at, tree) in self.marks.items():
            must(QUORUMFS, "restore", "--at", at, root / "top")
            expect_tree("the restored " + ("source" if root == self.source else "mirror"), root / "top", tree)


if __name__ == "__main__":
    search(Mirrors, "`copy` and `restore` tell apart files with equal times", 6 if ETCD_OPTIONS else 20)
