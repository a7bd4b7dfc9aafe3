"""Checks that trees below .quorumfs/at equal the store at one revision while two hosts change it.

Usage: past.py ENDPOINT HOST HOST [HOST]

All hosts write, and the first two read.

The expected tree is decoded from the keys that `etcdctl get --rev` prints, without the help of a mount.
"""

import base64
import contextlib
import json
import os
import random
import subprocess
import sys
import threading

TREES = 20
CHANGES_PER_TREE = 10
DIRECTORY, LINK = 2, 5
endpoint, hosts = sys.argv[1], sys.argv[2:]
changes = threading.Semaphore(0)
stopping = threading.Event()


def value_of(size):
    """The size determines a value, so that the expected tree needs no blobs."""
    return random.Random(size).randbytes(size)


def change(host, seed):
    chance = random.Random(seed)

    def path():
        return f"{host}/busy/{chance.choice(['a', 'b', 'a/sub', 'b/sub'])}/{chance.randrange(5)}"

    def write():
        size = chance.choice([1, 300, 300, 70000]) + chance.randrange(200)
        subprocess.run([os.environ["QUORUMFS"], "put", "-q", path(), "-"], input=value_of(size), capture_output=True)

    def move_directory():
        os.rename(*chance.sample([f"{host}/busy/a/sub", f"{host}/busy/b/sub"], 2))

    actions = [write, write, move_directory, lambda: os.rename(path(), path()), lambda: os.unlink(path())]
    actions += [lambda: os.link(path(), path())] * 3
    while not stopping.is_set():
        with contextlib.suppress(OSError):  # The names are random, and the other host changes them too.
            chance.choice(actions)()
            changes.release()


def decode(value):
    """Returns the kind, number, link count, size and inline data of a record (cluster/etcd/protocol/schema.c)."""
    at = 0

    def number():
        nonlocal at
        result = shift = 0
        while True:
            byte, at = value[at], at + 1
            result, shift = result | (byte & 127) << shift, shift + 7
            if byte < 128:
                return result

    def string():
        nonlocal at
        size = number()
        at += size
        return value[at - size : at]

    numbers = [number() for _ in range(17)]
    string(), string()
    return numbers[0], numbers[1], numbers[10], numbers[12], b"" if number() else string()


def stored_tree(revision):
    prefix = "/quorumfs/fs/e/"
    command = ["etcdctl", "--endpoints", endpoint, "--dial-timeout=60s", "--command-timeout=60s", "get", "-w", "json"]
    rows = json.loads(subprocess.check_output([*command, "--prefix", prefix, "--rev", revision]))["kvs"]
    records = {base64.b64decode(r["key"]).decode()[len(prefix) :]: decode(base64.b64decode(r["value"])) for r in rows}

    def directory(number):
        tree = {}
        for key, record in records.items():
            if key.startswith(f"{number}/"):
                kind, own, links, size, _ = records[record[4].decode()] if record[0] == LINK else record
                tree[key.split("/")[1]] = directory(own) if kind == DIRECTORY else (max(links, 1), value_of(size))
        return tree

    return directory(records["1/busy"][1])


def shown_tree(path):
    def file(entry):
        with open(entry, "rb") as opened:
            return entry.stat().st_nlink, opened.read()

    return {entry.name: shown_tree(entry) if entry.is_dir() else file(entry) for entry in os.scandir(path)}


def check(condition, name):
    print("ok -" if condition else "not ok -", name, flush=True)


os.makedirs(f"{hosts[0]}/busy/a/sub")
os.makedirs(f"{hosts[0]}/busy/b")
seed = int(os.environ["SEED"])
writers = [threading.Thread(target=change, args=(host, seed + i), daemon=True) for i, host in enumerate(hosts)]
for writer in writers:
    writer.start()
wrong, states = [], set()
for i in range(TREES):
    name = os.readlink(f"{hosts[i % 2]}/.quorumfs/at/-0s")
    while changes.acquire(blocking=False):
        pass
    for _ in range(CHANGES_PER_TREE):
        changes.acquire()
    expected = stored_tree(name[1:])
    states.add(repr(expected))
    if shown_tree(f"{hosts[i // 2 % 2]}/.quorumfs/at/{name}/busy") != expected:
        wrong.append(name)
stopping.set()
for writer in writers:
    writer.join()
check(not wrong, " ".join([f"each of {TREES} trees equals the store at one revision", *wrong]))
check(len(states) > TREES // 2, "the store has changed between the trees")
