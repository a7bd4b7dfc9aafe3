"""bulk.py: benchmarks that time a whole command: transferring a 1 GiB file, and listing and overwriting 100,000
files."""

import os
import shutil
import subprocess
import tempfile
import time

import cases
import peers
from measuring import rotated, turns, wait_until_idle

IDS = ["write-1g", "read-1g", "ls", "history"]
TITLES = {
    "write-1g": "write 1 GiB and fsync, s",
    "read-1g": "read 1 GiB, cached, s",
    "ls": "ls -l of 100,000 files, s",
    "history": "overwrite 100,000 after a snapshot, s",
}
MIB = 1024
ENTRIES = 100_000


def directories(running, names):
    return {name: running[name].target.split(":", 1)[1] for name in names if name in running}


def timed(command):
    before = time.monotonic()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return time.monotonic() - before


def write(path):
    block = os.urandom(1 << 20)  # Compression works on smaller pieces, so it gains nothing from the repetition.
    before = time.monotonic()
    with open(path, "wb") as file:
        file.writelines([block] * MIB)
        file.flush()
        os.fsync(file.fileno())
    return time.monotonic() - before


def write_rounds(running, rounds):
    places = directories(running, cases.without(cases.FILES, "minimal FUSE"))
    took = {name: [] for name in places}
    took["ext4, 3 times"] = []
    for number in range(rounds):
        for name, place in rotated(places.items(), number):
            wait_until_idle(running.values())
            took[name].append(write(os.path.join(place, "big")))
        if "ext4" in places:
            wait_until_idle(running.values())
            took["ext4, 3 times"].append(sum(write(os.path.join(places["ext4"], f"big{i}")) for i in range(3)))
    return took


def read_rounds(running, rounds):
    places = directories(running, cases.without(cases.FILES, "minimal FUSE"))
    command = {
        name: ["dd", "if=" + os.path.join(place, "big"), "of=/dev/null", "bs=1M"] for name, place in places.items()
    }
    for name, place in places.items():
        if not os.path.exists(os.path.join(place, "big")):
            write(os.path.join(place, "big"))
        timed(command[name])
    took = {name: [] for name in places}
    wait_until_idle(running.values())
    for name in turns(places, rounds):
        took[name].append(timed(command[name]))
    return took


def fill(target, build):
    subprocess.run(
        [os.path.join(build, "tests/bench/measure"), target, "fill", "--keys", str(ENTRIES), "--size", "16"],
        check=True,
        stdout=subprocess.DEVNULL,
    )


def list_rounds(running, rounds):
    # passthrough_ll is left out. It keeps every file that was looked up open, which would exceed its limit of open
    # files.
    places = directories(running, ["quorumfs", "before", "ext4"])
    for name in places:
        places[name] = os.path.join(places[name], "many")
        os.makedirs(places[name])
        fill("file:" + places[name], running["quorumfs"].build)
    took = {name: [] for name in places}
    wait_until_idle(running.values())
    for number in range(rounds + 1):
        for name, place in rotated(places.items(), number):
            seconds = timed(["env", "LC_ALL=C", "ls", "-ln", place])
            if number > 0:  # The first round only fills the caches.
                took[name].append(seconds)
    return took


def overwrite(peer, options):
    """Times the overwriting of all files in a new store.

    With history enabled, the mount takes an automatic snapshot before its first change, so each key leaves a historical
    version.
    """
    work = tempfile.mkdtemp(dir=peer.dir)
    try:
        for _ in ("fill", "overwrite"):
            store = peers.Quorumfs(tempfile.mkdtemp(dir=work), peer.build)
            store.options = "store=" + os.path.join(work, "store") + options
            try:
                store.start()
                before = time.monotonic()
                fill(store.target, peer.build)
                seconds = time.monotonic() - before
            finally:
                store.stop()
        return seconds
    finally:
        shutil.rmtree(work)


def history_rounds(running, rounds):
    took = {"quorumfs": [], "history=0": []}
    for name, options in turns([("quorumfs", ""), ("history=0", ",history=0")], rounds):
        took[name].append(overwrite(running["quorumfs"], options))
    return took


def run(name, running, rounds, summary):
    took = {"write-1g": write_rounds, "read-1g": read_rounds, "ls": list_rounds, "history": history_rounds}[name](
        running, rounds
    )
    return {peer: summary([{"seconds": s} for s in values], "seconds") for peer, values in took.items() if values}
