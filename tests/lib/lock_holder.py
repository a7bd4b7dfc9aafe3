"""lock_holder.py LOG FILE: a command for `quorumfs lock` that is hard to stop.

It ignores SIGTERM, and has FILE open for writing, so that it cannot finish dying while FILE's daemon is frozen. Its
child, which is in another session and has no file of the mount, keeps appending "FENCE PID" to LOG. Both end when LOG
is removed.
"""

import os
import signal
import sys
import time

log, file = sys.argv[1:]
signal.signal(signal.SIGTERM, signal.SIG_IGN)
os.open(file, os.O_WRONLY | os.O_CREAT)
if os.fork() != 0:
    os.wait()
    sys.exit()
os.setsid()
os.closerange(3, 1024)
with open(log, "a", buffering=1) as lines:
    while os.path.exists(log):
        lines.write(f"{os.environ['QUORUMFS_FENCE']} {os.getpid()}\n")
        time.sleep(0.05)
