"""Describes and compares trees. A tree is a dictionary from relative names to Files, with parents first."""

import collections
import os
import stat
from pathlib import Path

from verdict import outcome, require

EXPIRES, TIMESTAMP = "user.quorumfs.expires", "user.quorumfs.timestamp"

# `first_link` is the first name of the same inode, and `expires` says whether the file has a deadline.
File = collections.namedtuple(
    "File", "kind text mode owner xattrs expires first_link mtime inode timestamp", defaults=[None] * 10
)

# The fields that a comparison can cover.
CONTENT = ("kind", "text")
ATTRIBUTES = (*CONTENT, "mode", "owner", "xattrs")
PLAIN = (*ATTRIBUTES, "expires", "first_link")  # A plain directory has the same after the same calls.
EXACT = (*PLAIN, "mtime")


class Text(str):
    """A value that is shortened in messages."""

    def __repr__(self):
        return f"'{self}'" if len(self) < 40 else f"'{self[:12]}...{self[-12:]}' ({len(self)} bytes)"


def describe_file(path):
    status = os.lstat(path)
    file = File(mode=stat.S_IMODE(status.st_mode), owner=status.st_uid, xattrs=(), expires=False, inode=status.st_ino)
    if stat.S_ISLNK(status.st_mode):
        return file._replace(kind="symlink", text=os.readlink(path))
    xattrs = tuple((key, os.getxattr(path, key)) for key in sorted(os.listxattr(path)) if key != EXPIRES)
    if stat.S_ISDIR(status.st_mode):
        return file._replace(kind="directory", xattrs=xattrs)
    return file._replace(
        kind="file",
        text=Text(Path(path).read_text()),
        xattrs=xattrs,
        expires=outcome(os.getxattr, path, EXPIRES) != "ENODATA",
        mtime=status.st_mtime_ns,
        timestamp=outcome(os.getxattr, path, TIMESTAMP),
    )


def describe(top):
    tree, first_links = {}, {}

    def add_entries(prefix):
        for entry in sorted(os.listdir(f"{top}/{prefix}")):
            name = prefix + entry
            file = describe_file(f"{top}/{name}")
            tree[name] = file._replace(first_link=first_links.setdefault(file.inode, name))
            if file.kind == "directory":
                add_entries(name + "/")

    add_entries("")
    return tree


# ---- Parts of a tree ----


def is_within(name, top):
    """The name "" stands for the whole tree."""
    return not top or f"{name}/".startswith(f"{top}/")


def overlap(name, other):
    return is_within(name, other) or is_within(other, name)


def parents(name):
    return [name[:index] for index, letter in enumerate(name) if letter == "/"]


def kind_of(tree, name):
    """Returns None if the name does not exist."""
    return tree.get(name, File()).kind if name else "directory"


def is_direct(tree, name):
    """Returns whether only directories lead to the name."""
    return all(kind_of(tree, parent) == "directory" for parent in parents(name))


def part(tree, top):
    return {name: file for name, file in tree.items() if is_within(name, top)}


def below(tree, top):
    return {name: file for name, file in part(tree, top).items() if name != top}


def without(tree, top):
    return {name: file for name, file in tree.items() if not is_within(name, top)}


def moved(tree, top, new_top):
    return {new_top + name.removeprefix(top): file for name, file in part(tree, top).items()}


def files(tree):
    """Returns the tree without its directories."""
    return {name: file for name, file in tree.items() if file.kind != "directory"}


def expiring(*trees):
    return [name for tree in trees for name, file in tree.items() if file.expires]


def hard_linked(tree):
    links = collections.Counter(file.inode for file in tree.values())
    return {name: file for name, file in tree.items() if links[file.inode] > 1}


def public(tree):
    """Returns the values that any user can read."""
    closed = [name for name, file in tree.items() if not file.mode & stat.S_IROTH]
    reachable = [file for name, file in tree.items() if not any(is_within(name, top) for top in closed)]
    return {file.text for file in reachable if file.kind == "file"}


# ---- Comparing ----


def agree(file, other, fields):
    return file and other and all(getattr(file, field) == getattr(other, field) for field in fields)


def require_same(what, found, expected, fields, ignored=()):
    """Compares two trees, apart from the names at, above and below those in `ignored`."""
    for name in sorted(found.keys() | expected.keys()):
        if any(overlap(name, other) for other in ignored):
            continue
        require(name in found, f"{what} lacks a name", f"{name}: {expected.get(name)}")
        require(name in expected, f"{what} has a further name", f"{name}: {found[name]}")
        for field in fields:
            has, wanted = getattr(found[name], field), getattr(expected[name], field)
            require(has == wanted, f"{what} has the wrong {field}", f"{name}: found {has!r}, expected {wanted!r}")
