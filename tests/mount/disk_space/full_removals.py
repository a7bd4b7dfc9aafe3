"""Creates files of several kinds, or removes them in random order while taking every free block of the disk.

usage: full_removals.py create DIRECTORY KIND:COUNT...
       full_removals.py remove DIRECTORY FILLER

The kinds are small, open, linked, directory and emptied. `remove` appends to the file FILLER before each call, and
prints the first call that fails or has no effect.
"""

import contextlib
import os
import random
import resource
import sys

command, directory = sys.argv[1:3]
choice = random.Random(os.environ["SEED"] + sys.argv[3] * (command == "create"))  # Each set of files has its own names.


def create(kind):
    path = f"{directory}/{choice.randbytes(75).hex()}.{kind}"  # Long names make tombstones large.
    if kind == "directory":
        os.mkdir(path)
        return
    with open(path, "wb") as file:
        file.write(choice.randbytes(8 if kind == "small" else choice.choice([8, 8, 8, 1000, 15000])))
    if kind == "linked":
        os.link(path, f"{directory}/{choice.randbytes(75).hex()}.{kind}")


def remove(path):
    if path.endswith(".directory"):
        os.rmdir(path)
    elif path.endswith(".emptied"):
        os.truncate(path, 0)
        if os.stat(path).st_size != 0:
            print("not empty:", path)
        os.unlink(path)
    else:
        os.unlink(path)


def remove_all(filler):
    paths = sorted(f"{directory}/{name}" for name in os.listdir(directory))
    choice.shuffle(paths)
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    held = {os.open(path, os.O_RDONLY): os.stat(path).st_size for path in paths if path.endswith(".open")}
    for done, path in enumerate(paths):
        for size in 1 << 20, 1024:
            with contextlib.suppress(OSError):
                while True:
                    filler.write(bytes(size))
        try:
            remove(path)
        except OSError as error:
            sys.exit(f"after {done} of {len(paths)} removals: {error}")
    if any(len(os.read(descriptor, 1 << 16)) != size for descriptor, size in held.items()):
        print("an open file has lost data")


if command == "create":
    os.makedirs(directory, exist_ok=True)
    for argument in sys.argv[3:]:
        name, count = argument.split(":")
        for _ in range(int(count)):
            create(name)
else:
    with open(sys.argv[3], "ab", buffering=0) as other:
        remove_all(other)
