"""new_files.py WRITER READER COUNT: the cases of test_etcd_new_files.sh for two mounts with overwrite_wait=60s."""

import concurrent.futures
import contextlib
import os
import pathlib
import subprocess
import sys

HANG_SECONDS = 30  # A reader that nothing wakes takes twice as long.
DIRECTORY = os.path.basename(sys.argv[2])
WRITER, READER = (pathlib.Path(top, DIRECTORY) for top in sys.argv[1:3])
POOL = concurrent.futures.ThreadPoolExecutor()


def check(name, found, expected):
    print(f"ok - {name}" if found == expected else f"not ok - {name}\n{found}", flush=True)


def read_when_present(name):
    while True:
        with contextlib.suppress(FileNotFoundError):
            return (READER / name).read_bytes()


def racing_reads(count):
    values = set()
    for name in map(str, range(count)):
        read = POOL.submit(read_when_present, name)
        (WRITER / name).write_bytes(b"value")
        values.add(read.result(HANG_SECONDS))
    check("racing reads of new keys on another host see no empty value", values, {b"value"})


def ends_of_the_wait():
    for name, change, expected in (
        ("the first write", lambda file: file.write(b"value"), b"value"),
        ("a chmod", lambda file: os.chmod(file.name, 0o600), b""),
        ("a rename", lambda file: os.rename(file.name, WRITER / "renamed"), b""),
        ("an unlink", lambda file: os.unlink(file.name), b""),
        ("an unlink on the reader's host", lambda file: os.unlink(READER / name), b""),
        ("a write on the reader's host", lambda file: (READER / name).write_bytes(b"local"), b"local"),
    ):
        with open(WRITER / name, "wb", buffering=0) as file:
            pinned = os.open(READER / name, os.O_PATH)  # Even a late reader reaches this file.
            read = POOL.submit(pathlib.Path(f"/proc/self/fd/{pinned}").read_bytes)
            has_waited = not concurrent.futures.wait([read], 0.2).done
            change(file)
            check(f"a reader waits until {name}", (has_waited, read.result(HANG_SECONDS)), (True, expected))
            os.close(pinned)


def replaced_file():
    (WRITER / "replacement").write_bytes(b"other")
    with open(WRITER / "replaced", "wb"):
        read = POOL.submit((READER / "replaced").read_bytes)
        concurrent.futures.wait([read], 0.2)
        (WRITER / "replacement").rename(WRITER / "replaced")
        check("a waiting reader gets the file that takes the name", read.result(HANG_SECONDS), b"other")


def unmarked_files():
    for number, command in enumerate(("touch", ": >>", ": <>", "set -C; : >", "cp /dev/null")):
        name = f"empty{number}"
        subprocess.run(["bash", "-c", f"{command} {name}"], cwd=WRITER, check=True)
        check(f"`{command} FILE` delays no reader", POOL.submit(read_when_present, name).result(HANG_SECONDS), b"")
    (READER / "own").write_bytes(b"")
    check("`: >FILE` delays no reader on its own host", POOL.submit(read_when_present, "own").result(HANG_SECONDS), b"")


WRITER.mkdir()
racing_reads(int(sys.argv[3]))
ends_of_the_wait()
replaced_file()
unmarked_files()
