"""The cases of test_fallocate.sh that need more than a shell."""

import ctypes
import errno
import os
import random
import sys

from sizes import scaled

libc = ctypes.CDLL("libc.so.6", use_errno=True)
libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_long, ctypes.c_long]
libc.copy_file_range.argtypes = [
    ctypes.c_int,
    ctypes.c_void_p,
    ctypes.c_int,
    ctypes.c_void_p,
    ctypes.c_size_t,
    ctypes.c_uint,
]
libc.copy_file_range.restype = ctypes.c_ssize_t
KEEP, PUNCH, COLLAPSE, ZERO, INSERT = 1, 2, 8, 16, 32
n = 0


def point(ok, name):
    print(("ok" if ok else "not ok"), "-", name, flush=True)


def fallocate(fd, mode, offset, length):
    if libc.fallocate(fd, mode, offset, length) != 0:
        raise OSError(ctypes.get_errno(), "fallocate")


def error_of(f, *args):
    try:
        f(*args)
    except OSError as e:
        return errno.errorcode[e.errno]
    return "none"


def holes_agree(fd, model):
    """Returns whether every reported hole contains only zeros, and data and holes alternate up to the end of
    the file."""
    size, at = len(model), 0
    while at < size:
        try:
            data = os.lseek(fd, at, os.SEEK_DATA)
        except OSError as e:
            data = size if e.errno == errno.ENXIO else -1
        if data < at or any(model[at:data]):
            return False
        if data == size:
            return True
        hole = os.lseek(fd, data, os.SEEK_HOLE)
        if hole <= data or hole > size:
            return False
        at = hole
    return True


def exercise(path, flags, seed, steps, max_offset):
    rand = random.Random(seed)
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644))
    fd = os.open(path, flags)
    other = os.open(path, os.O_RDONLY)
    model = bytearray()
    for step in range(steps):
        what = rand.choice(["write", "write", "punch", "zero", "zero-keep", "grow", "keep", "truncate"])
        offset, length = rand.randrange(max_offset), rand.choice([1, 100, 5000, 65536, 150000])
        length = rand.randrange(1, length + 1)
        end = offset + length
        if rand.random() < 0.3:
            offset -= offset % 65536
            end = offset + length
        inside = max(0, min(end, len(model)) - offset)
        if what == "write":
            data = rand.randbytes(length)
            os.pwrite(fd, data, offset)
            model.extend(bytes(max(0, end - len(model))))
            model[offset:end] = data
        elif what == "punch" or what == "zero-keep":
            fallocate(fd, KEEP | (PUNCH if what == "punch" else ZERO), offset, length)
            model[offset : offset + inside] = bytes(inside)
        elif what == "zero":
            fallocate(fd, ZERO, offset, length)
            model.extend(bytes(max(0, end - len(model))))
            model[offset:end] = bytes(length)
        elif what == "grow":
            fallocate(fd, 0, offset, length)
            model.extend(bytes(max(0, end - len(model))))
        elif what == "keep":
            fallocate(fd, KEEP, offset, length)
        else:
            os.ftruncate(fd, offset)
            del model[offset:]
            model.extend(bytes(offset - len(model)))
        if os.fstat(fd).st_size != len(model) or os.pread(other, len(model) + 1, 0) != bytes(model):
            return "step %d: %s %d+%d" % (step, what, offset, length)
        if rand.random() < 0.3 and not holes_agree(other, model):
            return "step %d: holes after %s" % (step, what)
    os.close(fd)
    os.close(other)
    os.unlink(path)
    return ""


os.chdir(sys.argv[1])
for flags, name in ((os.O_RDWR, "O_RDWR"), (os.O_WRONLY, "O_WRONLY")):
    for seed in range(6):
        max_offset = (2000, 100000, 600000)[seed % 3]
        wrong = exercise("random", flags, seed, scaled(150), max_offset)
        point(wrong == "", "content, size and holes match the model with %s, seed %d %s" % (name, seed, wrong))

