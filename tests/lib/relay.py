"""relay.py ADDRESS FROM:TO...: forwards TCP connections from each port FROM to its port TO.

A test sends SIGSTOP to the relay to simulate a network outage. If the variable LATENCY_FILE names a file, it holds
the number of seconds that the relay adds to each round trip. While the file that HOLD_FILE names exists, the relay
holds back data that contains the text of that file, and creates HOLD_FILE.reached.
While the file that STALL_FILE names exists, a commit
to etcd that contains its text is the last request to pass.
"""

import contextlib
import os
import pathlib
import sys
import threading
import time

from tcp_relay import Relay


def delay():
    if "LATENCY_FILE" in os.environ:
        with open(os.environ["LATENCY_FILE"]) as file:
            time.sleep(float(file.read() or 0) / 2)


def hold(data):
    if "HOLD_FILE" in os.environ:
        file = pathlib.Path(os.environ["HOLD_FILE"])
        with contextlib.suppress(FileNotFoundError):
            if (text := file.read_bytes()) and text in data:
                file.with_suffix(".reached").touch()
                while file.exists():
                    time.sleep(0.01)


is_stalled = threading.Event()


def stall(request):
    path = os.environ.get("STALL_FILE", "")
    while is_stalled.is_set() and os.path.exists(path):
        time.sleep(0.01)
    try:
        with open(path, "rb") as file:
            if b"data/w/" in request and file.read() in request:  # Each commit writes such a key.
                is_stalled.set()
    except FileNotFoundError:
        is_stalled.clear()


class FaultyRelay(Relay):
    def carry(self, pieces, are_requests):
        for data in pieces:
            delay()
            hold(data)
            if are_requests:
                stall(data)
            yield data


for pair in sys.argv[2:]:
    FaultyRelay(*((sys.argv[1], int(port)) for port in pair.split(":")))
threading.Event().wait()
