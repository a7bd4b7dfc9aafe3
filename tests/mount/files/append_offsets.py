"""Checks that RWF_NOAPPEND never appends, and that no ordinary append fails. Usage: append_offsets.py DIR ROUNDS."""

import errno
import os
import random
import signal
import sys
import time

RWF_NOAPPEND = 0x20
APPEND = os.O_WRONLY | os.O_APPEND
ROUNDS = int(sys.argv[2])


def check(name, got, *allowed):
    print(f"ok - {name}" if got in allowed else f"not ok - {name}\n# got {got!r}", flush=True)


def content(path):
    with open(path, "rb") as file:
        return file.read()


def write(path, flags, data):
    fd = os.open(path, flags)
    if data:
        os.write(fd, data)
    os.close(fd)


def check_no_append():
    """A kernel before 6.9 gives the same error."""
    for mode in "ab", "ab+":
        with open(mode, "wb") as file:
            file.write(b"01234")
        with open(mode, mode, buffering=0) as file:
            try:
                result = os.pwritev(file.fileno(), [b"XX"], 2, RWF_NOAPPEND)
            except OSError as error:
                result = error.errno
            file.write(b"5")
        got = result, content(mode)
        check(f"RWF_NOAPPEND does not append ({mode})", got, (errno.EOPNOTSUPP, b"012345"), (2, b"01XX45"))


def disturb(choose):
    """Changes or inspects the size of the log in one of many ways."""
    size = choose.randrange(1, 50)
    choose.choice(
        [
            lambda: write("log", os.O_WRONLY | os.O_TRUNC, b""),
            lambda: write("log", os.O_WRONLY | os.O_TRUNC, b"o" * size),
            lambda: write("log", os.O_RDWR | os.O_TRUNC, b"o" * size),
            lambda: write("log", os.O_RDWR | os.O_TRUNC, b""),
            lambda: write("log", APPEND | os.O_TRUNC, b"o" * size),
            lambda: write("log", os.O_WRONLY, b"p" * size),
            lambda: write("log", os.O_RDWR, b"p" * size),
            lambda: write("log", APPEND, b"a" * size),
            lambda: os.truncate("log", size),
            lambda: os.chmod("log", 0o600 + size % 8),
            lambda: os.stat("log"),
            lambda: content("log"),
            lambda: [entry.stat() for entry in os.scandir()],
        ]
    )()


def start(work):
    child = os.fork()
    if child == 0:
        try:
            work()
        except BaseException as error:
            print(f"# {error!r}", flush=True)
            os._exit(1)
        os._exit(0)
    return child


def check_ordinary_appends():
    def keep_appending():
        fd = os.open("log", APPEND)
        while True:
            os.write(fd, b"line\n")
            time.sleep(0.0001)

    def disturber(seed, rounds):
        choose = random.Random(f"{os.environ['SEED']} {seed}")
        return lambda: [disturb(choose) for _ in range(rounds)]

    write("log", APPEND | os.O_CREAT, b"")
    logger = start(keep_appending)
    others = [start(disturber(seed, ROUNDS)) for seed in range(2)]
    statuses = set()
    for seed in range(ROUNDS // 50):
        victim = start(disturber(100 + seed, 10 * ROUNDS))
        time.sleep(0.01)
        os.kill(victim, signal.SIGKILL)
        statuses.add(os.waitpid(victim, 0)[1])
    statuses |= {os.waitpid(child, 0)[1] for child in others}
    os.kill(logger, signal.SIGKILL)
    statuses.add(os.waitpid(logger, 0)[1])
    check("no append fails beside truncations, other writes and killed writers", statuses, {0, signal.SIGKILL})


os.chdir(sys.argv[1])
check_no_append()
check_ordinary_appends()
