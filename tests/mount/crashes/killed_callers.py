"""killed_callers.py MOUNTPOINT ACTION [ROUND]...: the cases of test_killed_callers.sh.

Each case runs several times at once, in directories of its own below ROUND, and is killed at a different moment each
time. Its names are written again as soon as it has been reaped. The result must be right wherever the signal lands,
and also if the call has completed. QUORUMFS names the program, and LATENCY_FILE controls the relay in front of etcd.
"""

import contextlib
import errno
import fcntl
import functools
import glob
import itertools
import os
import shutil
import signal
import subprocess
import sys
import time
import traceback

QUORUMFS = os.environ["QUORUMFS"]
LATENCY_S = 0.5
# An operation needs up to four round trips. The kill lands in the middle of each.
MOMENTS_S = [LATENCY_S * trips for trips in (0.2, 1.3, 2.4, 3.5)]
LARGE = b"x" * 200000


def write(name, data, flags=os.O_CREAT | os.O_TRUNC):
    fd = os.open(name, os.O_WRONLY | flags, 0o644)
    try:
        os.write(fd, data)
    finally:
        os.close(fd)


def read(name):
    with contextlib.suppress(FileNotFoundError), open(name, "rb") as file:
        return file.read()


def command(*arguments):
    os.execv(QUORUMFS, [QUORUMFS, *arguments])


def opened(name, flags=os.O_RDWR):
    return os.open(name, flags, 0o644)


def set_latency(seconds):
    with open(os.environ["LATENCY_FILE"], "w") as file:
        file.write(f"{seconds}\n")
    for path in glob.glob(f"{MOUNT}/.quorumfs/nodes/*/delay"):
        write(path, b"%dms" % (seconds * 1000))


# ---- What is written afterwards: each pair is an action and the test of its result ----


def overwrite(name):
    return lambda: write(name, b"new"), lambda: read(name) == b"new"


def empty(name):
    return lambda: os.close(opened(name, os.O_WRONLY | os.O_TRUNC)), lambda: read(name) == b""


def truncate(name):
    return lambda: os.truncate(name, 0), lambda: read(name) == b""


def put(name):
    return lambda: subprocess.run([QUORUMFS, "put", "-q", name, "new"], check=True), lambda: read(name) == b"new"


def append(name, *earlier):
    return lambda: write(name, b"new", os.O_APPEND), lambda: read(name) in [text + b"new" for text in earlier]


def recreate_directory():
    def action():
        os.makedirs("d", exist_ok=True)
        write("d/f", b"new")

    return action, lambda: read("d/f") == b"new" and read("moved/f") in (None, b"inner")


def chmod(name):
    return lambda: os.chmod(name, 0o604), lambda: os.stat(name).st_mode & 0o777 == 0o604


def set_attribute():
    return lambda: os.setxattr("f", "user.a", b"new"), lambda: os.getxattr("f", "user.a") == b"new"


def take_lock(function):
    def action():
        with open("f", "r+b") as file:
            function(file, fcntl.LOCK_EX)

    return action, lambda: read("f") == b"precious"


def keeping(later, name, *values):
    """Adds the condition that another file has one of these values, where None means that it is absent."""
    return later[0], lambda: later[1]() and read(name) in values


def close_with_deferred_truncation():
    os.close(opened("g", os.O_WRONLY | os.O_TRUNC))


def lock_and_close(function):
    with open("f", "r+b") as file:
        function(file, fcntl.LOCK_EX)
        close_with_deferred_truncation()


def unlink_open_file():
    opened("f")
    os.unlink("f")


def rename():
    os.rename("f", "g")


