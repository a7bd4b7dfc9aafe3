"""endurance.py: stops, rebuilds, scrubs, collects and grows a large store while the clients of workload.py keep
running.

The exit status is 1 if a call fails, a node is expelled as slow or silent, an event does not end, the daemon's memory
reaches 256 MiB, or a file differs from the model.
"""

import argparse
import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import peers
from workload import Workload

MEMORY_MAX_MIB = 256
POLL_S = 0.5
ERRORS_SHOWN = 5  # For each event.


class Store(peers.Mounted):
    """A store with default settings that can be mounted repeatedly. Each event is a method that returns when the event
    is over."""

    name = "quorumfs"

    def __init__(self, work, given):
        super().__init__(work, os.path.abspath(given.build))
        self.given, self.program = given, os.path.join(self.build, "quorumfs")

    def start(self, nodes, delay_ms):
        slow = (
            [f"LD_PRELOAD={self.build}/tests/bench/slow_disk.so", f"QFS_DISK_DELAY_MS={delay_ms}"] if delay_ms else []
        )
        self.mounted(
            "env",
            *slow,
            self.program,
            "mount",
            "-f",
            "-o",
            f"store={self.path('store')},nodes={nodes},replicas=3",
            self.path("mnt"),
        )
        self.wait_for(lambda status: status["quorum"] and not status["recovering"])

    def remount(self, nodes, delay_ms):
        """Mounts the store again, with none of its files in the page cache."""
        daemon = self.processes[-1]
        daemon.terminate()  # Unlike umount, this works even if a new mount namespace has copied the mount.
        if daemon.wait(self.given.limit) != 0:
            raise ChildProcessError(f"the daemon exited with status {daemon.returncode}")
        os.rmdir(self.mount)
        for path in filter(Path.is_file, Path(self.path("store")).rglob("*")):
            with open(path) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.start(nodes, delay_ms)

    def command(self, name, *arguments):
        peers.run(self.program, name, self.mount, *arguments, timeout=self.given.limit)

    def status(self):
        return json.loads(Path(self.mount, ".quorumfs/status.json").read_text())

    def counter(self, file, name):
        """Returns a number from one of the daemon's files in /proc."""
        with open(f"/proc/{self.pid}/{file}") as lines:
            return next(int(line.split()[1]) for line in lines if line.startswith(name + ":"))

    def expulsions(self):
        """Returns how often the store has dropped a slow or silent node. A node that was stopped does not count."""
        return Path(self.path("log")).read_text().count("; continuing without it")

    def wait_for(self, condition):
        deadline = time.monotonic() + self.given.limit
        while not condition(self.status()):
            if time.monotonic() > deadline:
                raise TimeoutError(
                    f"still waiting after {self.given.limit} s:\n" + Path(self.mount, ".quorumfs/status").read_text()
                )
            time.sleep(POLL_S)

    def wait_until_healthy(self):
        """Waits until all nodes are in sync, and for any job that the event has caused."""
        jobs = "recovering", "rebalancing", "scrub_running", "scrub_requested", "gc_running"
        self.wait_for(
            lambda status: status["health"] == "healthy"
            and not any(status[job] for job in jobs)
            and all(node["state"] == "up" and node["in_sync"] for node in status["node"])
        )

    def run_undisturbed(self):
        time.sleep(self.given.seconds)

    def stop_two_nodes(self):
        self.command("nodes", "1", "2", "down")
        time.sleep(self.given.seconds)

    def start_two_nodes(self):
        self.command("nodes", "1", "2", "up")
        self.wait_until_healthy()

    def delete_node(self):
        before = self.status()
        # The rename keeps the deletion from racing with the rebuild.
        os.rename(before["node"][2]["path"], self.path("deleted"))
        shutil.rmtree(self.path("deleted"))
        self.wait_for(lambda status: status["replicas_rebuilt"] > before["replicas_rebuilt"])
        self.wait_until_healthy()

    def scrub(self):
        self.command("scrub")

    def collect(self):
        self.command("gc")

    def finish_growing(self):
        self.wait_for(lambda status: status["current_nodes"] == 6)
        self.wait_until_healthy()


