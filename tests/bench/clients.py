"""clients.py: measures the throughput and CPU time of 1, 2, 4 and 16 clients, and estimates the gain from more
processors.

Rates and CPU times come from an unmodified daemon. A second daemon runs with lock_times.c, which reports how long its
locks are held. The busiest pthread mutex is taken to be the coordinator's lock, and the busiest GLib mutex the front
end's lock.
"""

import argparse
import contextlib
import os
import resource
import statistics
import struct
import tempfile
import types

import peers
import report
from measuring import measure, wait_until_idle

CLIENTS = [1, 2, 4, 16]
PROCESSORS = 16
LOCK_SLOTS = 4096


class Timed(peers.Quorumfs):
    name = "timed"

    def spawn(self, *command):
        with open(self.path("locks"), "wb") as file:
            file.truncate(16 * LOCK_SLOTS)
        return super().spawn(
            "env",
            "LD_PRELOAD=" + os.path.join(self.build, "tests/bench/lock_times.so"),
            "QFS_LOCK_TIMES=" + self.path("locks"),
            *command,
        )

    def held_ns(self):
        with open(self.path("locks"), "rb") as file:
            return dict(struct.iter_unpack("QQ", file.read()))


def processor_seconds(peer):
    """Returns the CPU seconds used by the daemon, and those used by the clients that have exited."""
    with open(f"/proc/{peer.pid}/stat") as file:
        fields = file.read().rpartition(")")[2].split()
    clients = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), clients.ru_utime + clients.ru_stime


def one_round(build, plain, timed, case):
    """Returns the operations per second, and the µs per operation in the daemon, in the client and under each of the
    two locks."""
    before = processor_seconds(plain)
    result = measure(build, plain, case)
    spent = [1e6 * (b - a) / result["ops"] for a, b in zip(before, processor_seconds(plain))]
    before = timed.held_ns()
    ops = measure(build, timed, case)["ops"]
    held = {mutex: (ns - before.get(mutex, 0)) / 1e3 / ops for mutex, ns in timed.held_ns().items()}
    return [
        result["per_second"],
        *spent,
        *(max(us for mutex, us in held.items() if mutex & 1 == kind) for kind in (0, 1)),
    ]


def run(given, stack):
    work = stack.enter_context(tempfile.TemporaryDirectory(prefix="quorumfs-clients-", dir=given.dir))
    pair = [kind(work, given.build) for kind in (peers.Quorumfs, Timed)]
    for peer in pair:
        stack.callback(peer.stop)
        peer.start()
    rows, bounds = [], []
    for operation, size in ("get", 1024), ("put", 1024), ("put", 1000000):
        for clients in CLIENTS:
            case = types.SimpleNamespace(
                id=operation,
                operation=operation,
                size=size,
                clients=clients,
                keys=160 if size < 9999 else 16,
                seconds=given.seconds,
                random=False,
            )
            for peer in pair if operation == "get" else []:
                measure(given.build, peer, case, "fill")
            wait_until_idle(pair)
            rounds = [one_round(given.build, *pair, case) for _ in range(given.rounds)]
            rate, daemon, client, *locks = map(statistics.median, zip(*rounds))
            title = f"{operation} of {size:,} B"
            rows.append([f"{title}, {clients} clients", *map(report.number, (rate, daemon, client, *locks))])
            if clients == CLIENTS[-1]:
                bounds.append([title, *map(report.number, (1e6 * PROCESSORS / (daemon + client), 1e6 / max(locks)))])
    report.print_table(
        rows, ["", "a second", "daemon, µs", "client, µs", "coordinator's lock, µs", "front end's lock, µs"]
    )
    print(
        f"\nMeasured on {os.cpu_count()} processors. With {PROCESSORS}, no more could be done a second than the lesser"
        " of these:\n"
    )
    report.print_table(bounds, ["", "by processor time", "by the busiest lock"])


def main():
    parser = argparse.ArgumentParser(prog="run.sh clients", description=__doc__.partition(": ")[2])
    parser.add_argument("--rounds", type=int, choices=range(1, 100), metavar="N", default=3)
    parser.add_argument("--seconds", type=float, default=0.5, help="of each measurement (0.5)")
    parser.add_argument("--dir", default="/var/tmp", help="where the stores lie meanwhile (/var/tmp)")
    parser.add_argument("--build", required=True, help=argparse.SUPPRESS)
    try:
        with contextlib.ExitStack() as stack:
            run(parser.parse_args(), stack)
    except (peers.Unavailable, RuntimeError) as why:
        raise SystemExit(str(why))


main()