# The cases that take a name away or add one. They also run with a timeout instead of a signal.
NAME_CASES = {
    "rename, then its source": (rename, keeping(overwrite("f"), "g", b"older", b"precious")),
    "rename, then its target": (rename, keeping(overwrite("g"), "f", b"precious", None)),
    "rename, then a put of its source": (rename, keeping(put("f"), "g", b"older", b"precious")),
    "rename to a new name": (lambda: os.rename("f", "absent"), keeping(overwrite("absent"), "f", b"precious", None)),
    "rename over a link": (lambda: os.rename("g", "link"), overwrite("link")),
    "rename over a hard link": (lambda: os.rename("g", "hard"), overwrite("hard")),
    "unlink": (lambda: os.unlink("f"), overwrite("f")),
    "unlink of an open file": (unlink_open_file, overwrite("f")),
    "put": (lambda: command("put", "-q", "f", "killed"), overwrite("f")),
    "put of a new key": (lambda: command("put", "-q", "absent", "killed"), overwrite("absent")),
    "delete": (lambda: command("delete", "-q", "f"), overwrite("f")),
}
CASES = NAME_CASES | {
    "rename to a new name, then a put": (lambda: os.rename("f", "absent"), put("absent")),
    "rename of a directory": (lambda: os.rename("d", "moved"), recreate_directory()),
    "removal of a tree": (lambda: shutil.rmtree("d"), recreate_directory()),
    "mkdir": (
        lambda: os.mkdir("absent"),
        (lambda: os.makedirs("absent/a", exist_ok=True), lambda: os.stat("absent/a")),
    ),
    "link": (lambda: os.link("f", "absent"), overwrite("absent")),
    "symlink": (lambda: os.symlink("g", "absent"), overwrite("absent")),
    "mknod": (lambda: os.mknod("absent", 0o100644), overwrite("absent")),
    "exclusive create": (lambda: write("absent", b"killed", os.O_CREAT | os.O_EXCL), overwrite("absent")),
    "create with >": (lambda: write("absent", b"killed"), overwrite("absent")),
    "close": (close_with_deferred_truncation, overwrite("g")),
    "overwrite": (lambda: write("f", b"killed"), overwrite("f")),
    "overwrite, then a put": (lambda: write("f", LARGE), put("f")),
    "overwrite, then an empty one": (lambda: write("f", b"killed"), empty("f")),
    "overwrite, then truncate": (lambda: write("f", LARGE), truncate("f")),
    "append, then an empty overwrite": (lambda: write("f", LARGE, os.O_APPEND), empty("f")),
    "truncating open": (lambda: opened("f", os.O_RDWR | os.O_TRUNC), overwrite("f")),
    "append": (lambda: write("f", b"killed", os.O_APPEND), append("f", b"precious", b"preciouskilled")),
    "write in place": (lambda: os.pwrite(opened("large"), b"killed", 1), overwrite("large")),
    "truncate": (lambda: os.truncate("f", 1), append("f", b"precious", b"p")),
    "fallocate": (lambda: os.posix_fallocate(opened("f"), 0, 100000), overwrite("f")),
    "copy_file_range": (lambda: os.copy_file_range(opened("large"), opened("f"), len(LARGE)), overwrite("f")),
    "chmod": (lambda: os.chmod("f", 0o600), chmod("f")),
    "setxattr": (lambda: os.setxattr("f", "user.a", b"killed"), set_attribute()),
    "removexattr": (lambda: os.removexattr("f", "user.a"), set_attribute()),
    "fsync": (lambda: os.fsync(opened("absent", os.O_WRONLY | os.O_CREAT)), overwrite("absent")),
    "fsync of a directory": (lambda: os.fsync(opened(".", os.O_RDONLY)), overwrite("f")),
    "read": (lambda: read("large"), overwrite("large")),
    "seek": (lambda: os.lseek(opened("large"), 0, os.SEEK_HOLE), overwrite("large")),
    "listing": (lambda: (os.listdir("."), os.listxattr("f"), os.readlink("link")), overwrite("f")),
    "flock": (lambda: lock_and_close(fcntl.flock), take_lock(fcntl.flock)),
    "fcntl lock": (lambda: lock_and_close(fcntl.lockf), take_lock(fcntl.lockf)),
    "put, then a put": (lambda: command("put", "-q", "f", "killed"), put("f")),
    "put, then chmod": (lambda: command("put", "-q", "f", "killed"), chmod("f")),
    "put of a large value": (lambda: (os.dup2(opened("large"), 0), command("put", "-q", "f")), overwrite("f")),
    "get": (lambda: command("get", "large"), overwrite("large")),
}


