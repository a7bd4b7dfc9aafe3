"""Judges the cases of io_paths.py: a mount must give the same results as a plain directory.

A result is a dictionary. "call" is the count or the error, "position" the file position, and "read" the data that a
read has returned. The keys that begin with "content" hold the whole file, as different readers see it afterwards.
"""

import os
import re

from verdict import Fault, require

KERNEL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))


def applies(way, mode):
    """Returns False for a combination for which the guides promise nothing."""
    # stuck_position.h: the daemon does not check the position of io_uring with O_DIRECT.
    if way == "uring position" and "DIRECT" in mode:
        return False
    # reference.md, "Notifications and mappings": an older kernel cannot map a descriptor that bypasses the page cache.
    return way != "mapping" or KERNEL >= (6, 6)


def needs_fstat(way):
    """etcd-reference.md: to follow a file that another host appends to, call fstat before these ways to read."""
    return way.split()[0] in ("splice", "sendfile", "copy_file_range", "uring", "aio")


def is_stated_refusal(way, found):
    """S140: the second call of io_uring at a position that has not advanced fails."""
    return way == "uring position" and KERNEL >= (6, 13) and found["call"] == "ESPIPE"


def describe(found, expected):
    if not (isinstance(found, bytes) and isinstance(expected, bytes)):
        return f"found {found}, expected {expected}"
    common = len(os.path.commonprefix([found, expected]))
    return f"found {len(found)} bytes, expected {len(expected)}; the first {common} agree"


def compare(case, way, found, expected):
    for key in expected:
        # stuck_position.h: lseek reports the old position.
        if (key, way) != ("position", "uring position") and found[key] != expected[key]:
            raise Fault(f"{case} ({way}): wrong {key}", describe(found[key], expected[key]))


def check_appends(way, content, old, first, second):
    is_whole = content in (old + first + second, old + second + first)
    require(is_whole, f"two appends ({way}) are mixed", describe(content, old + first + second))


def check_partial_write(way, result, content, old, start, readable):
    """Filesystems differ in how much of a bad buffer they write, so the file only has to agree with the result."""
    count = 0 if isinstance(result, str) else result
    require(count <= len(readable), f"a bad buffer ({way}) is reported as written", result)
    expected = old[:start] + readable[:count] + old[start + count :]
    require(content == expected, f"a bad buffer ({way}): wrong content", describe(content, expected))
