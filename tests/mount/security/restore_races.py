"""restore_races.py PROGRAM MOUNT PRELOAD: pauses restore and undelete before each change, while another user
interferes.

Every file that she must not read contains "secret". It prints one line "ok - NAME" or "not ok - NAME" for each check.
"""

import contextlib
import ctypes
import itertools
import os
import signal
import subprocess
import sys

from sizes import sampled

PROGRAM, MOUNT, PRELOAD = sys.argv[1:4]
INTRUDER = 5001
RENAME_EXCHANGE = 2
TREE = """umask 022
mkdir -m 777 given trapped reused; mkdir a-hers z-root public acl; mkdir -m 700 hidden
mkdir -m 700 given/bait given/target trapped/bait trapped/target
echo secret | tee given/bait/key trapped/target/key reused/bait acl/key denied changed >/dev/null
echo hers | tee given/target/file reused/target >/dev/null; chmod 600 reused/bait
chown -R 5002:5002 given/bait trapped/target reused/bait
chown -R 5001:5001 given/target trapped/bait reused/target a-hers
echo good | tee z-root/script z-root/conf >/dev/null; ln z-root/script a-hers/script; mkdir public/dir
chgrp 5001 acl; setfacl -m u:5002:rwx,g::-,o::- acl; setfacl -m u:5001:- denied changed
echo secret >public/swapped; chmod 600 public/swapped; touch hidden/swapped; echo old >public/nest"""
REMOVALS = "rm -r given/target trapped/target a-hers/script z-root/script denied"
OTHER_ACCIDENTS = """chmod 600 reused/target; mv z-root/conf a-hers; setfacl -m u:5003:r acl changed
mv public/dir hidden; echo secret >hidden/dir/new
mv public/swapped t; mv hidden/swapped public; mv t hidden/swapped; chmod 644 hidden/swapped
mkdir -m 700 t; mv public/nest t; echo secret >>t/nest; mv t public/nest"""
numbers = itertools.count()


@contextlib.contextmanager
def as_intruder():
    os.setegid(INTRUDER)
    os.seteuid(INTRUDER)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(0)


def files_with(text, top):
    found = []
    for directory, _, names in os.walk(top):
        for path in (f"{directory}/{name}" for name in names):
            with contextlib.suppress(PermissionError), open(path, encoding="utf-8") as file:
                found += [path] if text in file.read() else []
    return found


def interfere(top):
    """Exchanges whatever is being restored with the bait next to it, and replaces every name in her own directory."""
    with as_intruder():
        for directory in "given", "trapped", "reused":
            for name in set(os.listdir(f"{top}/{directory}")) - {"bait"}:
                paths = [f"{top}/{directory}/{entry}".encode() for entry in (name, "bait")]
                assert ctypes.CDLL(None).renameat2(-100, paths[0], -100, paths[1], RENAME_EXCHANGE) == 0
        for name in os.listdir(f"{top}/a-hers"):
            with open(f"{top}/a-hers/new", "w", encoding="utf-8") as file:
                file.write("evil")
            os.rename(f"{top}/a-hers/new", f"{top}/a-hers/{name}")


def gains(top):
    with as_intruder():
        found = [f"she reads {path}" for path in files_with("secret", top)]
    return found + [f"{path} is hers" for path in files_with("evil", f"{top}/z-root")]


def protections(fds):
    return [(st.st_uid, st.st_gid, st.st_mode) for st in map(os.fstat, fds)]


def pauses_of(arguments, statuses):
    """Runs the program, yields the number of each pause, and finally appends the exit status to `statuses`."""
    pid = os.posix_spawn(
        PROGRAM,
        [PROGRAM, *arguments],
        dict(os.environ, LD_PRELOAD=PRELOAD, QFS_PAUSES="1"),
        file_actions=[(os.POSIX_SPAWN_OPEN, fd, os.devnull, os.O_WRONLY, 0) for fd in (1, 2)],
    )
    count = itertools.count(1)
    while os.WIFSTOPPED(status := os.waitpid(pid, os.WUNTRACED)[1]):
        yield next(count)
        os.kill(pid, signal.SIGCONT)
    statuses.append(os.waitstatus_to_exitcode(status))


def attempt(arguments, accident, at):
    """Interferes at pause number `at`, or only reads at every pause if that is 0. Returns the pauses and the
    problems."""
    name = f"t{next(numbers)}"
    top = f"{MOUNT}/{name}"
    os.mkdir(top, 0o755)
    subprocess.run(["bash", "-ec", TREE], cwd=top, check=True)
    os.mkdir(f"{MOUNT}/.quorumfs/snapshots/{name}")
    subprocess.run(["bash", "-ec", accident], cwd=top, check=True)
    baits = [os.open(f"{top}/{directory}/bait", os.O_PATH) for directory in ("given", "reused")]
    before, problems, statuses, pauses = protections(baits), [], [], 0
    for pauses in pauses_of([*arguments.replace("SNAPSHOT", name).split(), top], statuses):
        if pauses == at:
            interfere(top)
        if at == 0 or pauses in (at, at + 1):
            problems += gains(top)
    problems += gains(top)
    if protections(baits) != before:
        problems.append("another user's file was changed")
    if statuses[0] not in ((0, 1) if at != 0 else (0,)):
        problems.append(f"the command ended with {statuses[0]}")
    for fd in baits:
        os.close(fd)
    for snapshot in os.listdir(f"{MOUNT}/.quorumfs/snapshots"):
        os.rmdir(f"{MOUNT}/.quorumfs/snapshots/{snapshot}")
    return pauses, [f"pause {at}: {problem}" for problem in problems]


def report(title, problems):
    print("not ok -" if problems else "ok -", title, flush=True)
    for problem in problems[:5]:
        print("#", problem)


def check(arguments, accident):
    pauses, problems = attempt(arguments, accident, 0)
    if pauses < 15:
        problems.append(f"only {pauses} pauses")
    for at in sampled(range(1, pauses + 1)):
        problems += attempt(arguments, accident, at)[1]
    report(f"{arguments}: another user gains nothing at any step", problems)


def check_sidecars():
    problems = []
    for at in itertools.count(1):
        top = f"{MOUNT}/t{next(numbers)}"
        os.mkdir(top)
        subprocess.run(
            ["bash", "-ec", r"printf 'SQLite format 3\0' >db; touch db-wal db-shm; rm db db-wal db-shm"],
            cwd=top,
            check=True,
        )
        is_created = False
        for pause in pauses_of(["undelete", f"{top}/db"], []):
            if pause == at:
                os.close(os.open(f"{top}/db", os.O_CREAT | os.O_EXCL))
                is_created = True
        if sorted(os.listdir(top)) != (["db"] if is_created else ["db", "db-shm", "db-wal"]):
            problems.append(f"pause {at}: {os.listdir(top)}")
        if not is_created:
            report(
                "a database that is created at any step of undelete keeps no old sidecars",
                problems + ["too few pauses"] * (at < 4),
            )
            return


os.setgroups([])
os.umask(0o022)
check("restore --at SNAPSHOT", f"{REMOVALS}; {OTHER_ACCIDENTS}")
check("undelete --at SNAPSHOT", REMOVALS)
check("undelete", REMOVALS)
check_sidecars()
