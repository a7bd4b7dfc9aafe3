"""one_version.py QUORUMFS KEY READS SIZE: runs `quorumfs get --json` concurrently with writers, and prints
inconsistencies.

Each value is written once, so values, timestamps and versions must correspond one to one. Only the empty value can have
many versions. The truncation by `>` becomes a version of its own if a rename or an open with O_RDWR precedes the first
write.
"""

import json
import os
import subprocess
import sys
import threading
import time

QUORUMFS, KEY, READS, SIZE = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
if not os.path.exists(os.path.join(os.path.dirname(KEY), ".quorumfs")):
    sys.exit(f"{KEY}: refusing to overwrite a file that is not in the root directory of a mount")
written = set()
lock = threading.Lock()
enough = threading.Event()
count = 0


def new_value():
    global count
    with lock:
        count += 1
        value = f"{count:08d}" * (SIZE // 8)
        written.add(value)
    return value


def write(path, flags, value):
    fd = os.open(path, flags, 0o644)
    try:
        os.write(fd, value.encode())
    finally:
        os.close(fd)


def replace(value):
    write(KEY, os.O_WRONLY | os.O_TRUNC | os.O_CREAT, value)


def in_place(value):
    write(KEY, os.O_RDWR, value)


def rename(value):
    replace_by = KEY + ".new"
    write(replace_by, os.O_WRONLY | os.O_TRUNC | os.O_CREAT, value)
    os.rename(replace_by, KEY)


def put(value):
    subprocess.run([QUORUMFS, "put", KEY, value], check=True, stdout=subprocess.DEVNULL)


def keep_writing(kind, pause):
    while not enough.is_set() and threading.main_thread().is_alive():
        kind(new_value())
        time.sleep(pause)


def main():
    threading.excepthook = lambda failure: print(f"a writer failed: {failure.exc_value}")
    replace(new_value())
    kinds = [replace, rename, put]
    if (
        SIZE <= 4096
    ):  # In-place writes go through the page cache, so a value of several pages would become several versions.
        kinds.append(in_place)
    writers = [threading.Thread(target=keep_writing, args=(kind, 0.002)) for kind in kinds]
    for writer in writers:
        writer.start()
    value_of, timestamp_of = {}, {}
    reads = 0
    while reads < READS or (len(timestamp_of) < 2 and all(writer.is_alive() for writer in writers)):
        got = json.loads(subprocess.run([QUORUMFS, "get", "--json", KEY], check=True, stdout=subprocess.PIPE).stdout)
        value, timestamp, version = got["value"], got["timestamp"], got["version"]
        reads += 1
        if value not in written and value != "":
            print(f"read a value that was never written: {value[:40]}... ({len(value)} bytes)")
        if value_of.setdefault(timestamp, value) != value or value_of.setdefault(version, value) != value:
            print(f"{version} has two values")
        if timestamp_of.setdefault(value, timestamp) != timestamp and value != "":
            print(f"{value[:8]} has two timestamps")
    enough.set()
    for writer in writers:
        writer.join()
    print(f"{reads} reads, {len(timestamp_of)} values of {count}", file=sys.stderr)
    if len(timestamp_of) < 2:
        print("the value never changed during the reads")


main()
