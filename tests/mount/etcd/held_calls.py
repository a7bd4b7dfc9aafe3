"""Usage: held_calls.py HERE THERE SLOW SLOW-DAEMON MODE

A user's calls on HERE pass the kernel's checks, and then wait for the lock of their file. The host THERE then gives
their directories to root and to her second group, with MODE. Prints the result of each call.

A write holds that lock while it waits for its buffer, which is a page of the mount SLOW, whose daemon is stopped.
"""

import errno
import mmap
import os
import signal
import sys
import time

USER, GROUP = 65534, 7
CALLS = {
    "rename": lambda source, directory: os.rename(source, f"{directory}/new"),
    "link": lambda source, directory: os.link(source, f"{directory}/new"),
    "unlink": lambda source, directory: os.unlink(source),
}
here, there, slow, slow_daemon, mode = sys.argv[1:]


def state_of(pid):
    with open(f"/proc/{pid}/stat") as stat:
        return stat.read().rpartition(")")[2].split()[0]


def is_blocked(pid):
    """A wait for a lock or a page has the state D, whereas a wait for a FUSE request has S."""
    return state_of(pid) == "D"


def stop_slow_daemon():
    """The signal takes effect only when each thread runs."""
    os.kill(int(slow_daemon), signal.SIGSTOP)
    while any(state_of(f"{slow_daemon}/task/{task}") != "T" for task in os.listdir(f"/proc/{slow_daemon}/task")):
        time.sleep(0.01)


def begin(action, *arguments):
    """Runs the action as the user until it blocks. The exit status of the returned process is its errno."""
    pid = os.fork()
    if pid == 0:
        os.setgroups([GROUP])
        os.setgid(USER)
        os.setuid(USER)
        try:
            action(*arguments)
        except OSError as error:
            os._exit(error.errno)
        os._exit(0)
    deadline, sightings = time.monotonic() + 60, 0
    while sightings < 10:
        assert time.monotonic() < deadline, "the call does not block"
        sightings = sightings + 1 if is_blocked(pid) else 0
        time.sleep(0.01)
    return pid


def run(name):
    directory = f"{name}-{mode}"
    source = f"{here}/{directory}/file" if name == "unlink" else f"{here}/{directory}-home/file"
    for path in {f"{here}/{directory}", os.path.dirname(source)}:
        os.mkdir(path)
        os.chown(path, USER, USER)
    with open(source, "wb") as file, open(f"{slow}/{directory}", "w+b") as buffer:
        os.chown(source, USER, USER)
        buffer.truncate(1 << 20)
        page = mmap.mmap(buffer.fileno(), mmap.PAGESIZE, mmap.MAP_PRIVATE, offset=1 << 19)
        stop_slow_daemon()
        try:
            writer = begin(os.write, file.fileno(), memoryview(page)[:1])
            caller = begin(CALLS[name], source, f"{here}/{directory}")
            os.chown(f"{there}/{directory}", 0, GROUP)
            os.chmod(f"{there}/{directory}", int(mode, 8))
            os.stat(here)  # The host catches up with the store.
        finally:
            os.kill(int(slow_daemon), signal.SIGCONT)
    os.waitpid(writer, 0)
    status = os.waitstatus_to_exitcode(os.waitpid(caller, 0)[1])
    return f"{name}:{errno.errorcode.get(status, 'done')}"


print(*map(run, CALLS))
