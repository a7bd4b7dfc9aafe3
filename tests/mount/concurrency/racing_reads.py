"""racing_reads.py FILE READS: reads FILE in several styles while four processes overwrite it as a shell's `>` does.

A value is one letter repeated, with a length that depends on the letter. Every read must return one whole value.
"""

import itertools
import multiprocessing
import os
import sys
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor

FILE, READS = sys.argv[1], int(sys.argv[2])
VALUES = [bytes([ord("a") + i]) * (30 + 12 * i * i) for i in range(26)]
BUFFER_BYTES = 8192
forking = multiprocessing.get_context("fork")
stop = forking.Event()
started = forking.Barrier(8)


def overwrite(value, writes=1, calls_fstat=False):
    opened = os.open(FILE, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    fd = os.dup(opened)
    os.close(opened)
    if calls_fstat:
        os.fstat(fd)
    for _ in range(writes):
        os.write(fd, value[: len(value) // writes])
    os.close(fd)


def keep_writing(writes, calls_fstat):
    """Returns the number of overwrites."""
    started.wait()
    count = 0
    while not stop.is_set():
        overwrite(VALUES[(7 * count + os.getpid()) % len(VALUES)], writes, calls_fstat)
        count += 1
    return count


def to_the_end(fd, piece_bytes=BUFFER_BYTES):
    return b"".join(iter(lambda: os.read(fd, piece_bytes), b""))


STYLES = {
    "until the end of the file": to_the_end,
    "until the second end of the file": lambda fd: to_the_end(fd) + to_the_end(fd),
    "of the size that fstat reports": lambda fd: os.read(fd, os.fstat(fd).st_size),
    "in small pieces": lambda fd: to_the_end(fd, 1024),
}


def keep_reading(style):
    """Returns the number of wrong results of each kind."""
    started.wait()
    wrong = Counter()
    for _ in range(READS // len(STYLES)):
        fd = os.open(FILE, os.O_RDONLY)
        value = STYLES[style](fd)
        os.close(fd)
        if value not in VALUES:
            wrong["cut or mixed" if value else "empty"] += 1
    return wrong


def main():
    overwrite(VALUES[0])
    began = time.monotonic()
    with ProcessPoolExecutor(started.parties, forking) as pool:
        writers = [pool.submit(keep_writing, *way) for way in itertools.product((1, 3), (False, True))]
        try:
            results = list(pool.map(keep_reading, STYLES))
        finally:
            stop.set()
    overwrites, seconds = sum(writer.result() for writer in writers), time.monotonic() - began
    for style, wrong in zip(STYLES, results):
        print("not ok" if wrong else "ok", f"- racing reads return whole values ({style})")
        if wrong:
            print(f"# {dict(wrong)}")
    print(f"# {READS} reads in {seconds:.1f} s, beside {overwrites / seconds:.0f} overwrites per second")


main()
