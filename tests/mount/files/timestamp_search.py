"""Usage: timestamp_search.py MOUNT LENGTH

Compares the store with a plain map from paths to their newest versions, after every sequence of up to LENGTH puts and
deletes with explicit timestamps. One name is the directory of the other. A request may be refused with a listed error,
and must then change no key. A sequence is only extended if its last request was applied.
"""
import errno
import itertools
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import rpc

MOUNT, LENGTH = sys.argv[1], int(sys.argv[2])
NAMES = ["a", "a/b"]
REQUESTS = list(itertools.product(["put", "delete"], NAMES, [1, 2, 3]))


def send(verb, key, timestamp):
    """Does what the commands do, and returns the outcome or the errno value."""
    if verb == "put":
        try:
            os.makedirs(os.path.dirname(f"{MOUNT}/{key}"), exist_ok=True)
        except FileExistsError:
            return errno.ENOTDIR
    return rpc.change(MOUNT, key, b"%d" % timestamp if verb == "put" else None, timestamp=timestamp)


def may_refuse(error, root, name, timestamp, versions):
    if error == errno.ERANGE:
        # The other name must have a version that the store could confuse with one of this name.
        return versions.get(NAMES[1 - NAMES.index(name)], (0,))[0] >= timestamp
    if error == errno.ENOTDIR:
        return name != "a" and os.path.isfile(f"{root}/a")
    return error in (errno.EISDIR, errno.ENOTEMPTY) and os.path.isdir(f"{root}/{name}")


def value_of(path):
    try:
        with open(path) as file:
            return file.read()
    except (FileNotFoundError, IsADirectoryError, NotADirectoryError):
        return None


def run(number, sequence):
    """Returns the outcome of the last request, and what is wrong."""
    root = f"{MOUNT}/{len(sequence)}-{number}"
    os.mkdir(root)
    versions = {}  # A version is (timestamp, is a deletion), so that a deletion wins a tie.
    for verb, name, timestamp in sequence:
        version = (timestamp, verb == "delete")
        outcome = send(verb, f"{os.path.basename(root)}/{name}", timestamp)
        # A directory has a timestamp from the clock.
        wins = version >= versions.get(name, version) and not os.path.isdir(f"{root}/{name}")
        if isinstance(outcome, int):
            if not may_refuse(outcome, root, name, timestamp, versions):
                return outcome, f"{sequence}: {os.strerror(outcome)}"
        elif (
            outcome == "applied" and verb == "delete" and versions.get(name, (0, False)) > version and versions[name][1]
        ):
            pass  # A floor has replaced the later tombstone, and the key is deleted either way.
        elif outcome != ("applied" if wins else "superseded"):
            return outcome, f"{sequence}: {outcome}"
        elif wins:
            versions[name] = version
    for name in NAMES:
        timestamp, is_deleted = versions.get(name, (0, True))
        if value_of(f"{root}/{name}") != (None if is_deleted else str(timestamp)):
            return outcome, f"{sequence}: wrong value of {name}"
    return outcome, None


def main():
    prefixes, outcomes = [()], set()
    with ThreadPoolExecutor(8) as pool:
        for length in range(1, LENGTH + 1):
            sequences = [prefix + (request,) for prefix in prefixes for request in REQUESTS if request not in prefix]
            results = list(pool.map(run, itertools.count(), sequences))
            faults = [fault for _, fault in results if fault]
            for fault in faults[:5]:
                print("#", fault)
            print(f"{'not ok' if faults else 'ok'} - {len(sequences)} sequences of length {length} agree with the map")
            prefixes = [sequence for sequence, result in zip(sequences, results) if result == ("applied", None)]
            outcomes.update(outcome for outcome, _ in results)
    print(f"{'ok' if outcomes >= {'applied', 'superseded', errno.ERANGE} else 'not ok'} - the search met each outcome")


main()
