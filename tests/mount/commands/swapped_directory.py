"""swapped_directory.py PROGRAM DIR: fails if gets that are sent ahead to `session` go backwards.

The session reads `version` and `a/k` in turn, and between them a value so large that the daemon needs another request
to continue. It stops after each request. The script then replaces the directory `a`, and raises `version`.
"""

import ctypes
import itertools
import json
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

AT_FDCWD, RENAME_EXCHANGE = -100, 2
KEYS = ["version", "a/k", "large"] * 4
libc = ctypes.CDLL(None, use_errno=True)


def publish(number):
    directory = Path(f"new-{number}")
    directory.mkdir()
    (directory / "k").write_text(str(number))
    if libc.renameat2(AT_FDCWD, bytes(directory), AT_FDCWD, b"a", RENAME_EXCHANGE) != 0:
        raise OSError(ctypes.get_errno(), "renameat2")
    Path("next-version").write_text(str(number))
    os.rename("next-version", "version")


def has_stopped(process):
    """Waits until the process stops or ends."""
    return os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code == os.CLD_STOPPED


def replies_during_swaps(program, top):
    pausing = {"LD_PRELOAD": str(Path(program).parent / "tests/lib/stepfault.so"), "QFS_PAUSES_AFTER_WRITE": "1"}
    with tempfile.TemporaryFile("w+") as lines, tempfile.TemporaryFile() as replies:
        lines.writelines(json.dumps({"get": key}) + "\n" for key in KEYS)
        lines.seek(0)
        with subprocess.Popen(
            [program, "session", top], stdin=lines, stdout=replies, env=os.environ | pausing
        ) as session:
            numbers = itertools.count(1)
            while has_stopped(session):
                publish(next(numbers))
                session.send_signal(signal.SIGCONT)
        replies.seek(0)
        return list(map(json.loads, replies))


program, top = sys.argv[1:]
os.makedirs(Path(top, "a"))
os.chdir(top)
Path("large").write_bytes(b"x" * (3 << 20))
publish(0)
entries = [reply["entries"][0] for reply in replies_during_swaps(program, top)]
assert [entry["key"] for entry in entries] == KEYS
versions, values = ([int(entry["value"]) for entry in entries if entry["key"] == key] for key in ("version", "a/k"))
assert versions == sorted(set(versions)), f"the version has not risen between all gets: {versions}"
assert all(version <= value for version, value in zip(versions, values)), (versions, values)
