"""io_uring.py - reads and writes through io_uring, one call at a time and without liburing."""

import ctypes
import errno
import mmap
import os
import struct

POSITION = -1  # The offset that stands for the file position.
SKIP = "# SKIP needs io_uring"

_SETUP, _ENTER = 425, 426
_READ, _WRITE = 22, 23
_IN_WORKER, _WAIT = 16, 1
_REQUESTS_OFFSET = 0x10000000
_libc = ctypes.CDLL(None, use_errno=True)


class Ring:
    """With `in_worker`, the kernel starts each call in a thread of its own. A failed call raises OSError."""

    def __init__(self, in_worker=False):
        parameters = ctypes.create_string_buffer(120)
        self.fd = _libc.syscall(_SETUP, 1, parameters)
        if self.fd < 0:
            raise OSError(ctypes.get_errno(), "io_uring_setup")
        fields = struct.unpack("30I", parameters.raw)  # struct io_uring_params
        self.request_tail, self.result_head, self.result_tail, self.results = (fields[i] for i in (11, 20, 21, 25))
        self.rings = mmap.mmap(self.fd, mmap.PAGESIZE)
        self.request = mmap.mmap(self.fd, 64, offset=_REQUESTS_OFFSET)
        self.flags = _IN_WORKER if in_worker else 0
        self.count = 0

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        self.rings.close()
        self.request.close()
        os.close(self.fd)

    def read(self, fd, size, offset=POSITION):
        buffer = ctypes.create_string_buffer(size)
        count = self._call(_READ, fd, buffer, offset)
        return buffer.raw[:count]

    def write(self, fd, data, offset=POSITION):
        return self._call(_WRITE, fd, ctypes.create_string_buffer(data, len(data)), offset)

    def transfer(self, writes, fd, buffer, offset, flags=0):
        """Writes from or reads into a ctypes array, with the RWF_* `flags`. Returns the number of bytes."""
        return self._call(_WRITE if writes else _READ, fd, buffer, offset, flags)

    def _call(self, operation, fd, buffer, offset, flags=0):
        fields = operation, self.flags, 0, fd, offset, ctypes.addressof(buffer), len(buffer), flags
        self.request[:] = struct.pack("BBHiqQII32x", *fields)  # struct io_uring_sqe
        struct.pack_into("I", self.rings, self.request_tail, self.count + 1)
        while struct.unpack_from("I", self.rings, self.result_tail)[0] == self.count:
            if _libc.syscall(_ENTER, self.fd, 1, 1, _WAIT, None, None) < 0 and ctypes.get_errno() != errno.EINTR:
                raise OSError(ctypes.get_errno(), "io_uring_enter")
        (result,) = struct.unpack_from("8xi", self.rings, self.results + 16 * (self.count % 2))  # struct io_uring_cqe
        self.count += 1
        struct.pack_into("I", self.rings, self.result_head, self.count)
        if result < 0:
            raise OSError(-result, os.strerror(-result))
        return result


def is_available():
    """Containers and hardened kernels often forbid io_uring."""
    try:
        with Ring():
            return True
    except OSError:
        return False