def instances(top, cases=CASES):
    for index, name in enumerate(cases):
        for step, moment_s in enumerate(MOMENTS_S):
            yield name, f"{MOUNT}/{top}/{index}-{step}", moment_s


def cases_of(top):
    return NAME_CASES if top == "late" else CASES


def fork(function, *arguments):
    """Runs the function in a child, whose exit status is its result, or 100 after an exception."""
    sys.stdout.flush()
    pid = os.fork()
    if pid == 0:
        try:
            os._exit(function(*arguments) or 0)
        except BaseException:
            print(arguments, traceback.format_exc(), flush=True)
            os._exit(100)
    return pid


def status_of(pid):
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def run_quietly(operation):
    for fd in 1, 2:
        os.dup2(os.open(os.devnull, os.O_WRONLY), fd)
    with contextlib.suppress(OSError):
        operation()


def kill_after(moment_s, operation):
    """Returns whether the signal has ended the operation."""
    victim = fork(run_quietly, operation)
    time.sleep(moment_s)
    os.kill(victim, signal.SIGKILL)
    return status_of(victim) == -signal.SIGKILL


def report(is_ok, name, details=""):
    print("ok" if is_ok else "not ok", "-", name)
    if not is_ok:
        print("#", details)


def prepare(*tops):
    for top in tops:
        for _, directory, _ in instances(top, cases_of(top)):
            os.makedirs(f"{directory}/d")
            os.chdir(directory)
            for name, data in ("f", b"precious"), ("g", b"older"), ("d/f", b"inner"), ("large", LARGE):
                write(name, data)
            os.setxattr("f", "user.a", b"old")
            os.symlink("f", "link")
            write("linked", b"linked")
            os.link("linked", "hard")
            os.path.exists("absent")


def run_all(top, latency_s, run_instance, between):
    """Runs all instances while the store is slow. Each calls its second argument when its victim has ended."""
    started, start = os.pipe()
    ended, end = os.pipe()
    ready, is_ready = os.pipe()

    def run(name, directory, moment_s):
        os.close(start)
        os.chdir(directory)
        os.close(is_ready)
        os.read(started, 1)
        return run_instance(CASES[name], lambda: os.close(end), moment_s)

    children = [fork(run, *instance) for instance in instances(top, cases_of(top))]
    os.close(end)
    os.close(is_ready)
    os.read(ready, 1)
    set_latency(latency_s)
    os.close(start)
    os.read(ended, 1)
    between()
    statuses = [status_of(child) for child in children]
    report(100 not in statuses, f"{top}: no step fails")
    return statuses.count(1)


def kill(top):
    def run_instance(case, has_ended, moment_s):
        is_killed = kill_after(moment_s, case[0])
        has_ended()
        case[1][0]()
        return int(is_killed)

    killed = run_all(top, LATENCY_S, run_instance, lambda: set_latency(0))
    print(f"# {killed} callers were killed")
    report(killed > 0, f"{top}: callers are killed while they wait")
    check(top, "at once")


def abandon(top):
    def run_instance(case, has_ended, moment_s):
        return int(kill_after(moment_s, case[0]))

    report(run_all(top, 2 * LATENCY_S, run_instance, lambda: None) > 0, f"{top}: callers are killed while they wait")


def time_out(top):
    def run_instance(case, has_ended, moment_s):
        time.sleep(moment_s / 10)
        status_of(fork(run_quietly, case[0]))
        has_ended()
        while True:  # The store may refuse writes until it has noticed that it is fast again.
            try:
                return case[1][0]()
            except OSError as error:
                if error.errno not in (errno.EHOSTDOWN, errno.ETIMEDOUT):
                    raise
            except subprocess.CalledProcessError:
                pass
            time.sleep(0.05)

    for _, directory, _ in instances(top, NAME_CASES):
        for name in "f", "g", "absent", "link", "hard":
            read(f"{directory}/{name}")
    run_all(top, 1.5, lambda *arguments: run_instance(*arguments) and 0, lambda: set_latency(0))


