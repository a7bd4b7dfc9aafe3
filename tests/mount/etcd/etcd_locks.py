#!/usr/bin/env python3
"""File locks across two hosts: etcd_locks.py CASE DIRECTORY OTHER_DIRECTORY [ARGUMENT...].

Both directories are the same directory of one store, seen through two mounts. The exit status is 0 if the case passes.
"""
import errno
import fcntl
import json
import os
import struct
import subprocess
import sys
import threading
import time

WAIT_TIMEOUT_S = 120


def wait_until(condition):
    deadline = time.monotonic() + WAIT_TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, "the condition was not reached"
        time.sleep(0.01)


def try_flock(fd):
    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)


def try_ofd(fd):
    fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))


def closes(here, there, count):
    """A lock that ends with close(2) is free for the next contender, on either host, as soon as close has returned."""
    refused = 0
    for lock in (try_flock, try_ofd):
        paths = [f"{top}/closed-{lock.__name__}" for top in (here, there, there, here)]
        open(paths[0], "w").close()
        holder = os.open(paths[0], os.O_RDWR)
        lock(holder)
        for turn in range(int(count) // 2):
            contender = os.open(paths[(turn + 1) % len(paths)], os.O_RDWR)
            os.close(holder)
            holder = contender
            try:
                lock(contender)
            except BlockingIOError:
                refused += 1
        os.close(holder)
    assert refused == 0, f"{refused} of {count} contenders were refused"


def alarm(here, there, marker):
    """Under etcd's alarm, a held lock is busy and a closed one fails with ENOSPC. The alarm is raised once `marker`
    exists."""

    def refusal(fd):
        try:
            try_flock(fd)
        except OSError as error:
            return error.errno
        raise AssertionError("a lock was granted")

    def knows_of_alarm():  # The contender then waits to see whether the holder is closing the file.
        asked = time.monotonic()
        assert refusal(contenders[0]) == errno.EAGAIN
        return time.monotonic() - asked > 1

    def shows_alarm():
        with open(f"{there}/.quorumfs/status.json") as status:
            return json.load(status)["full"]

    holders = [os.open(f"{here}/alarm{i}", os.O_RDWR | os.O_CREAT) for i in range(20)]
    contenders = [os.open(f"{there}/alarm{i}", os.O_RDWR) for i in range(20)]
    for holder in holders:
        try_flock(holder)
    open(marker, "w").close()
    wait_until(shows_alarm)
    wait_until(knows_of_alarm)
    for holder, contender in zip(holders, contenders):
        os.close(holder)
        assert refusal(contender) == errno.ENOSPC


def duplicate(here, there):
    """Closing a duplicate of the descriptor does not release an flock or OFD lock."""
    for lock in (try_flock, try_ofd):
        with open(f"{here}/duplicated", "w") as holder, open(f"{there}/duplicated", "w") as contender:
            lock(holder)
            os.close(os.dup(holder.fileno()))
            try:
                lock(contender)
            except BlockingIOError:
                continue
            raise AssertionError(f"{lock.__name__} got a lock that is still held")


def cached(here, there):
    """A POSIX lock that was set through a descriptor with cached pages ends with its process. `here` has
    read_leases."""

    def holds_permit():
        with open(f"{here}/cached") as file:
            file.read()
        with open(f"{here}/.quorumfs/status.json") as status:
            return any(host["this"] and host["read_leases"] > 0 for host in json.load(status)["hosts"])

    with open(f"{there}/cached", "w") as file:
        file.write("short")
    wait_until(holds_permit)
    ended, running = os.pipe()
    if os.fork() == 0:
        fcntl.lockf(os.open(f"{here}/cached", os.O_RDONLY), fcntl.LOCK_SH)
        if os.fork() == 0:  # This process inherits the descriptor but not the lock.
            os.close(running)
            os.read(ended, 1)
        os._exit(0)
    assert os.wait()[1] == 0
    with open(f"{there}/cached", "r+") as file:
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)


def order(here, there, *list_waiters):
    """Waiters get the lock in the order of their arrival. The command `list_waiters` prints a word for each waiter."""

    def has_waiters(count):
        return len(subprocess.check_output(list_waiters).split()) == count

    def wait(top, number):
        with open(f"{top}/queue", "w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            served.append(number)

    served, threads = [], []
    with open(f"{here}/queue", "w") as holder:
        fcntl.flock(holder, fcntl.LOCK_EX)
        for number, top in enumerate((there, here, there, there, here, there)):
            threads.append(threading.Thread(target=wait, args=(top, number), daemon=True))
            threads[-1].start()
            wait_until(lambda: has_waiters(len(threads)))
        fcntl.flock(holder, fcntl.LOCK_UN)
        fcntl.flock(holder, fcntl.LOCK_EX)
        assert served == list(range(len(threads))), f"the order was {served}"
    for thread in threads:
        thread.join()


if __name__ == "__main__":
    {case.__name__: case for case in (closes, alarm, duplicate, cached, order)}[sys.argv[1]](*sys.argv[2:])
