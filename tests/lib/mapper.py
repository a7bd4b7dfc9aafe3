"""Changes a file through a shared mapping, as told by the lines of standard input.

Usage: mapper.py FILE PAGES [read-only]

The file gets the size of PAGES pages. Each line is answered with "ok", a text or the name of an error. After "quit",
the program exits with 0 without asking whether its changes were stored, as a linker does.

  set PAGE TEXT   changes the start of a page
  get PAGE        prints the first three bytes of a page
  msync           writes the changed pages back
  evict           makes the kernel drop the pages
  lock            takes a flock(2) lock
  share           takes a shared one
  unlock          releases either
  unprotect       makes a read-only mapping writable
  crowd COUNT     adds unrelated mappings
"""

import ctypes
import errno
import fcntl
import mmap
import os
import sys


def protect(rights):
    address = ctypes.addressof(ctypes.c_char.from_buffer(mapping))
    assert ctypes.CDLL(None).mprotect(ctypes.c_void_p(address), ctypes.c_size_t(len(mapping)), rights) == 0


fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.ftruncate(fd, int(sys.argv[2]) * mmap.PAGESIZE)
mapping = mmap.mmap(fd, 0)
if sys.argv[3:] == ["read-only"]:
    protect(mmap.PROT_READ)
mapping.read()  # A page could not be fetched during an outage.
crowd = []
print("ok", flush=True)
for line in iter(sys.stdin.readline, "quit\n"):
    verb, *arguments = line.split()
    at, answer = int(arguments[0]) * mmap.PAGESIZE if arguments else 0, "ok"
    try:
        if verb == "set":
            mapping[at : at + len(arguments[1])] = arguments[1].encode()
        elif verb == "get":
            answer = mapping[at : at + 3].decode()
        elif verb == "msync":
            mapping.flush()
        elif verb == "evict":
            mapping.madvise(mmap.MADV_DONTNEED)
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        elif verb == "unprotect":
            protect(mmap.PROT_READ | mmap.PROT_WRITE)
        elif verb == "crowd":
            crowd += [mmap.mmap(-1, 1) for _ in range(int(arguments[0]))]
        else:
            fcntl.flock(fd, {"lock": fcntl.LOCK_EX, "share": fcntl.LOCK_SH, "unlock": fcntl.LOCK_UN}[verb])
    except OSError as error:
        answer = errno.errorcode[error.errno]
    print(answer, flush=True)
os._exit(0)