def keep_descriptors():
    """A descriptor must not reach the file that a rename gives its name after a timeout."""
    uses = {
        "read": lambda fd: os.pread(fd, 99, 0),
        "write": lambda fd: os.write(fd, b"intruder"),
        "truncate": lambda fd: os.ftruncate(fd, 2),
    }
    os.chdir(MOUNT)
    for use in uses:
        os.mkdir(use)
        write(f"{use}/f", b"private")
        write(f"{use}/g", b"public")
    descriptors = {use: opened(f"{use}/g") for use in uses}
    set_latency(1.5)
    for child in [fork(run_quietly, lambda use=use: os.rename(f"{use}/f", f"{use}/g")) for use in uses]:
        status_of(child)
    set_latency(0)
    subprocess.run([QUORUMFS, "status", "--wait", "5m", "."], stdout=subprocess.DEVNULL, check=True)
    for use, fd in descriptors.items():
        os.fsync(opened(".", os.O_RDONLY))
        result = None
        with contextlib.suppress(OSError):
            result = uses[use](fd)
        with contextlib.suppress(OSError):
            os.close(fd)
        found = result, read(f"{use}/f") or read(f"{use}/g")
        report(result != b"private" and found[1] == b"private", f"an old descriptor does not {use} it", found)


def append_after_timeouts():
    """An append must not replace the file that a call gives its name after a timeout."""
    os.chdir(MOUNT)
    for call in os.rename, os.link:
        source, target = f"{call.__name__}-source", f"{call.__name__}-target"
        write(source, b"precious")
        os.path.exists(target)
        set_latency(0.8)  # Two round trips exceed the timeout, but the nodes do not count as failed.
        with contextlib.suppress(OSError):
            call(source, target)
        set_latency(0)
        with contextlib.suppress(OSError):
            write(target, b"new", os.O_CREAT | os.O_APPEND)
        subprocess.run([QUORUMFS, "status", "--wait", "5m", "."], stdout=subprocess.DEVNULL, check=True)
        found = read(source) or read(target)
        report(found in (b"precious", b"preciousnew"), f"an append keeps the file of a late {call.__name__}", found)


def open_new_names():
    """An open with O_CREAT must find a new name that the kernel still believes to be absent.

    The kernel grants the lock of a directory in order. The open waits for it behind slow mkdirs, during which the name
    appears, and ahead of the invalidation of another name, which holds up that of the new name.
    """
    latency_s = 2 * LATENCY_S

    def add_name(call):
        with contextlib.suppress(FileExistsError):  # On a busy machine, the open may come first.
            call("f", "absent")

    symlink, link, move = (functools.partial(add_name, call) for call in (os.symlink, os.link, os.rename))
    put_value = functools.partial(command, "put", "-q", "absent", "put")
    neither, both = (b"new", b"precious"), (b"preciousnew", b"preciousnew")
    after_put = [(b"put", b"precious"), (b"putnew", b"precious")]
    # How the name appears, the flag of the open, and the possible values of (absent, f) afterwards.
    cases = {
        "an overwrite follows a killed symlink": (symlink, os.O_TRUNC, [neither, (b"new", b"new")]),
        "an append follows a killed symlink": (symlink, os.O_APPEND, [neither, both]),
        "an append follows a killed link": (link, os.O_APPEND, [neither, both]),
        "an append follows a killed rename": (
            move,
            os.O_APPEND,
            [neither, (b"preciousnew", None), (b"precious", None)],
        ),
        "an append keeps the value of a put": (put_value, os.O_APPEND, after_put),
    }

    def run(name, has_mkdir):
        operation, flag, allowed = cases[name]
        os.chdir(directories[name, has_mkdir])
        steps = [
            (0.5, lambda: command("put", "-q", "other", "other")),
            (0.1, operation),
            (0.05, lambda: has_mkdir and os.mkdir("slow")),
            (0.05, lambda: has_mkdir and os.mkdir("slower")),
            (0.4, lambda: write("absent", b"new", os.O_CREAT | flag)),
        ]
        children = []
        for trips, step in steps:
            children.append(fork(step))
            time.sleep(trips * latency_s)
        if operation is not put_value:
            os.kill(children[1], signal.SIGKILL)
        statuses = [status_of(child) for child in children]
        found = read("absent"), read("f")
        assert set(statuses) <= {0, -signal.SIGKILL} and found in allowed, (statuses, found)

    directories = {}
    for index, run_name in enumerate(itertools.product(cases, (False, True))):
        directories[run_name] = directory = f"{MOUNT}/new/{index}"
        os.makedirs(directory)
        write(f"{directory}/f", b"precious")
        os.path.exists(f"{directory}/absent")
        os.path.exists(f"{directory}/other")
    set_latency(latency_s)
    children = {run_name: fork(run, *run_name) for run_name in directories}
    statuses = {run_name: status_of(child) for run_name, child in children.items()}
    set_latency(0)
    for name in cases:
        report(statuses[name, False] == statuses[name, True] == 0, name)


