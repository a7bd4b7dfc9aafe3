"""wear.py: measures the bytes and the disk flushes that a trickle of 8-byte puts causes, in quorumfs and its peers.

The bytes are write_bytes of /proc/PID/io, so they do not include the journal of the filesystem. strace counts the
flushes. Neither figure depends on speed, so all peers and periods run at the same time.
"""

import argparse
import concurrent.futures
import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
import time

import peers

PERIODS_S = (1, 5)
KEYS = 200
SETTLE_S = 13  # The automatic snapshot of the initial keys must not count.
SQLITE = """import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.executescript("pragma journal_mode=wal; pragma synchronous=full; create table kv (key text primary key, value text)")
for line in sys.stdin:
    db.execute("replace into kv values (?, ?)", line.split())
"""


class Sqlite(peers.Sqlite):
    """SQLite in a process of its own, which syncs each commit."""

    def start(self):
        self.processes.append(
            subprocess.Popen([sys.executable, "-c", SQLITE, self.path("one.db")], stdin=subprocess.PIPE, text=True)
        )


def put(peer, key, value):
    if isinstance(peer, peers.Quorumfs):
        with open(os.path.join(peer.mount, key), "w") as file:
            file.write(value)
    elif isinstance(peer, peers.Etcd):
        peers.run("etcdctl", "--endpoints", peer.urls[0], "put", key, value)
    elif isinstance(peer, peers.Redis):
        peers.run("redis-cli", "-p", peer.target.partition(":")[2], "set", key, value)
    else:
        print(key, value, file=peer.processes[0].stdin, flush=True)


def counters(peer):
    """Returns the bytes that the peer's processes have written, and the flushes since strace attached."""
    written = 0
    for process in peer.processes:
        with open(f"/proc/{process.pid}/io") as file:
            written += next(int(line.split()[1]) for line in file if line.startswith("write_bytes:"))
    with open(peer.path("trace")) as file:
        return written, sum("sync(" in line for line in file)


def measure(peer, period_s, seconds):
    """Returns the KiB and the flushes for each put."""
    for number in range(KEYS):
        put(peer, f"key{number}", "value")
    put(peer, "beat", "value")
    attach = [word for process in peer.processes for word in ("-p", str(process.pid))]
    with subprocess.Popen(
        ["strace", "-f", "-qq", "-e", "trace=fsync,fdatasync", "-o", peer.path("trace"), *attach]
    ) as tracer:
        try:
            time.sleep(SETTLE_S)
            before, puts = counters(peer), max(seconds // period_s, 1)
            for number in range(puts):
                put(peer, "beat", f"{number:08}")
                time.sleep(period_s)
            time.sleep(2)  # Work that is merely postponed must count.
            after = counters(peer)
        finally:
            tracer.terminate()
    return (after[0] - before[0]) / 1024 / puts, (after[1] - before[1]) / puts


def run(given, stack):
    peers.need("strace")
    work = tempfile.mkdtemp(prefix="quorumfs-wear-", dir=given.dir)
    stack.callback(shutil.rmtree, work)
    kinds = [(kind, given.build) for kind in (peers.Quorumfs, peers.Etcd, peers.Redis, Sqlite)]
    if given.before:
        kinds.insert(1, (peers.Before, given.before))
    running = {}
    for period_s in PERIODS_S:
        for kind, build in kinds:
            peer = running[kind.name, period_s] = kind(os.path.join(work, str(period_s)), build)
            stack.callback(peer.stop)
            peer.start()
    with concurrent.futures.ThreadPoolExecutor(len(running)) as pool:
        results = {name: pool.submit(measure, peer, name[1], given.seconds) for name, peer in running.items()}
    print(f"{'':16}" + "".join(f"{f'one put in {period_s} s':>30}" for period_s in PERIODS_S))
    print(f"{'':16}" + f"{'KiB':>12}{'flushes':>9}{'GB a day':>9}" * len(PERIODS_S))
    for kind, _ in kinds:
        cells = ""
        for period_s in PERIODS_S:
            kib, flushes = results[kind.name, period_s].result()
            cells += f"{kib:12.0f}{flushes:9.1f}{kib * 1024 * 86400 / period_s / 1e9:9.1f}"
        print(f"{kind.name:16}{cells}")


def main():
    parser = argparse.ArgumentParser(prog="run.sh wear", description=__doc__.partition(": ")[2])
    parser.add_argument("--seconds", type=int, default=120, help="how long the trickle lasts (120)")
    parser.add_argument("--before", metavar="DIR", help="the directory of another build of quorumfs, as one more peer")
    parser.add_argument("--dir", default="/var/tmp", help="where the stores lie meanwhile: on a disk (/var/tmp)")
    parser.add_argument("--build", required=True, help=argparse.SUPPRESS)
    try:
        with contextlib.ExitStack() as stack:
            run(parser.parse_args(), stack)
    except peers.Unavailable as why:
        sys.exit(str(why))


main()