fd = os.open("f", os.O_RDWR | os.O_CREAT, 0o644)
point(
    error_of(os.lseek, fd, 0, os.SEEK_DATA) == "ENXIO" and error_of(os.lseek, fd, 0, os.SEEK_HOLE) == "ENXIO",
    "SEEK_DATA and SEEK_HOLE fail with ENXIO in an empty file",
)
os.pwrite(fd, b"x" * 300000, 0)
point(
    os.lseek(fd, 5, os.SEEK_DATA) == 5 and os.lseek(fd, 5, os.SEEK_HOLE) == 300000,
    "SEEK_HOLE returns the end of a file that has no holes",
)
point(error_of(os.lseek, fd, 300000, os.SEEK_HOLE) == "ENXIO", "SEEK_HOLE at the end of the file fails with ENXIO")
point(
    error_of(fallocate, fd, COLLAPSE, 0, 65536) == "ENOTSUP" and error_of(fallocate, fd, INSERT, 0, 65536) == "ENOTSUP",
    "fallocate refuses to collapse or insert a range",
)
point(error_of(fallocate, fd, PUNCH, 0, 1) == "ENOTSUP", "punching a hole requires FALLOC_FL_KEEP_SIZE")
read_only = os.open("f", os.O_RDONLY)
point(error_of(fallocate, read_only, 0, 0, 1) == "EBADF", "fallocate on a read-only descriptor fails with EBADF")
point(error_of(fallocate, fd, 0, 0, 0) == "EINVAL", "fallocate refuses a length of 0")
before = os.fstat(fd)
fallocate(fd, KEEP | PUNCH, 100, 100)
after = os.fstat(fd)
point(
    after.st_mtime_ns > before.st_mtime_ns and after.st_ctime_ns > before.st_ctime_ns,
    "punching a hole updates the mtime and the ctime",
)
map_fd = os.open("map", os.O_RDWR | os.O_CREAT, 0o644)
os.pwrite(map_fd, b"m" * 200000, 0)
import mmap

view = mmap.mmap(map_fd, 200000)
seen = view[70000] == ord("m")
fallocate(map_fd, KEEP | PUNCH, 65536, 65536)
point(seen and view[70000] == 0 and view[131072] == ord("m"), "a punched hole is visible through an existing mapping")
stored = os.open("stored", os.O_RDWR | os.O_CREAT, 0o644)
os.ftruncate(stored, 200000)
pages = mmap.mmap(stored, 200000)
pages[100000] = 1
point(
    error_of(os.lseek, stored, 0, os.SEEK_DATA) == "none" and os.lseek(stored, 0, os.SEEK_DATA) <= 100000,
    "SEEK_DATA finds data that was written to a mapping but not synced",
)
os.chmod("f", 0o4755)
fallocate(fd, 0, 0, 400000)
point(os.fstat(fd).st_size == 400000, "posix_fallocate extends the file")
target = os.open("copy", os.O_RDWR | os.O_CREAT, 0o644)
at = ctypes.c_long(0)
point(
    libc.copy_file_range(fd, ctypes.byref(at), target, None, 300000, 0) == 300000
    and os.pread(target, 300000, 0) == os.pread(fd, 300000, 0),
    "copy_file_range copies the data correctly",
)
point(
    error_of(os.lseek, os.open(".quorumfs/status", os.O_RDONLY), 0, os.SEEK_DATA) == "EINVAL",
    "SEEK_DATA on a control file fails with EINVAL",
)
sparse = os.open("sparse", os.O_RDWR | os.O_CREAT, 0o644)
os.ftruncate(sparse, 1 << 40)
os.pwrite(sparse, b"data", 1 << 39)
point(
    os.lseek(sparse, 0, os.SEEK_DATA) == 1 << 39 and os.lseek(sparse, 1 << 39, os.SEEK_HOLE) == (1 << 39) + 4096,
    "SEEK_DATA finds four bytes in a sparse file of 1 TiB",
)
fallocate(sparse, KEEP | PUNCH, 0, 1 << 40)
point(
    error_of(os.lseek, sparse, 0, os.SEEK_DATA) == "ENXIO" and os.fstat(sparse).st_size == 1 << 40,
    "punching a hole of 1 TiB removes all data and keeps the size",
)
fallocate(sparse, ZERO, 0, 1 << 41)
point(
    os.fstat(sparse).st_size == 1 << 41 and os.pread(sparse, 4, 1 << 39) == bytes(4),
    "zeroing a range of 2 TiB extends the file, which reads as zeros",
)

# Each range starts and ends at every kind of place: in data, in a hole, and at or beside the edge of a chunk.
places = [0, 100, 65000, 65536, 65537, 131172, 131300, 1 << 20, (256 << 20) + 65000, (1 << 40) + 5, (1 << 61) + 7]
grown, wrong = [], []
for start, end in ((a, b) for a in places for b in places if a < b):
    os.ftruncate(sparse, 0)
    os.pwrite(sparse, b"x" * 65536, 0)
    os.pwrite(sparse, b"y" * 200, 131072)
    os.ftruncate(sparse, 1 << 62)
    model, blocks = bytearray(os.pread(sparse, 1 << 18, 0)), os.fstat(sparse).st_blocks
    fallocate(sparse, KEEP | PUNCH, start, end - start)
    model[start:end] = bytes(len(model[start:end]))
    if os.fstat(sparse).st_blocks > blocks or error_of(os.lseek, sparse, 1 << 18, os.SEEK_DATA) != "ENXIO":
        grown.append((start, end))
    if os.pread(sparse, 1 << 18, 0) != model:
        wrong.append((start, end))
point(not grown, f"punching a hole never stores data {grown or ''}")
point(not wrong, f"and zeroes exactly its range {wrong or ''}")
