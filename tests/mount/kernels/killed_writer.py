"""The checks of test_killed_writer.sh. Usage: killed_writer.py MOUNT DAEMON-PID."""

import contextlib
import ctypes
import glob
import mmap
import os
import signal
import sys
import threading
import time

mount, daemon = sys.argv[1], int(sys.argv[2])
SIZE = 8192


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError
        time.sleep(0.01)


def read_each(pattern):
    texts = []
    for path in glob.glob(pattern):
        with contextlib.suppress(OSError), open(path) as file:
            texts.append(file.read())
    return texts


@contextlib.contextmanager
def stopped_daemon():
    os.kill(daemon, signal.SIGSTOP)
    try:
        wait_until(lambda: all("\nState:\tT" in text for text in read_each(f"/proc/{daemon}/task/*/status")))
        yield
    finally:
        os.kill(daemon, signal.SIGCONT)


def write_first(fd):
    # With this priority on one processor, the thread withdraws its request before its process closes the file.
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    os.pwrite(fd, b"n" * SIZE, 0)


def run_writer(path, ending):
    """Stops itself when it is ready. Once continued, it begins a write, and ends while that waits for the daemon."""
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
    fd = os.open(path, os.O_RDWR)
    for _ in range(2):  # Afterwards the kernel needs no other request before a WRITE.
        os.pwrite(fd, b"o" * SIZE, 0)
    os.kill(os.getpid(), signal.SIGSTOP)
    if ending == "a signal":
        write_first(fd)
    else:
        threading.Thread(target=write_first, args=(fd,)).start()
        signal.sigwait({signal.SIGUSR1})


def is_in_write(pid):
    return any("fuse_file_write_iter" in stack for stack in read_each(f"/proc/{pid}/task/*/stack"))


def check_ending(ending, number):
    path = f"{mount}/{number}"
    reader = os.open(path, os.O_RDWR | os.O_CREAT)
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1})
    if (writer := os.fork()) == 0:
        try:
            run_writer(path, ending)
        finally:
            os._exit(0)
    os.waitpid(writer, os.WUNTRACED)
    with stopped_daemon():
        os.kill(writer, signal.SIGCONT)
        wait_until(lambda: is_in_write(writer))
        os.kill(writer, number)
        wait_until(lambda: not is_in_write(writer))
    os.waitpid(writer, 0)
    os.fsync(reader)
    cached = os.pread(reader, SIZE, 0)
    os.posix_fadvise(reader, 0, 0, os.POSIX_FADV_DONTNEED)
    is_same = cached == os.pread(reader, SIZE, 0)
    os.close(reader)
    print(f"{'ok' if is_same else 'not ok'} - a write that is ended by {ending} leaves only stored bytes", flush=True)


def is_cached(fd):
    libc, resident = ctypes.CDLL(None), ctypes.c_ubyte()
    with mmap.mmap(fd, 1, mmap.MAP_PRIVATE) as mapping:
        libc.mincore(ctypes.byref(ctypes.c_char.from_buffer(mapping)), ctypes.c_size_t(1), ctypes.byref(resident))
    return resident.value & 1


def check_bystander():
    """A needless drop could undo the change that another process's write has just made to a page."""
    fd = os.open(f"{mount}/shared", os.O_RDWR | os.O_CREAT)
    os.pwrite(fd, b"o" * SIZE, 0)
    os.pread(fd, SIZE, 0)
    if (bystander := os.fork()) == 0:
        os.open(f"{mount}/shared", os.O_RDWR)
        (thread := threading.Thread(target=int)).start()
        thread.join()
        os._exit(0)
    os.waitpid(bystander, 0)
    print(f"{'ok' if is_cached(fd) else 'not ok'} - the exit of a threaded process that was not writing drops no page")
    os.close(fd)


def check_close(name, flags):
    closer = threading.Thread(target=os.close, args=(os.open(f"{mount}/{name}", flags),))
    with stopped_daemon():
        closer.start()
        closer.join(60)
        has_ended = not closer.is_alive()
    print(f"{'ok' if has_ended else 'not ok'} - closing {name} with flags {flags} does not wait for the daemon")


check_ending("a signal", signal.SIGKILL)
check_ending("the exit of another thread", signal.SIGUSR1)
check_bystander()
check_close("file", os.O_RDONLY)
check_close("file", os.O_WRONLY)
check_close(".quorumfs/status", os.O_RDONLY)
check_close(".quorumfs/snapshots/first/file", os.O_RDONLY)
