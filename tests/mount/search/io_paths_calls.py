"""The ways to read and to write that io_paths.py compares.

Each way is a function (writes, fd, buffer, offset). It moves data between the file and `buffer`, which is a ctypes
array, and returns the number of bytes or raises OSError. The kernel treats some of them very differently; see
fs/fuse/README.md.
"""

import contextlib
import ctypes
import errno
import mmap
import os
import struct
from functools import partial
from pathlib import Path

import io_uring

LIBC = ctypes.CDLL(None, use_errno=True)
PAGE = 4096
PIPE_SIZE = 16 * PAGE
# The numbers of io_setup, io_destroy, io_submit and io_getevents. Newer architectures share one table.
IO_SETUP, IO_DESTROY, IO_SUBMIT, IO_GETEVENTS = (206, 207, 209, 208) if os.uname().machine == "x86_64" else (0, 1, 2, 4)


def view(memory, start=0, end=None):
    """Returns a ctypes array that shares a part of `memory`."""
    return (ctypes.c_char * ((len(memory) if end is None else end) - start)).from_buffer(memory, start)


def buffer_of(data):
    """Returns a copy of `data` that begins at a page boundary."""
    buffer = view(mmap.mmap(-1, len(data)))
    buffer.raw = data
    return buffer


@contextlib.contextmanager
def opened(path, flags):
    fd = os.open(path, flags, 0o666)
    try:
        yield fd
    finally:
        os.close(fd)


def repeat(step, size):
    """Calls step(done) until it has moved `size` bytes or returns 0. Returns the total."""
    done = 0
    while done < size and (count := step(done)) > 0:
        done += count
    return done


def at_position(writes, fd, buffer, offset, piece=None):
    """Calls readv or writev once, with parts of `piece` bytes. The kernel splits a call after 256 parts."""
    piece = piece or len(buffer)
    parts = [memoryview(buffer)[start : start + piece] for start in range(0, len(buffer), piece)]
    os.lseek(fd, offset, os.SEEK_SET)
    return (os.writev if writes else os.readv)(fd, parts)


def at_offset(writes, fd, buffer, offset, flags=0):
    return (os.pwritev if writes else os.preadv)(fd, [buffer], offset, flags)


def uring(writes, fd, buffer, offset, flags=0, in_worker=False):
    with io_uring.Ring(in_worker) as ring:
        return ring.transfer(writes, fd, buffer, offset, flags)


def uring_at_position(writes, fd, buffer, offset):
    """Makes two calls that rely on the file position, as a stream of Node.js does."""
    os.lseek(fd, offset, os.SEEK_SET)
    half = len(buffer) // 2
    done = uring(writes, fd, view(buffer, 0, half), io_uring.POSITION)
    return done + uring(writes, fd, view(buffer, done), io_uring.POSITION)


def system_call(number, *arguments):
    arguments = [ctypes.c_long(each) if isinstance(each, int) else each for each in arguments]
    while LIBC.syscall(number, *arguments) < 0:
        if ctypes.get_errno() != errno.EINTR:
            raise OSError(ctypes.get_errno(), "Linux AIO")


def linux_aio(writes, fd, buffer, offset, flags=0):
    fields = flags, int(writes), fd, ctypes.addressof(buffer), len(buffer), offset
    request = ctypes.create_string_buffer(struct.pack("12xIH2xIQQq16x", *fields))  # struct iocb
    context, event = ctypes.c_ulong(), ctypes.create_string_buffer(32)
    system_call(IO_SETUP, 1, ctypes.byref(context))
    try:
        system_call(IO_SUBMIT, context, 1, ctypes.byref(ctypes.pointer(request)))
        system_call(IO_GETEVENTS, context, 1, 1, event, None)
    finally:
        system_call(IO_DESTROY, context)
    (result,) = struct.unpack_from("16xq", event)  # struct io_event
    if result < 0:
        raise OSError(-result, os.strerror(-result))
    return result


def splice(writes, fd, buffer, offset):
    def write_some(done):
        size = os.write(sink, memoryview(buffer)[done : done + PIPE_SIZE])
        return repeat(lambda moved: os.splice(source, fd, size - moved, offset_dst=offset + done + moved), size)

    def read_some(done):
        size = os.splice(fd, sink, min(len(buffer) - done, PIPE_SIZE), offset_src=offset + done)
        return size and os.readv(source, [view(buffer, done)])

    source, sink = os.pipe()
    with open(source, "rb"), open(sink, "wb"):
        os.set_blocking(sink, False)  # A pipe can be smaller than usual.
        return repeat(write_some if writes else read_some, len(buffer))


def through_neighbour(copy, writes, fd, buffer, offset):
    """Calls copy(source, target, size) between `fd` and another file in the same directory."""
    neighbour = Path(os.readlink(f"/proc/self/fd/{fd}") + ".neighbour")
    neighbour.write_bytes(buffer if writes else b"")
    os.lseek(fd, offset, os.SEEK_SET)
    with opened(neighbour, os.O_RDWR) as other:
        source, target = (other, fd) if writes else (fd, other)
        count = repeat(lambda done: copy(source, target, len(buffer) - done), len(buffer))
        return count if writes else os.preadv(other, [buffer], 0)


def mapping(writes, fd, buffer, offset):
    size = os.fstat(fd).st_size
    end = min(size, offset + len(buffer))  # A mapping cannot extend the file.
    if end <= offset:
        return 0
    with mmap.mmap(fd, size, access=mmap.ACCESS_WRITE if writes else mmap.ACCESS_READ) as memory:
        if writes:
            memory[offset:end] = buffer[: end - offset]
            memory.flush()
        else:
            buffer.raw = memory[offset:end]
    return end - offset


WAYS = {
    "plain": at_position,
    "vectored": partial(at_position, piece=PAGE),
    "offset": at_offset,
    "offset sync": partial(at_offset, flags=os.RWF_SYNC),
    "offset dsync": partial(at_offset, flags=os.RWF_DSYNC),
    "offset append": partial(at_offset, flags=os.RWF_APPEND),
    "uring": uring,
    "uring worker": partial(uring, in_worker=True),
    "uring dsync": partial(uring, flags=os.RWF_DSYNC),
    "uring append": partial(uring, flags=os.RWF_APPEND),
    "uring position": uring_at_position,
    "aio": linux_aio,
    "aio dsync": partial(linux_aio, flags=os.RWF_DSYNC),
    "splice": splice,
    "sendfile": partial(through_neighbour, lambda source, target, size: os.sendfile(target, source, None, size)),
    "copy_file_range": partial(through_neighbour, os.copy_file_range),
    "mapping": mapping,
}
