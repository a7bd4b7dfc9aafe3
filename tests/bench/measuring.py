"""measuring.py: runs the program `measure` and summarises its results."""

import json
import os
import statistics
import subprocess
import sys
import time


class Progress:
    """Shows progress. On a terminal it rewrites one line, and elsewhere it prints only the start of each part."""

    def __init__(self, total):
        self.total, self.done, self.terminal = total, 0, sys.stderr.isatty()
        self.started = time.monotonic()

    def step(self, text):
        self.done += 1
        if self.terminal:
            left = (time.monotonic() - self.started) / self.done * (self.total - self.done)
            sys.stderr.write(f"\r\033[K[{100 * self.done // self.total:3d} %, {left:4.0f} s left] {text}")
            sys.stderr.flush()

    def end(self):
        if self.terminal:
            sys.stderr.write("\r\033[K")


def measure(build, peer, case, operation=None, tag=""):
    command = [
        os.path.join(build, "tests/bench/measure"),
        peer.target,
        operation or case.operation,
        "--size",
        str(case.size),
        "--clients",
        str(case.clients),
        "--keys",
        str(case.keys),
        "--seconds",
        str(case.seconds),
        "--tag",
        tag,
    ] + (["--random"] if case.random else [])
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    if done.returncode != 0:
        raise RuntimeError(f"{case.id} of {peer.name}: {done.stderr.strip()[-300:] or done.stdout.strip()}")
    result = json.loads(done.stdout)
    result["per_second"] = result["ops"] / result["seconds"]
    result["mean_us"] = 1e6 * case.clients * result["seconds"] / max(result["ops"], 1)  # A fill counts none.
    return result


def rotated(items, number):
    """Returns the order of `items` in round `number`, so that each is first equally often."""
    items = list(items)
    first = number % max(len(items), 1)
    return items[first:] + items[:first]


def turns(items, rounds):
    """Returns each of `items` once for each round, in a rotating order."""
    return [item for number in range(rounds) for item in rotated(items, number)]


def wait_until_idle(running):
    """Waits until the peers and the kernel have done the background work of earlier measurements, for a minute at
    most."""
    deadline = time.monotonic() + 60
    while busy := [peer.name for peer in running if peer.is_busy()]:
        if time.monotonic() > deadline:
            print(f"still busy, which may distort the next result: {', '.join(busy)}", file=sys.stderr)
            break
        time.sleep(0.1)
    # sync(2) would also wait for unrelated filesystems.
    subprocess.run(["sync", "--file-system", *(peer.dir for peer in running)], check=True)


def drop_caches():
    subprocess.run(["sync"])
    with open("/proc/sys/vm/drop_caches", "w") as file:
        file.write("3")


def summary(results, figure):
    values = [result[figure] for result in results]
    return {"value": statistics.median(values), "low": min(values), "high": max(values), "rounds": results}
