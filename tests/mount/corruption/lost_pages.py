"""Loses the writes of random blocks of a store's files, follows the advice of `status`, and reads everything.

usage: lost_pages.py PROGRAM DIRECTORY LAYOUT DAMAGED OUTAGE FIRST_SEED SEEDS

LAYOUT is NODES/REPLICAS, and DAMAGED the number of nodes that lose writes. The last node has no OUTAGE ("none"),
"returns" after some appends, or is "gone" for good. While fewer disks are bad than there are replicas, every file
must be right in the end, and no read may be wrong before. Otherwise a loss must be reported.

A crash can follow a write of the daemon's own, such as a directory's times. If one node then loses its whole replica
and another is gone, these two may have been that write's quorum, so the store rightly warns of a possible loss.
"""

import collections
import errno
import pathlib
import random
import re
import shutil
import subprocess
import sys
import time

BLOCK = 4096
FILES = ("replica.db", "replica.db-meta", "replica.db-pages", "replica.db-wal")
WAIT_TIMEOUT_S = 120


class Store:
    """A store with an older and two newer states, one of which a crash has left."""

    def __init__(self, program, top, nodes, replicas):
        self.program, self.top, self.nodes, self.replicas = program, pathlib.Path(top), nodes, replicas
        self.live, self.mnt, self.daemon = self.top / "live", self.top / "mnt", None
        self.files, self.is_disk_lost = {}, False

    def node(self, number, state="live"):
        return self.top / state / f"disk{number}/node"

    def command(self, *words):
        return subprocess.run([self.program, *map(str, words)], capture_output=True, text=True, check=False)

    def mount(self, *options):
        options = ",".join([f"store={self.live}/store,noatime,timeout=30s", *options])
        with open(self.top / "log", "a") as log:
            self.daemon = subprocess.Popen(
                [self.program, "mount", "-f", "-o", options, self.mnt], stdout=log, stderr=log
            )
        while not (self.mnt / ".quorumfs/status").exists():
            assert self.daemon.poll() is None, "the store does not mount"
            time.sleep(0.02)

    def kill(self):
        if self.daemon:
            self.daemon.kill()
            self.daemon.wait()
        subprocess.run(["fusermount3", "-uz", self.mnt], capture_output=True, check=False)

    def save(self, state):
        """Keeps the store as a crash leaves it, and as an unmount does."""
        while '"sync_running": false' not in (self.mnt / ".quorumfs/status.json").read_text():
            time.sleep(0.05)
        self.kill()
        shutil.copytree(self.live, self.top / f"{state}-killed")
        self.mount()
        self.command("umount", self.mnt)
        self.daemon.wait()
        shutil.copytree(self.live, self.top / state)

    def put(self, name, value):
        (self.mnt / name).write_bytes(value)
        self.files[name] = value

    def build(self, count=200):
        rand = random.Random(0)
        numbers = range(1, self.nodes + 1)
        for path in [self.mnt, *(self.node(number).parent for number in numbers)]:
            path.mkdir(parents=True)
        self.mount(
            f"history=0,nodes={self.nodes},replicas={self.replicas}", *(f"node{n}={self.node(n)}" for n in numbers)
        )
        for directory in range(4):
            (self.mnt / f"d{directory}").mkdir()
        names = [f"d{i % 4}/{i:040}" for i in range(count)]
        for i, name in enumerate(names[: count * 2 // 3]):
            self.put(name, rand.randbytes(100000 if i % 20 == 0 else 100))
        self.save("old")
        self.mount()
        for i, name in enumerate(names):
            if name in self.files and i % 7 == 1:
                (self.mnt / name).unlink()
                self.files[name] = None
            elif name in self.files and i % 40 == 0:
                with open(self.mnt / name, "r+b") as file:
                    file.write(b"new")
                self.files[name] = b"new" + self.files[name][3:]
            elif name not in self.files or i % 3 == 0:
                self.put(name, rand.randbytes(100000 if i % 20 == 0 else 100))
        self.command("gc", self.mnt)
        self.save("new")

    def reset(self, state):
        self.kill()
        shutil.rmtree(self.live)
        shutil.copytree(self.top / state, self.live)
        (self.top / "log").unlink(missing_ok=True)

    def lose_writes(self, number, rand):
        share = rand.choice([0.05, 0.3, 0.7])
        for name in FILES:
            choices = random.Random(rand.random())
            path = self.node(number) / name
            if not path.exists():
                continue
            old = (self.node(number, "old-killed" if name.endswith("wal") else "old") / name).read_bytes()
            data = bytearray(path.read_bytes())
            for at in range(0, len(data), BLOCK):
                if choices.random() < share:
                    data[at : at + BLOCK] = old[at : at + BLOCK].ljust(BLOCK, b"\0")[: len(data) - at]
            path.write_bytes(data)

    def read_all(self, files):
        """Counts the files that are right, wrong and unreadable."""
        counts = collections.Counter()
        for name, value in files.items():
            try:
                counts["right" if (self.mnt / name).read_bytes() == value else "wrong"] += 1
            except OSError as error:
                counts["failed" if error.errno != errno.ENOENT else "right" if value is None else "wrong"] += 1
        return counts

    def settle(self):
        """Replaces the nodes that `status` names, until all are up. Returns False if the store gives up."""
        deadline = time.monotonic() + WAIT_TIMEOUT_S
        while time.monotonic() < deadline:
            status = self.command("status", self.mnt).stdout
            if re.search(r"nodes are up|node is up|all nodes have lost", status):
                return "have lost" not in status
            advice = re.search(r" ([\d ]+ replace.*)", status)
            if advice and (self.is_disk_lost or "directory is missing" not in status):
                self.command("nodes", self.mnt, *advice[1].split())
            time.sleep(0.2)
        return False

    def scrub(self):
        """A scrub can find damage that needs the operator, so the advice is followed while it runs."""
        with subprocess.Popen(
            [self.program, "scrub", self.mnt], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        ) as scrub:
            while scrub.poll() is None and self.settle():
                time.sleep(0.1)
            scrub.kill()

    def play(self, outage):
        """Returns the counts of read_all at first and in the end, and the final status."""
        files, disk = dict(self.files), self.node(self.nodes).parent
        self.is_disk_lost = outage == "gone"
        if outage != "none":
            disk.rename(self.live / "away")
        self.mount()
        first = self.read_all(files)
        if outage == "returns":
            for name in list(files)[::9]:
                try:
                    with open(self.mnt / name, "ab", buffering=0) as file:
                        file.write(b"more")
                    files[name] = (files[name] or b"") + b"more"
                except OSError as error:
                    if error.errno == errno.ETIMEDOUT or files[name] is None:
                        del files[name]  # The outcome of such a write is unknown.
            (self.live / "away").rename(disk)
        if outage != "none":
            disk.mkdir(exist_ok=True)
            self.command("nodes", self.mnt, self.nodes, "up")
        if self.settle():
            self.scrub()
            self.settle()
        return first, self.read_all(files), self.command("status", self.mnt).stdout


def main(program, top, layout, damaged, outage, first_seed, seeds):
    store = Store(program, top, *map(int, layout.split("/")))
    try:
        store.build()
        for seed in range(int(first_seed), int(first_seed) + int(seeds)):
            rand = random.Random(seed)
            has_crashed = seed % 3 == 0
            store.reset("new-killed" if has_crashed else "new")
            for number in range(1, int(damaged) + 1):
                store.lose_writes(number, rand)
            first, last, status = store.play(outage)
            is_whole = last["wrong"] + last["failed"] == 0
            if int(damaged) + (outage == "gone") < store.replicas:
                may_warn = has_crashed and outage == "gone" and "replica quarantined" in status
                if may_warn and "files may be missing" in status:
                    (store.mnt / ".quorumfs/status").write_text("seen")
                    status = store.command("status", store.mnt).stdout
                passed = is_whole and not first["wrong"] and status.startswith("HEALTHY")
            else:
                passed = is_whole or not status.startswith("HEALTHY")
            if not passed:
                sys.exit(f"seed {seed}: {dict(first)}, then {dict(last)}\n{status}{(store.top / 'log').read_text()}")
    finally:
        store.kill()


if __name__ == "__main__":
    main(*sys.argv[1:])
