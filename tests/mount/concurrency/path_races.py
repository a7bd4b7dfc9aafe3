"""path_races.py names|replaced DIR ROUNDS [QUORUMFS] - makes calls by path while other processes use the same file.

names     Adds and removes a hard link to a file while two processes stat the file.
replaced  Makes all kinds of calls by path while another process replaces the file. That process uses `quorumfs put`
          if QUORUMFS is given, and rename otherwise.

The program prints each kind of failure once.
"""

import os
import signal
import subprocess
import sys

what, directory, rounds = sys.argv[1], sys.argv[2], int(sys.argv[3])
quorumfs = sys.argv[4] if len(sys.argv) > 4 else None
key, other = directory + "/key", directory + "/other"


def stat_always():
    while True:
        os.stat(key)


def replace_always():
    n = 0
    while True:
        n += 1
        if quorumfs:
            subprocess.run([quorumfs, "put", key, str(n)], stdout=subprocess.DEVNULL, check=True)
        else:
            with open(other, "w") as file:
                file.write(str(n))
            os.rename(other, key)


def link_and_unlink():
    os.link(key, other)
    with open(other, "w") as file:
        file.write("value")
    os.unlink(other)


CALLS = {
    "names": [link_and_unlink],
    "replaced": [
        lambda: os.getxattr(key, "user.quorumfs.timestamp"),
        lambda: os.getxattr(key, "user.quorumfs.version"),
        lambda: os.getxattr(key, "user.quorumfs.birthtime"),
        lambda: os.environ.get("OVER_ETCD") or os.getxattr(key, "user.quorumfs.replicas"),
        lambda: os.setxattr(key, "user.note", b"1"),
        lambda: os.listxattr(key),
        lambda: os.chmod(key, 0o644),
        lambda: os.utime(key),
        lambda: os.truncate(key, 1),
        lambda: os.stat(key),
        lambda: os.close(os.open(key, os.O_RDWR)),
        lambda: os.close(os.open(key, os.O_WRONLY | os.O_APPEND)),
    ],
}

with open(key, "w") as made:
    made.write("value")
helpers = []
for helper in [stat_always, stat_always] if what == "names" else [replace_always]:
    pid = os.fork()
    if pid == 0:
        helper()
    helpers.append(pid)
failures = set()
for _ in range(rounds):
    for number, call in enumerate(CALLS[what]):
        try:
            call()
        except OSError as error:
            failures.add(f"call {number}: {error.strerror}")
for pid in helpers:
    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)
print("\n".join(sorted(failures)), end="")
