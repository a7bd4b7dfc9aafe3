"""transfers.py ROLE QUORUMFS [ROUNDS] DIRECTORY...: uses transactions in one process for each directory.

tellers   move amounts among the keys 0 to 19, until they are killed; this role takes no ROUNDS
readers   check that open(2) shows no old value or absence after a new one, during ROUNDS transactions
rivals    rename, overwrite and remove the keys of ROUNDS transactions meanwhile, which must all end
"""

import contextlib
import errno
import multiprocessing
import os
import random
import subprocess
import sys

ROLE, QUORUMFS, *DIRECTORIES = sys.argv[1:]
ROUNDS = 0 if ROLE == "tellers" else int(DIRECTORIES.pop(0))
ACCOUNTS, KEYS = 20, 8
stop = multiprocessing.Event()


def txn(directory, *steps):
    return subprocess.run([QUORUMFS, "txn", "-q", directory, *map(str, steps)], capture_output=True, text=True)


def cat(path):
    try:
        with open(path, "rb", buffering=0) as file:
            return int(file.read())
    except FileNotFoundError:
        return None


def teller(directory, chance):
    while True:
        accounts, steps = chance.sample(range(ACCOUNTS), chance.choice((2, 2, 5, ACCOUNTS))), []
        with contextlib.suppress(OSError):
            for account in accounts:
                timestamp = os.getxattr(f"{directory}/{account}", "user.quorumfs.timestamp").decode()
                change = 1 if steps else 1 - len(accounts)
                steps += "check", account, timestamp, "put", account, cat(f"{directory}/{account}") + change
            if txn(directory, *steps).returncode == 0:
                print("transferred", flush=True)


def has_key(generation, key):
    return key < KEYS // 2 or (generation + key) % 2 == 1


def write_generation(directory, generation):
    steps = [("put", key, generation) if has_key(generation, key) else ("delete", key) for key in range(KEYS)]
    return txn(directory, *(word for step in steps for word in step))


def reader(directory, chance):
    newest = 1
    while not stop.is_set():
        key = chance.randrange(KEYS)
        value = cat(f"{directory}/{key}")
        if value is not None:
            assert value >= newest, f"key {key} shows generation {value} after {newest}"
            newest = value
        elif has_key(newest, key):  # Only a later generation can lack it.
            newest += 1
            assert cat(f"{directory}/0") >= newest, f"key {key} is absent in generation {newest - 1}"


def rival(directory, chance):
    while not stop.is_set():
        a, b = (f"{directory}/{key}" for key in chance.sample(range(KEYS), 2))
        try:
            action = chance.randrange(5)
            if action == 0:
                os.rename(a, b)
            elif action == 1:
                os.unlink(a)
            elif action == 2:
                ended = txn(directory, "put", os.path.basename(a), 1, "delete", os.path.basename(b))
                assert ended.returncode == 0, ended.stderr
            else:
                with open(a, "wb" if action == 3 else "ab", buffering=0) as file:
                    file.write(b"1")
        except OSError as error:  # The kernel retries only once if a name gets another file.
            assert error.errno in (errno.ENOENT, errno.ESTALE), error


def main():
    role = {"tellers": teller, "readers": reader, "rivals": rival}[ROLE]
    if ROUNDS:
        assert write_generation(DIRECTORIES[0], 1).returncode == 0
    processes = [
        multiprocessing.Process(target=role, args=(directory, random.Random(f"{os.environ['SEED']} {i}")), daemon=True)
        for i, directory in enumerate(DIRECTORIES)
    ]
    for process in processes:
        process.start()
    for generation in range(2, ROUNDS):
        ended = write_generation(DIRECTORIES[0], generation)
        assert ended.returncode == 0, ended.stderr
    stop.set()
    for process in processes:
        process.join()
    sys.exit(any(process.exitcode for process in processes))


main()
