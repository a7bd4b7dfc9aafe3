"""signals.py MOUNTPOINT: appends to delayed nodes while signals arrive. Python repeats a write that fails with
EINTR."""

import glob
import itertools
import os
import signal
import sys
import threading
import time

WRITERS, APPENDS = 50, 20
SIGNALS = signal.SIGHUP, signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGALRM, signal.SIGUSR1
LINES = [b"%d\n" % i for i in range(APPENDS)]


def delay(duration):
    for path in glob.glob(".quorumfs/nodes/*/delay"):
        with open(path, "w") as file:
            file.write(duration)


def append(file):
    try:
        for line in LINES:
            file.write(line)
    finally:
        done.append(file)
        may_exit.wait()  # A thread that has exited must not be signalled.


def lines_of(name):
    with open(name, "rb") as file:
        return file.readlines()


os.chdir(sys.argv[1])
for number in SIGNALS:
    signal.signal(number, lambda *unused: None)
# The kernel sends the writes to one file one at a time, so each writer has its own.
files = [
    open(f"log{i}", "xb", buffering=0, opener=lambda name, flags: os.open(name, flags | os.O_APPEND))
    for i in range(WRITERS)
]
delay("300ms")  # The daemon looks at a signal only when the call has waited for some time.
done, may_exit = [], threading.Event()
threads = [threading.Thread(target=append, args=(file,)) for file in files]
for thread in threads:
    thread.start()
for number in itertools.cycle(SIGNALS):
    if len(done) == WRITERS:
        break
    for thread in threads:
        signal.pthread_kill(thread.ident, number)
    time.sleep(0.03)
may_exit.set()
delay("0ms")
wrong = [file.name for file in files if lines_of(file.name) != LINES]
print("not ok" if wrong else "ok", "- appends under handled signals store each line once")
if wrong:
    print("#", wrong[0], lines_of(wrong[0]))
