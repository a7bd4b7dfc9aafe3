"""Holds kernel locks in a mount, and checks that work elsewhere goes on. Usage: held_locks.py QUORUMFS MOUNT
OTHER_MOUNT OTHER_PID.

A system call keeps its lock while it waits for a page of its buffer. The buffer maps a file of the other mount, whose
daemon is stopped.
"""

import ctypes
import mmap
import os
import re
import select
import signal
import subprocess
import sys
import time

QUORUMFS, MOUNT, OTHER, OTHER_PID = *sys.argv[1:4], int(sys.argv[4])
HANG_SECONDS = 20
DIRECTORIES = [f"held{i}" for i in range(40)]
libc = ctypes.CDLL(None)
children, commands = [], []


def check(passed, name):
    print("ok" if passed else "not ok", "-", name, flush=True)


def eventually(condition):
    deadline = time.monotonic() + HANG_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.01)
    return True


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def write(path, text):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


def start(verb, path, *rest):
    commands.append(subprocess.Popen([QUORUMFS, verb, "-q", f"{MOUNT}/{path}", *rest]))
    return commands[-1]


def succeeds(command):
    return eventually(lambda: command.poll() is not None) and command.returncode == 0


def state_of(thread):
    return read(f"/proc/{thread}/stat").rsplit(")")[1].split()[0]


def hold(call, path, flags):
    """Makes a child process block in `call` on `path`."""
    pid = os.fork()
    if pid == 0:
        call(os.open(path, flags), buffer, 4096)
        os._exit(0)
    children.append(pid)
    assert eventually(lambda: state_of(pid) == "D"), f"the call on {path} is in state {state_of(pid)}"


def all_keys_have_expired():
    """Reads the events, because the kernel may still show the keys."""
    while select.select([events], [], [], 0)[0]:
        event_text.extend(os.read(events, 65536))
    return all(re.search(rf"delete.*\b{directory}/key".encode(), event_text) for directory in DIRECTORIES)


def check_work_elsewhere(during):
    for path in "free/a", "free/gone", "free/lease":
        write(path, "old")
        read(path)
    check(
        succeeds(start("put", "free/a", during)) and read("free/a") == read("linked/a") == during,
        f"a put is visible under all names of the file {during}",
    )
    check(succeeds(start("delete", "free/gone")) and not os.path.exists("free/gone"), f"a delete takes effect {during}")
    os.setxattr("free/lease", "user.quorumfs.ttl", b"1s")
    check(eventually(lambda: not os.path.exists("free/lease")), f"a key expires {during}")


os.chdir(MOUNT)
for directory in DIRECTORIES + ["free", "linked"]:
    os.mkdir(directory)
    write(f"{directory}/key", "old")
write("held0/value", "old")
read("held0/value")
write("free/a", "old")
os.link("free/a", "linked/a")
page_file = os.open(f"{OTHER}/page", os.O_RDWR | os.O_CREAT)
os.ftruncate(page_file, 65536)
libc.mmap.restype = ctypes.c_void_p  # Unlike the module mmap, this keeps no descriptor.
buffer = ctypes.c_void_p(
    libc.mmap(None, 65536, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_PRIVATE, page_file, ctypes.c_long(0))
)
os.close(page_file)  # Closing it in a child process would wait for the stopped daemon.
keys = [os.open(f"{directory}/key", os.O_RDONLY) for directory in DIRECTORIES]
events, event_text = os.open(".quorumfs/events", os.O_RDONLY), bytearray()

leader = subprocess.Popen(
    [QUORUMFS, "lock", "free/leader", "sh", "-c", "echo; read -r line"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
)
leader.stdout.readline()

os.kill(OTHER_PID, signal.SIGSTOP)
try:
    # The other threads would serve the page until the main thread has been scheduled and has taken the signal.
    assert eventually(lambda: state_of(OTHER_PID) == "T")
    for directory in DIRECTORIES:
        hold(libc.getdents64, directory, os.O_RDONLY)
    for key in keys:
        os.setxattr(key, "user.quorumfs.ttl", b"1s")
    check(eventually(all_keys_have_expired), "keys expire in locked directories")
    waiting = start("put", "held0/value", "new")
    check_work_elsewhere("while other directories are locked")
    hold(libc.write, ".quorumfs/rpc", os.O_RDWR)
    check_work_elsewhere("while a write to rpc is stalled")
    # The kernel locks .quorumfs, and then waits for the other directory.
    hold(lambda *unused: libc.rename(b".quorumfs/x", b"held1/x"), ".", os.O_RDONLY)
    os.write(leader.stdin.fileno(), b"\n")
    check(succeeds(leader), "the holder of a lock reads the status while .quorumfs is locked")
finally:
    os.kill(OTHER_PID, signal.SIGCONT)
for child in children:
    os.waitpid(child, 0)
check(
    succeeds(waiting) and read("held0/value") == "new",
    "a put into a locked directory completes after the lock is released",
)
check(
    eventually(lambda: not any(os.path.exists(f"{directory}/key") for directory in DIRECTORIES)),
    "the kernel forgets the expired keys after the locks are released",
)
for unfinished in commands + [leader]:
    unfinished.wait()
