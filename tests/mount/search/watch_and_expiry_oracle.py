"""The oracles of watch_and_expiry.py: a mirror that is kept only by events, and a model of names and deadlines.

A tree is a dictionary by relative path. The rules are those of scripting.md, under "Watch for changes" and "Keys that
expire".
"""

import collections
import dataclasses
import os
import stat

from verdict import expect, outcome, require

WATCHED = "w"
MARK = ".mark"  # The prefix of the names that only serve to wait for a watch.
TTL, EXPIRES, NOTE = "user.quorumfs.ttl", "user.quorumfs.expires", "user.note"

Seen = collections.namedtuple("Seen", "kind text attributes expires")
Deadline = collections.namedtuple("Deadline", "earliest latest")


def is_within(path, top):
    return f"{path}/".startswith(f"{top}/")


def take(tree, top):
    """Removes `top` and everything below it, and returns those entries by the rest of their paths."""
    return {path[len(top) :]: tree.pop(path) for path in list(tree) if is_within(path, top)}


def give(tree, top, part):
    take(tree, top)
    tree.update({top + rest: entry for rest, entry in part.items()})


def look(path):
    """Returns a Seen, or None. It lacks the times of a directory, whose updates a watch does not report."""
    try:
        status = path.lstat()
    except (FileNotFoundError, NotADirectoryError):
        return None
    attributes = status.st_mode, status.st_gid
    if not stat.S_ISREG(status.st_mode):
        return Seen("directory" if stat.S_ISDIR(status.st_mode) else "link", "", attributes, None)
    attributes += status.st_mtime_ns, outcome(os.getxattr, path, NOTE)
    expires = outcome(os.getxattr, path, EXPIRES)
    require(isinstance(expires, bytes) or expires == "ENODATA", "a deadline cannot be read", f"{path}: {expires}")
    return Seen("file", path.read_text(), attributes, None if expires == "ENODATA" else float(expires))


def scan(root, top):
    seen = look(root / top)
    tree = {top: seen} if seen else {}
    for name in os.listdir(root / top) if seen and seen.kind == "directory" else []:
        if not name.startswith(MARK):
            tree |= scan(root, f"{top}/{name}")
    return tree


class Mirror:
    """A copy of the watched directory. After the first scan, it reads only the paths that an event has named."""

    CHANGED, MOVED_IN = "to be read again", "to be read with everything below it"

    def __init__(self, root):
        self.root, self.tree, self.events = root, scan(root, WATCHED), []

    def apply(self, change, path, new_path):
        if change == "delete":
            take(self.tree, path)
        elif change == "rename" and self.events[-1:] == [(change, new_path, path)]:
            # "An exchange of two names appears as two renames", so only a read tells it from a rename there and back.
            for name in path, new_path:
                if is_within(name, WATCHED):
                    give(self.tree, name, {"": self.MOVED_IN})
        elif change == "rename":
            part = take(self.tree, path)
            if is_within(new_path, WATCHED):
                give(self.tree, new_path, part or {"": self.MOVED_IN})
        elif is_within(name := new_path or path, WATCHED) and self.tree.get(name) != self.MOVED_IN:
            self.tree[name] = self.CHANGED
        self.events.append((change, path, new_path))

    def check(self):
        for path in sorted(self.tree):
            if self.tree.get(path) == self.MOVED_IN:
                take(self.tree, path)
                self.tree |= scan(self.root, path)
            elif self.tree.get(path) == self.CHANGED:
                self.tree[path] = look(self.root / path)
        real = scan(self.root, WATCHED)
        for path in sorted({*real, *self.tree}):
            details = f"{path} is {real.get(path)}, but mirrored as {self.tree.get(path)} after {self.events}"
            require(path in real and real[path] == self.tree.get(path), "the mirror is wrong", details)


@dataclasses.dataclass(eq=False)
class File:
    kind: str = "file"
    text: str = ""
    deadline: Deadline | None = None
    was_linked: bool | None = False  # None if that is unknown.


def fits(deadline, seen):
    if deadline is None or seen.expires is None:
        return deadline is None and seen.expires is None
    return deadline.earliest <= seen.expires <= deadline.latest


class Model:
    def __init__(self):
        self.tree, self.expired, self.has_linked = {}, [], False
        self.past = collections.defaultdict(set)  # The deadlines that each text has had.

    def kind(self, path):
        return self.tree[path].kind if path in self.tree else None

    def has_room(self, path, *replaceable):
        return self.kind(os.path.dirname(path)) == "directory" and self.kind(path) in (None, *replaceable)

    def is_empty(self, path):
        return not any(other.startswith(path + "/") for other in self.tree)

    def remember(self):
        for file in self.tree.values():
            self.past[file.text].add(file.deadline)

    def expire(self, deadline):
        for path in [path for path, file in self.tree.items() if file.deadline == deadline]:
            del self.tree[path]
            self.expired.append(path)

    def check(self, found):
        expect("the keys that are gone too early", sorted(self.tree.keys() - found.keys()), [])
        expect("the keys that must be gone", sorted(found.keys() - self.tree.keys()), [])
        for path, file in self.tree.items():
            seen = found[path]
            require((seen.kind, seen.text) == (file.kind, file.text), "a file is wrong", f"{path}: {seen}, not {file}")
            require(fits(file.deadline, seen), "a deadline is wrong", f"{path}: {seen}, not {file}")

    def adopt_undo(self, named, found, inodes):
        """Judges the deadlines after an undo of `named`. The names and texts are left to undo_search.py."""
        before, self.tree, files = self.tree, {}, {}
        live = {file.deadline for file in before.values()}
        for path, seen in found.items():
            file = File(seen.kind, seen.text, was_linked=None if self.has_linked else False)
            file = self.tree[path] = files.setdefault(inodes[path], file)
            fitting = [deadline for deadline in self.past[seen.text] if fits(deadline, seen)]
            require(fitting, "undo gives a deadline that the version never had", f"{path}: {seen}")
            old = before.get(path)
            file.deadline = old.deadline if old and old.deadline in fitting else fitting[0]
            require(path == named or file.deadline in live, "undo returns an expiring key in a tree", path)
        kept = {file.deadline for file in self.tree.values()}
        for path, old in before.items():
            require(path == named or old.deadline in kept, "undo does not skip a live expiring key", path)
