"""histories.py OPERATIONS STOP-FILE MOUNT...: checks that mixed operations on several mounts of one store are
linearizable.

The program prints "enough" when OPERATIONS operations have succeeded, and continues until STOP-FILE exists. Then it
prints the violations and a summary.

Each value is written only once, so linearizability can be decided exactly with the zone algorithm.
Source: Gibbons and Korach, "Testing Shared Memories", 1997.

An overwrite with `>` waits only 0.5 s for a reader of the kernel's cache, and a slower reader may get parts of two
values (etcd-reference.md). Mounts with read permits therefore read only the keys that are replaced by a rename. With
TIMED=1 they read all keys, and slow mixed reads are tolerated. Each worker draws its operations from $SEED.
"""

import bisect
import collections
import errno
import itertools
import math
import multiprocessing
import os
import random
import sys
import time
import zlib

from timed import TIMED

WORKERS_PER_MOUNT = 2
# A CALM key changes so rarely that the kernels cache it. Some keys are overwritten, and others are replaced by rename.
BUSY = ["written", "renamed", "d/written", "d/renamed"]
CALM = [f"calm{i}/{name}" for i in range(6) for name in ("written", "renamed")]
OPERATIONS_PER_LOG = 500  # After this many operations, all workers race to create a new log.
OUTAGES = {errno.EIO, errno.EHOSTDOWN, errno.ETIMEDOUT}

# `end` is infinite for a failed operation, because a failed change may take effect at any later time, or never.
Op = collections.namedtuple("Op", "kind key value start end mount")


def padded(name):
    """Pads a value. Values differ in length, so that a wrong file size is detected."""
    return f"{name}{'.' * (zlib.crc32(name.encode()) % 400)}\n"


def write(path, text, flags):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | flags)
    try:
        os.write(fd, text.encode())
    finally:
        os.close(fd)


def read(path):
    with open(path, "rb", buffering=0) as file:
        return file.read().decode()


def perform(kind, path, name):
    """Performs one operation. For a read it returns the result."""
    if kind == "get":
        return read(path)
    if kind == "size":
        try:
            return os.stat(path).st_size
        except FileNotFoundError:
            return 0
    if kind == "append":
        write(path, name + "\n", os.O_APPEND)
    elif path.endswith("written"):
        write(path, padded(name), os.O_TRUNC)
    else:
        write(f"{path}-{name}", padded(name), os.O_TRUNC)
        os.rename(f"{path}-{name}", path)
    return None


def choose(draw, caches):
    logs = [f"d/log{succeeded.value // OPERATIONS_PER_LOG}"]
    kind, keys = draw.choices(
        [("get", BUSY), ("put", BUSY), ("get", CALM), ("put", CALM), ("append", logs), ("size", logs)],
        [30, 12, 40, 0.5, 10, 8],
    )[0]
    if kind == "get" and caches and not TIMED:
        keys = [key for key in keys if key.endswith("renamed")]
    return kind, draw.choice(keys)


def work(worker, mount, caches):
    draw = random.Random(f"{os.environ['SEED']} {worker}")
    history, wrong = [], []
    while not os.path.exists(sys.argv[2]) and os.path.exists(os.path.dirname(sys.argv[2])):
        kind, key = choose(draw, caches)
        name = f"{worker}-{len(history)}"
        value, start, end = padded(name) if kind == "put" else name, time.monotonic(), math.inf
        try:
            found = perform(kind, f"{mount}/{key}", name)
            value, end = value if found is None else found, time.monotonic()
            with succeeded.get_lock():
                succeeded.value += 1
                if succeeded.value == int(sys.argv[1]):
                    print("enough", flush=True)
        except OSError as error:
            if error.errno not in OUTAGES:
                wrong.append(f"{kind}: {error}")
            time.sleep(0.05)
        history.append(Op(kind, key, value, start, end, os.path.basename(mount)))
    return history, wrong


def value_violations(ops):
    """Yields a key's violations. A value's zone lies between the earliest end and the latest start of its put and
    gets."""
    groups = {op.value: [op] for op in ops if op.kind == "put"}
    for op in ops:
        if op.kind == "get" and op.end < math.inf:
            if op.value not in groups or op.end < groups[op.value][0].start:
                yield f"a read returned a value that had not been written: {op}"
            else:
                groups[op.value].append(op)
    zones = [(min(group, key=lambda op: op.end), max(group, key=lambda op: op.start)) for group in groups.values()]
    # The key had the value during all of a forward zone, and at some time of any other zone.
    forward = sorted((zone for zone in zones if zone[0].end < zone[1].start), key=lambda zone: zone[0].end)
    begins = [first.end for first, _ in forward]
    for (_, last), (first, _) in zip(forward, forward[1:]):
        if first.end < last.start:
            yield f"stale: {last} after {first}"
    for first, last in zones:
        at = bisect.bisect_left(begins, last.start) - 1
        if first.end >= last.start and at >= 0 and first.end < forward[at][1].start:
            yield f"stale: {forward[at][1]} after {first}"


