"""Creates, changes and compares directory trees for test_copy.sh.

copy_trees.py fill DIR                 creates one example of everything that a store can hold
copy_trees.py stir DIR SEED            makes random changes to a few names below DIR/stirred
copy_trees.py compare A B [FIELD...]   prints the differences, ignoring the given fields
"""

import contextlib
import errno
import hashlib
import os
import random
import shutil
import stat
import subprocess
import sys

K, M = 1 << 10, 1 << 20


def write(path, *pieces, size=None):
    """Creates a file with random bytes in each piece, which is a pair (offset, length)."""
    with open(path, "wb", buffering=0) as file:
        for offset, length in pieces:
            os.pwrite(file.fileno(), random.randbytes(length), offset)
        if size is not None:
            file.truncate(size)


def fill(top):
    os.chdir(top)
    for size in 0, 1, 64 * K, 64 * K + 1, M, 2 * M + 5:
        write(f"size-{size}", (0, size))
    write("appended", (0, 128 * K), (128 * K, 10))
    write("sparse", (0, 4 * K), (M, 68 * K), (1 << 36, 64 * K), size=1 << 37)
    write("hole", size=1 << 40)
    write("head", (0, 10), size=1 << 30)
    write(b"odd \n\xff" + b"x" * 249, (0, 3))
    os.mkdir("wide")
    for i in range(600):
        write(f"wide/{i}", (0, 5))
    for i in range(100, 400):
        os.unlink(f"wide/{i}")
    os.symlink("no/where", "symlink")
    os.mkfifo("fifo")
    os.mknod("socket", stat.S_IFSOCK | 0o600)
    write("linked", (0, 200 * K))
    for name in "linked", "symlink", "fifo":
        os.link(name, f"{name}-2", follow_symlinks=False)
        os.link(name, f"wide/{name}-3", follow_symlinks=False)
    if os.getuid() == 0:
        os.mknod("device", stat.S_IFCHR | 0o600, os.makedev(1, 3))
        os.chown("size-1", 12, 34)
    os.chmod("size-1", 0o6751)
    os.utime("size-0", ns=(123456789, -987654321))
    for name in ".", "wide", "linked":
        os.setxattr(name, "user.note", random.randbytes(20 * K))
    subprocess.run(["setfacl", "-m", "u:12:r,d:u:34:rw", "wide"], check=True)
    os.chmod(".", 0o751)
    for _ in range(40):  # The resulting path is twice as long as PATH_MAX.
        os.mkdir("d" * 200)
        os.chdir("d" * 200)
    write("bottom", (0, 7))


def stir(top, seed):
    random.seed(seed)
    os.makedirs(f"{top}/stirred", exist_ok=True)
    os.chdir(f"{top}/stirred")
    changes = 3 * [lambda a, b: os.makedirs(a), os.rename, os.link] + [
        lambda a, b: write(a, (0, 9)),
        lambda a, b: write(a, (0, 70 * K)),
        lambda a, b: os.unlink(a),
        lambda a, b: os.unlink(a),
        lambda a, b: shutil.rmtree(a),
        lambda a, b: os.symlink(f"/proc/none/{b}", a),
        lambda a, b: os.utime(a),
    ]
    for _ in range(100):
        paths = ["/".join(random.choices("abc", k=random.randint(1, 3))) for _ in range(2)]
        with contextlib.suppress(OSError):  # Most random changes are invalid for the current tree.
            random.choice(changes)(*paths)


def content(name):
    """Returns a digest of the file's non-zero blocks and their offsets."""
    digest, fd, at = hashlib.sha1(), os.open(name, os.O_RDONLY | os.O_NOATIME), 0
    try:
        while True:
            at = os.lseek(fd, at, os.SEEK_DATA) // (64 * K) * 64 * K
            if block := os.pread(fd, 64 * K, at).rstrip(b"\0"):
                digest.update(b"%d %s" % (at, block))
            at += 64 * K
    except OSError as error:
        if error.errno != errno.ENXIO:
            raise
    os.close(fd)
    return digest.hexdigest()


def describe(name, path, facts, first_names):
    st = os.lstat(name)
    own = {
        field: getattr(st, f"st_{field}") for field in "mode uid gid nlink rdev size blocks mtime_ns ctime_ns".split()
    }
    own["first_name"] = first_names.setdefault(st.st_ino, path)
    if stat.S_ISLNK(st.st_mode):
        own["target"] = os.readlink(name)
    if stat.S_ISREG(st.st_mode):
        own.update(atime_ns=st.st_atime_ns, content=content(name))
    if stat.S_ISREG(st.st_mode) or stat.S_ISDIR(st.st_mode):
        own.update({key: os.getxattr(name, key) for key in os.listxattr(name) + ["user.quorumfs.birthtime"]})
        if path:  # Skip the root directory, because a new store's root is newer than the source's.
            own["timestamp"] = os.getxattr(name, "user.quorumfs.timestamp")
    facts.update({(path, field): value for field, value in own.items()})
    if stat.S_ISDIR(st.st_mode):
        os.chdir(name)
        for child in sorted(os.listdir()):
            describe(child, f"{path}/{child}", facts, first_names)
        os.chdir("..")
    return facts


def compare(a, b, *ignored):
    first, second = describe(a, "", {}, {}), describe(b, "", {}, {})
    for key in sorted(first.keys() | second.keys()):
        if first.get(key) != second.get(key) and key[1] not in ignored:
            print(f"{key[0][-60:]!a} {key[1]}: {first.get(key)!a:.60} != {second.get(key)!a:.60}")


{"fill": fill, "stir": stir, "compare": compare}[sys.argv[1]](*sys.argv[2:])