def check(top, when="after a remount"):
    wrong = {}
    for name, directory, _ in instances(top, cases_of(top)):
        os.chdir(directory)
        if not CASES[name][1][1]():
            wrong[f"{name} in {directory}"] = {file: (read(file) or b"")[:20] for file in ("f", "g", "d/f")}
    report(not wrong, f"{top}: each later write is in place {when}", wrong)


def kill_controls():
    """Kills writers and readers of control files, and the commands that work on whole trees."""
    os.chdir(MOUNT)
    has_nodes = os.path.exists(".quorumfs/nodes/1")
    os.makedirs("trees/removed/d")
    write("trees/removed/d/f", b"deleted")
    write("trees/kept", b"first")
    write("trees/kept", b"second")
    shutil.rmtree("trees/removed")
    operations = [
        lambda: write(".quorumfs/config", b"history=2h"),
        lambda: write(".quorumfs/gc", b"now"),
        lambda: write(".quorumfs/gc", b"measure"),
        lambda: write(".quorumfs/scrub", b"now"),
        lambda: write(".quorumfs/nodes/1/state", b"down"),
        lambda: read(".quorumfs/nodes/2/keys/trees/kept"),
        lambda: os.mkdir(".quorumfs/snapshots/killed"),
        lambda: os.listdir(".quorumfs/at/-0s/trees"),
        lambda: command("copy", "warm/0-0", "trees/copy"),
        lambda: command("undelete", "trees/removed"),
        lambda: command("restore", "--at", "previous", "trees/kept"),
        lambda: command("log", "trees/kept"),
        lambda: command("diff", "trees"),
        lambda: command("watch", "trees"),
        lambda: command("lock", "trees/lock", "true"),
        lambda: command("gc", "."),
        lambda: command("scrub", "."),
    ]
    set_latency(LATENCY_S)
    children = [fork(kill_after, moment_s, operation) for operation in operations for moment_s in MOMENTS_S]
    report(100 not in [status_of(child) for child in children], "controls: no step fails")
    write(".quorumfs/config", b"history=3h")
    if has_nodes:
        write(".quorumfs/nodes/1/state", b"up")
    write("trees/kept", b"new")
    set_latency(0)
    subprocess.run([QUORUMFS, "status", "--wait", "5m", "."], stdout=subprocess.DEVNULL, check=True)
    # The passes of the killed callers may still run, and an unmount would leave their requests to the leak check.
    for name in ("scrub", "gc") if has_nodes else ():
        subprocess.run([QUORUMFS, name, "."], stdout=subprocess.DEVNULL, check=True)
    report(b"history=3h" in read(".quorumfs/config"), "controls: the later setting stays", read(".quorumfs/config"))
    report(not has_nodes or read(".quorumfs/nodes/1/state") == b"up\n", "controls: the later state of a node stays")
    report(read("trees/kept") == b"new", "controls: the later write stays")


MOUNT = sys.argv[1]
globals()[sys.argv[2].replace("-", "_")](*sys.argv[3:])