def tolerate_slow_mixtures(by_key, caching):
    """Removes the slow cached reads of overwritten keys whose value nobody wrote, and counts them."""
    reads = tolerated = 0
    for key in (key for key in by_key if key.endswith("written")):
        values = {op.value for op in by_key[key] if op.kind == "put"}
        cached = [op for op in by_key[key] if op.kind == "get" and op.mount in caching and op.end < math.inf]
        mixed = {op for op in cached if op.value not in values and op.end - op.start >= 0.5}
        by_key[key] = [op for op in by_key[key] if op not in mixed]
        reads, tolerated = reads + len(cached), tolerated + len(mixed)
    print(f"tolerated: {tolerated} of {reads} cached reads of overwritten keys were slow and mixed two values")


def log_violations(ops, text):
    """Yields a log's violations. The order of the lines in the final text must agree with the real-time order of the
    appends."""
    lines = text.splitlines()
    size_after = dict(zip(lines, itertools.accumulate(len(line) + 1 for line in lines)))
    sizes = {0, *size_after.values()}
    if len(size_after) != len(lines) or set(lines) - {op.value for op in ops}:
        yield f"{ops[0].key} has a duplicate line, or a line that was never written"
    order = []
    for op in ops:
        if op.kind == "append" and op.value in size_after:
            order.append((size_after[op.value], 0, op.start, op))
        elif op.kind == "size" and op.value in sizes:
            order.append((op.value, 1, op.start, op))
        elif op.end < math.inf:
            yield f"lost: {op}"
    latest = None
    for *_, op in sorted(order):
        if latest and op.end < latest.start:
            yield f"stale: {latest} after {op}"
        latest = op if not latest or op.start > latest.start else latest


def test_checkers():
    def op(kind, value, start, end):
        return Op(kind, "k", value, start, end, "")

    old, slow = op("put", "old", 0, 1), op("put", "new", 2, 9)
    assert not list(value_violations([old, slow, op("get", "old", 3, 4), op("get", "new", 5, 6)]))
    assert list(value_violations([old, slow, op("get", "new", 3, 4), op("get", "old", 5, 6)]))
    assert list(value_violations([old, slow, op("get", "old", 10, 11)]))
    assert list(log_violations([op("append", "a", 0, 1)], ""))
    assert list(log_violations([op("append", "a", 0, 1), op("size", 0, 2, 3)], "a\n"))


def main():
    mounts = sys.argv[3:]
    test_checkers()
    caching = {
        os.path.basename(mount) for mount in mounts if "never stale: read permits" in read(f"{mount}/.quorumfs/status")
    }
    by_key, wrong = collections.defaultdict(list), []
    for key in BUSY + CALM:
        os.makedirs(os.path.dirname(f"{mounts[0]}/{key}"), exist_ok=True)
        write(f"{mounts[0]}/{key}", "first", os.O_TRUNC)
        by_key[key].append(Op("put", key, "first", 0, 0, ""))
    print("begun", flush=True)
    workers = [
        (worker, mount, os.path.basename(mount) in caching) for worker, mount in enumerate(mounts * WORKERS_PER_MOUNT)
    ]
    with multiprocessing.get_context("fork").Pool(len(workers)) as pool:
        for history, errors in pool.starmap(work, workers, 1):
            wrong += errors
            for op in history:
                by_key[op.key].append(op)
    if TIMED:
        tolerate_slow_mixtures(by_key, caching)
    for key, ops in by_key.items():
        path = f"{mounts[0]}/{key}"
        if key in BUSY + CALM:
            wrong += value_violations(ops)
        else:
            wrong += log_violations(ops, read(path) if perform("size", path, "") else "")
    ops = [op for ops in by_key.values() for op in ops if op.mount]
    done = collections.Counter(op.mount for op in ops if op.end < math.inf)
    if len(done) < len(mounts):
        wrong.append("a mount completed no operation")
    for line in wrong[:20]:
        print(line.replace("..", ""))
    print(
        f"{succeeded.value} operations {dict(done)}, {sum(op.end == math.inf for op in ops)} failed,",
        f"{len(wrong)} wrong",
    )
    return bool(wrong)


succeeded = multiprocessing.Value("q")
sys.exit(main())
