#!/usr/bin/env bash
# Goal: the empty file of `: > file` is stored after close(2) has returned, but before any later change to any file. Two
# nodes are slow, so that some files take much longer to store than others.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store faults || exit 1

cat >"$work/order.py" <<'END'
"""order.py MOUNT: prints each kind of change whose event precedes that of an empty file that was closed earlier."""
import os
import sys

import rpc

os.chdir(sys.argv[1])
TRIES = 16


def write(name, value, flags=os.O_CREAT | os.O_TRUNC):
    fd = os.open(name, os.O_WRONLY | flags)
    if value:
        os.write(fd, value)
    os.close(fd)


def put(name, _fd):
    rpc.change(".", name, b"x")


def delay(ms):
    for node in 1, 2:
        write(f".quorumfs/nodes/{node}/delay", b"%dms" % ms)


CHANGES = {
    "write": lambda name, fd: os.write(fd, b"more"),
    "empty": lambda name, fd: write(name, b""),
    "create": lambda name, fd: write(f"{name}-new", b""),
    "chmod": lambda name, fd: os.chmod(name, 0o600),
    "truncate": lambda name, fd: os.ftruncate(fd, 1),
    "fallocate": lambda name, fd: os.posix_fallocate(fd, 0, 100),
    "setxattr": lambda name, fd: os.setxattr(name, "user.a", b"b"),
    "mkdir": lambda name, fd: os.mkdir(f"{name}-new"),
    "link": lambda name, fd: os.link(name, f"{name}-new"),
    "rename": lambda name, fd: os.rename(name, f"{name}-new"),
    "unlink": lambda name, fd: os.unlink(name),
    "put": put,
}
for kind, change in CHANGES.items():
    for i in range(TRIES):
        write(f"{kind}{i}-second", b"value")
        if i % 2:
            write(f"{kind}{i}-first", b"value")
    with open(".quorumfs/events", "rb", buffering=0) as events:
        events.seek(0, os.SEEK_END)
        delay(15)
        for i in range(TRIES):
            second = os.open(f"{kind}{i}-second", os.O_WRONLY)
            write(f"{kind}{i}-first", b"")
            change(f"{kind}{i}-second", second)
            os.close(second)
        delay(0)
        write(f"{kind}-end", b"x")
        reported = ""
        while f"{kind}-end" not in reported:
            reported += (events.read(1 << 20) or b"").decode()
    if any(reported.rindex(f" {kind}{i}-first") > reported.rindex(f" {kind}{i}-second") for i in range(TRIES)):
        print(kind)
END
is "$(limited 200 python3 "$work/order.py" "$mnt" 2>&1; echo "$?")" 0 \
  "a file that is closed empty is stored before any later change"
finish
