"""The plain directory in which system calls show what a step must do. It stores a deadline as an ordinary attribute."""

import contextlib
import os
import shutil
from pathlib import Path

from pairs.trees import EXPIRES

TOP_MODE = 0o777  # Both users can create names at the top of a tree.


def build(top, tree):
    """Makes the directory `top` equal to the tree."""
    shutil.rmtree(top, ignore_errors=True)
    top.mkdir()
    top.chmod(TOP_MODE)
    for name, file in tree.items():
        if file.first_link != name:
            os.link(top / file.first_link, top / name, follow_symlinks=False)
        elif file.kind == "directory":
            (top / name).mkdir()
        elif file.kind == "symlink":
            (top / name).symlink_to(file.text)
        else:
            (top / name).write_text(file.text)
    # The attributes come last, so that no file inherits a default ACL.
    for name, file in tree.items():
        os.lchown(top / name, file.owner, file.owner)
        for key, value in file.xattrs:
            os.setxattr(top / name, key, value)
        if file.expires:
            os.setxattr(top / name, EXPIRES, b"1")
        if file.kind != "symlink":
            (top / name).chmod(file.mode)


def delete(path):
    if path.is_dir() and not path.is_symlink():
        path.rmdir()
        return
    if not os.path.lexists(path):  # A tombstone needs the same parents and permissions as a new file.
        Path(os.path.realpath(path.parent)).mkdir(parents=True, exist_ok=True)
        path.touch()
    path.unlink()


def put(path, line):
    path = Path(os.path.realpath(path))
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(line["value"])
    if "ttl" in line:
        os.setxattr(path, EXPIRES, b"1")
    else:
        with contextlib.suppress(OSError):
            os.removexattr(path, EXPIRES)
    if "mode" in line and path.stat().st_mode & 0o777 != int(line["mode"], 8):
        path.chmod(int(line["mode"], 8))


def change(top, line):
    """Does with system calls what one line of `txn` or `import` means."""
    if "delete" in line:
        delete(top / line["key"])
    else:
        put(top / line["key"], line)
