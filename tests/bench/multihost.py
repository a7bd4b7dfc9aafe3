"""multihost.py: compares the etcd engine with the embedded engine, GlusterFS and a plain client of the same etcd
cluster.

All peers run at the same time and take turns in each round. Each result is the median of its rounds.
"""

import argparse
import concurrent.futures
import contextlib
import io
import json
import os
import statistics
import sys
import tarfile
import tempfile
import time
import types

import peers
import report
from cases import Case
from measuring import Progress, measure, turns

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
DEFAULT, LEASES, EMBEDDED, GLUSTER, GRPC = "over etcd", "read_leases", "embedded", "GlusterFS", "gRPC"
GET, PUT = Case("get", "get, hot, µs", "get", []), Case("put", "put over a value, µs", "put", [])
CLONE, TAR = "git clone, s", "tar x, s"


class Embedded(peers.Quorumfs):
    name = EMBEDDED


class Host(peers.Quorumfs):
    def __init__(self, work, build, name, options):
        self.name = name
        super().__init__(work, build)
        self.options = options

    def start(self):
        peers.run(os.path.join(self.build, "quorumfs"), "with", "-o", self.options, "true")  # This creates the store.
        super().start()

    def counts(self):
        """Returns the number of requests that this host has sent to etcd, and the number of etcd's commits."""
        time.sleep(1.5)  # Wait until the daemon has refreshed its cached status.
        with open(os.path.join(self.mount, ".quorumfs/status.json")) as file:
            status = json.load(file)
        return status["requests"], status["revision"]


def started(stack, peer):
    stack.callback(peer.stop)
    peer.start()
    return peer


def seconds(*command):
    began = time.monotonic()
    peers.run(*command)
    return time.monotonic() - began


def make_archive(path, files):
    """Creates a tar archive of files of 1 KiB, with 100 files per directory."""
    with tarfile.open(path, "w") as archive:
        for i in range(files):
            info = tarfile.TarInfo(f"{i // 100}/{i}")
            info.size, info.mtime = 1024, int(time.time()) - 60
            archive.addfile(info, io.BytesIO(os.urandom(info.size)))


def measure_tree(figures, title, peer, tree, command):
    """Times a command that creates the directory `tree`. Over etcd, also counts requests and commits per entry."""
    before = peer.counts() if isinstance(peer, Host) else None
    figures[title].setdefault(peer.name, []).append(seconds(*command))
    if before is not None:
        after = peer.counts()
        entries = sum(len(directories + files) for _, directories, files in os.walk(tree))
        for what, old, new in zip(("requests", "commits"), before, after):
            row = figures.setdefault(f"{title.rpartition(',')[0]}, {what} per entry", {})
            row.setdefault(peer.name, []).append((new - old) / entries)


def measure_all(given, work, mounts, client):
    """Runs all measurements. Returns {title: {peer name: [result of each round]}}."""
    figures = {title: {} for title in (GET.title, PUT.title, CLONE, TAR)}
    archive, repository = os.path.join(work, "files.tar"), os.path.join(work, "repository")
    make_archive(archive, given.files)
    peers.run("git", "clone", "--bare", "--depth=1", "file://" + TOP, repository)
    for peer in [*mounts, client]:
        measure(given.build, peer, GET, "fill")
    short = [(case, peer) for case in (GET, PUT) for peer in [*mounts, client]] * 5
    progress = Progress((len(short) + len(mounts)) * given.rounds)
    for case, peer in turns(short, given.rounds):
        figures[case.title].setdefault(peer.name, []).append(measure(given.build, peer, case)["median_us"])
        progress.step(f"{case.id}: {peer.name}")
    for peer in turns(mounts, given.rounds):
        clone, unpacked = tempfile.mkdtemp(dir=peer.mount), tempfile.mkdtemp(dir=peer.mount)
        measure_tree(figures, CLONE, peer, clone, ["git", "clone", "file://" + repository, clone])
        measure_tree(figures, TAR, peer, unpacked, ["tar", "-C", unpacked, "-xf", archive])
        progress.step(f"git and tar: {peer.name}")
    progress.end()
    return figures


def fill_directory(directory, names):
    def write(i):
        with open(os.path.join(directory, str(i)), "w") as file:
            file.write("value")

    os.mkdir(directory)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(write, range(names)))


def print_figures(figures):
    columns = [DEFAULT, LEASES, EMBEDDED, GLUSTER, GRPC]
    median = {
        (title, name): statistics.median(rounds) for title, row in figures.items() for name, rounds in row.items()
    }
    report.print_table(
        [
            [title] + [report.number(median[title, name]) if name in row else "" for name in columns]
            for title, row in figures.items()
        ],
        [""] + columns,
    )
    print()
    ratios = [(GET.title, LEASES, EMBEDDED, " (target: 1.2)"), (GET.title, DEFAULT, GRPC, "")]
    ratios += [(PUT.title, own, GRPC, " (target: 1.5)") for own in (DEFAULT, LEASES)]
    ratios += [
        (title, own, other, "") for title in (CLONE, TAR) for own in (DEFAULT, LEASES) for other in (GLUSTER, EMBEDDED)
    ]
    for title, own, other, target in ratios:
        if (title, other) in median:
            print(
                f"{title.rpartition(',')[0]}: {own} / {other} = "
                f"{report.number(median[title, own] / median[title, other])}{target}"
            )


def run(given, stack):
    work = stack.enter_context(tempfile.TemporaryDirectory(prefix="quorumfs-multihost-", dir=given.dir))
    url = started(stack, peers.Etcd(work, given.build)).leader()  # All clients use the same etcd member.

    def host(name, options):
        return started(stack, Host(work, given.build, name, f"engine=etcd,endpoints={url},{options}"))

    mounts = [
        host(DEFAULT, "prefix=/default"),
        host(LEASES, "prefix=/leases,read_leases"),
        started(stack, Embedded(work, given.build)),
    ]
    try:
        mounts.append(started(stack, peers.Gluster(work, given.build)))
    except peers.Unavailable as why:
        print(f"without {GLUSTER}: {why}", file=sys.stderr)
    print_figures(measure_all(given, work, mounts, types.SimpleNamespace(name=GRPC, target="grpc:" + url)))
    fill_directory(os.path.join(mounts[1].mount, "listed"), given.names)
    lister = host("lister", "prefix=/leases")
    before = lister.counts()[0]
    took = seconds("ls", "-l", os.path.join(lister.mount, "listed"))
    print(
        f"ls -l of {given.names:,} names by a new host: {lister.counts()[0] - before} requests "
        f"in {report.number(took)} s"
    )
    print(f"load at the end: {os.getloadavg()[0]:.1f} on {os.cpu_count()} processors")


def main():
    parser = argparse.ArgumentParser(prog="run.sh etcd", description=__doc__.partition(": ")[2])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--files", type=int, default=3000, help="that tar unpacks (3000)")
    parser.add_argument("--names", type=int, default=10000, help="that ls lists (10000)")
    parser.add_argument("--dir", default="/var/tmp", help="where the stores lie meanwhile (/var/tmp)")
    parser.add_argument("--build", required=True, help=argparse.SUPPRESS)
    try:
        with contextlib.ExitStack() as stack:
            run(parser.parse_args(), stack)
    except peers.Unavailable as why:
        sys.exit(str(why))


main()
