"""System calls, which must act as in a plain directory. Each function gets two paths and a new value."""

import os
import shutil
import stat
import struct

from pairs.steps import step
from pairs.trees import EXPIRES, PLAIN, describe, require_same
from pairs.world import ROOT, SECOND_USER, acting_as
from undo_operations import exchange
from verdict import expect, outcome

# The kernel's form of u::rwx,u:SECOND_USER:rwx,g::-,m::rwx,o::-, as a version and triples of tag, rights and ID.
ACL_ENTRIES = (1, 7, -1), (2, 7, SECOND_USER), (4, 0, -1), (16, 7, -1), (32, 0, -1)
ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in ACL_ENTRIES)


def write(path, _other, value):
    path.write_text(value)


def append(path, _other, value):
    with path.open("a") as file:
        file.write(value)


def edit(path, _other, value):
    draft = path.with_name("tmp")
    draft.write_text(value)
    draft.rename(path)


def rename(path, other, _value):
    path.rename(other)


def swap(path, other, _value):
    exchange(str(path), str(other))


def link(path, other, _value):
    os.link(path, other, follow_symlinks=False)


def symlink(path, other, _value):
    draft = path.with_name("tmp")
    draft.symlink_to(other.name)
    draft.rename(path)


def remove(path, _other, _value):
    """Removes a tree in a fixed order, so that a failure leaves the same part of it everywhere."""
    if not stat.S_ISDIR(path.lstat().st_mode):
        path.unlink()
        return
    for entry in sorted(path.iterdir()):
        remove(entry, None, None)
    path.rmdir()


def mkdir(path, _other, _value):
    path.mkdir()


def chmod(path, _other, _value):
    path.chmod(0o700 if path.stat().st_mode & stat.S_IROTH else 0o777)


def chown(path, _other, _value):
    owner = SECOND_USER if path.stat().st_uid == ROOT else ROOT
    shutil.chown(path, owner, owner)


def acl(path, _other, _value):
    os.setxattr(path, "system.posix_acl_default" if path.is_dir() else "system.posix_acl_access", ACL)


def xattr(path, _other, value):
    os.setxattr(path, "user.note", value[:6].encode())


def backdate(path, _other, _value):
    os.utime(path, (10**9, 10**9))


def deadline(path, _other, _value):
    if path.is_file():
        os.setxattr(path, EXPIRES, b"4000000000")


FUNCTIONS = (
    write,
    append,
    edit,
    rename,
    swap,
    link,
    symlink,
    remove,
    mkdir,
    chmod,
    chown,
    acl,
    xattr,
    backdate,
    deadline,
)
CALLS = {function.__name__: function for function in FUNCTIONS}


def mixes_links_and_deadlines(world, way, name):
    """A file that has or had hard links cannot expire, and one that expires cannot be linked (scripting.md)."""
    if way == "link":
        return any(file.expires for file in world.before.values() if file.inode == (world.top / name).lstat().st_ino)
    return way == "deadline" and (world.top / name).stat().st_ino in world.once_linked


@step(*CALLS, arguments=lambda draw: draw.two_names(draw.one("file", "directory", None)))
def call(world, way, name, other):
    value, plain = world.fresh(), world.new_plain()
    with acting_as(world.user):
        error = outcome(CALLS[way], world.top / name, world.top / other, value)
    if error in ("EMLINK", "EINVAL") and mixes_links_and_deadlines(world, way, name):
        expected = error
    else:
        with acting_as(world.user):
            expected = outcome(CALLS[way], plain / name, plain / other, value)
    expect(f"the error of {world.label}", error, expected)
    require_same(f"the tree after {world.label}", world.tree(), describe(plain), PLAIN)