def measure(store, workload, title, event, busy=True):
    """Runs an event, concurrently with the clients if `busy`, and prints its row. Returns a list of the checks that
    failed."""
    read_before, started = store.counter("io", "rchar"), time.monotonic()
    expelled_before = store.expulsions()
    # Stopping the clients at the end attributes a call that is still waiting to the event that delayed it.
    with workload.running() if busy else contextlib.nullcontext():
        event()
        seconds = time.monotonic() - started
    tally, read_mb = workload.take_tally(), (store.counter("io", "rchar") - read_before) / 1e6
    peak_mib = store.counter("status", "VmHWM") / 1024
    Path(f"/proc/{store.pid}/clear_refs").write_text("5")  # Resets the peak.
    expelled = store.expulsions() - expelled_before
    calls = f"{tally.calls:8,}{tally.longest_s:12.2f}{len(tally.errors):8}" if busy else ""
    print(f"{title:22}{seconds:8.1f}{calls:28}{expelled:10}{read_mb:9,.0f}{peak_mib:10.0f}", flush=True)
    failures = tally.errors[:ERRORS_SHOWN]
    if expelled > 0:
        failures.append(f"nodes were expelled {expelled} times")
    if peak_mib >= MEMORY_MAX_MIB:
        failures.append(f"the daemon used {peak_mib:.0f} MiB")
    return [f"{title}: {failure}" for failure in failures]


def run(store, given):
    """Prints the table, and yields a message for each check that fails."""
    store.start(nodes=5, delay_ms=0)
    root = Path(store.mount, "work")
    root.mkdir()
    workload = Workload([root], given.files)
    print(
        f"{f'{given.files:,} files, {given.delay} ms':22}{'seconds':>8}{'calls':>8}"
        f"{'longest, s':>12}{'errors':>8}{'expelled':>10}{'MB read':>9}{'peak MiB':>10}"
    )
    yield from measure(store, workload, "fill", workload.fill, busy=False)
    store.remount(nodes=5, delay_ms=given.delay)
    for title, event in (
        ("no event", store.run_undisturbed),
        ("two nodes are down", store.stop_two_nodes),
        ("they catch up", store.start_two_nodes),
        ("a node is deleted", store.delete_node),
        ("scrub", store.scrub),
        ("gc", store.collect),
    ):
        yield from measure(store, workload, title, event)
    store.remount(nodes=6, delay_ms=given.delay)
    yield from measure(store, workload, "grow to six nodes", store.finish_growing)
    store.remount(nodes=6, delay_ms=0)
    wrong = []
    yield from measure(store, workload, "compare all files", lambda: wrong.extend(workload.differences()), busy=False)
    if wrong:
        yield f"{len(wrong)} files differ from the model, such as {wrong[0]}"


def main():
    parser = argparse.ArgumentParser(prog="run.sh endurance", description=__doc__.partition(": ")[2])
    parser.add_argument("--files", type=int, default=100_000, help="the number of files in the store (100000)")
    parser.add_argument(
        "--delay",
        type=int,
        default=0,
        metavar="MS",
        help="delay each sync and uncached read; 8 resembles a hard disk (0)",
    )
    parser.add_argument(
        "--seconds", type=int, default=30, help="how long the store runs undisturbed, and then without two nodes (30)"
    )
    parser.add_argument("--limit", type=int, default=3600, metavar="SECONDS", help="how long to wait for a job (3600)")
    parser.add_argument("--dir", default="/var/tmp", help="a directory on a disk, for the temporary store (/var/tmp)")
    parser.add_argument("--build", required=True, help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.files < 1 or given.delay < 0:
        parser.error("--files must be positive, and --delay must not be negative")
    failures = []
    with tempfile.TemporaryDirectory(prefix="quorumfs-endurance-", dir=given.dir) as work:
        store = Store(work, given)
        try:
            for failure in run(store, given):
                failures.append(failure)
        except (peers.Unavailable, subprocess.TimeoutExpired, OSError) as error:
            failures.append(str(error))
        finally:
            store.stop()
        if failures:
            sys.exit("\n".join(["The daemon's log:", Path(store.path("log")).read_text(), "Failed checks:", *failures]))
    print("No call failed, no node was expelled, every job ended, and all files match the model.")


main()
