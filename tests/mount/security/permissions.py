"""permissions.py MOUNT CASES SEED: checks that .quorumfs/rpc enforces the same permissions for put and delete as the
kernel.

Each case creates two identical trees with random owners, modes and ACLs. In one tree the user makes ordinary system
calls. In the other the user sends requests directly to the daemon, bypassing the quorumfs command. In a third tree the
user watches root's changes, and must get events for exactly the names that the user could list.

The program prints each difference. Finally it checks that a race between a request and a rename cannot bypass the
permissions.
"""

import ctypes
import errno
import os
import random
import struct
import sys
import time

import rpc

MOUNT, CASES = sys.argv[1], int(sys.argv[2])
rng = random.Random(int(sys.argv[3]))
USERS, GROUPS = (1000, 1001, 1002), (2000, 2001, 2002)
OUTCOMES = {}


def as_user(uid, gid, groups, call):
    """Runs `call` in a process of the given user, and returns its result, which is a number."""
    child = os.fork()
    if child == 0:
        os.setgroups(groups)
        os.setresgid(gid, gid, gid)
        os.setresuid(uid, uid, uid)
        os.umask(0o022)
        try:
            status = call()
        except OSError as error:
            status = error.errno
        os._exit(status)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def control_file(name):
    return f"{MOUNT}/.quorumfs/{'' if os.geteuid() == 0 else 'public-'}{name}"


def ask(path, value=None):
    """Sends a put, or without a value a deletion, to the daemon. Returns 0, or the errno in the reply."""
    outcome = rpc.change(MOUNT, path, value)
    return outcome if isinstance(outcome, int) else 0


def access_list(mode):
    """Returns a random ACL (see acl(5)) with some named users and groups. Its mask is taken from the group bits of the
    mode."""
    entries = [(1, mode >> 6 & 7, 0xFFFFFFFF)]
    entries += [(2, rng.randrange(8), uid) for uid in USERS if rng.random() < 0.5]
    entries += [(4, rng.randrange(8), 0xFFFFFFFF)]
    entries += [(8, rng.randrange(8), gid) for gid in GROUPS if rng.random() < 0.5]
    entries += [(16, mode >> 3 & 7, 0xFFFFFFFF), (32, mode & 7, 0xFFFFFFFF)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)


def draw(is_dir):
    """Returns a random owner, group, mode and ACL."""
    # Prefer modes that permit some access.
    mode = rng.choice((0o755, 0o775, 0o777, 0o711, 0o700, 0o070, 0o007, 0o733, rng.randrange(0o1000)))
    if is_dir and rng.random() < 0.4:
        mode |= 0o1000
    return rng.choice((0, *USERS)), rng.choice((0, *GROUPS)), mode, access_list(mode) if rng.random() < 0.4 else None


def set_permissions(path, drawn):
    uid, gid, mode, acl = drawn
    os.chown(path, uid, gid)
    os.chmod(path, mode)
    if acl is not None:
        os.setxattr(path, "system.posix_acl_access", acl)


def make(root, upper, lower, file):
    os.makedirs(f"{MOUNT}/{root}/a/b")
    if file is not None:
        with open(f"{MOUNT}/{root}/a/b/k", "w", encoding="utf-8") as out:
            out.write("old")
        set_permissions(f"{MOUNT}/{root}/a/b/k", file)
    set_permissions(f"{MOUNT}/{root}/a/b", lower)
    set_permissions(f"{MOUNT}/{root}/a", upper)


def write(path):
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT, 0o666))
    return 0


def remove(path, exists):
    if (
        not exists
    ):  # The kernel cannot remove a missing file. A user may delete a missing key if the user could create it.
        write(path)
    os.unlink(path)
    return 0


def compare_random_case(number):
    upper, lower = draw(True), draw(True)
    file = draw(False) if rng.random() < 0.7 else None
    uid, gid = rng.choice(USERS), rng.choice(GROUPS)
    groups = [group for group in GROUPS if rng.random() < 0.4]
    compare(number, upper, lower, file, uid, gid, groups, rng.random() < 0.4)


def compare_split():
    """One group may search a directory and another may write to it. A member of both still may not change the
    directory."""
    entries = (
        (1, 7, 0xFFFFFFFF),
        (4, 0, 0xFFFFFFFF),
        (8, 1, 2000),
        (8, 2, 2001),
        (16, 7, 0xFFFFFFFF),
        (32, 0, 0xFFFFFFFF),
    )
    lower = 0, 0, 0o770, struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
    compare("-put", (0, 0, 0o755, None), lower, None, 1000, 2000, [2001], False)
    compare("-delete", (0, 0, 0o755, None), lower, (1000, 2000, 0o644, None), 1000, 2000, [2001], True)


def compare(number, upper, lower, file, uid, gid, groups, deletes):
    for twin in ("kernel", "daemon"):
        make(f"{twin}{number}", upper, lower, file)
    path = f"{MOUNT}/kernel{number}/a/b/k"
    key = f"daemon{number}/a/b/k".encode()
    if deletes:
        expected = as_user(uid, gid, groups, lambda: remove(path, file is not None))
        got = as_user(uid, gid, groups, lambda: ask(key))
    else:
        expected = as_user(uid, gid, groups, lambda: write(path))
        got = as_user(uid, gid, groups, lambda: ask(key, b"new"))
    expected = errno.EACCES if expected == errno.EPERM else expected
    # The daemon always applies protected_regular=2, whereas the kernel's setting varies.
    if not deletes and file is not None and lower[2] & 0o1000 and lower[2] & 0o022 and file[0] not in (uid, lower[0]):
        expected = errno.EACCES
    what = "delete" if deletes else "put"
    OUTCOMES[what, expected] = OUTCOMES.get((what, expected), 0) + 1
    changed = (
        not os.path.exists(f"{MOUNT}/{key.decode()}")
        if deletes
        else os.path.exists(f"{MOUNT}/{key.decode()}")
        and open(f"{MOUNT}/{key.decode()}", encoding="utf-8").read() == "new"
    )
    if got != expected or (changed != (got == 0) and not (deletes and file is None)):
        print(
            f"{what} by {uid}:{gid} {groups}: the kernel returned {expected}, the daemon {got}, changed: {changed}; "
            f"{upper[:3]} {lower[:3]} {file and file[:3]}, ACLs: {[bool(d and d[3]) for d in (upper, lower, file)]}"
        )


def compare_missing_directories(number):
    """A delete below missing directories is allowed exactly if the user could create them."""
    upper, lower, uid, gid = draw(True), draw(True), rng.choice(USERS), rng.choice(GROUPS)
    for twin in ("kernel", "daemon"):
        make(f"{twin}-missing{number}", upper, lower, None)
    expected = as_user(uid, gid, [], lambda: os.mkdir(f"{MOUNT}/kernel-missing{number}/a/b/no") or 0)
    got = as_user(uid, gid, [], lambda: ask(f"daemon-missing{number}/a/b/no/such/key"))
    if got != expected:
        print(
            f"delete below missing directories by {uid}:{gid}: mkdir gives {expected}, the daemon {got}; "
            f"{upper[:3]} {lower[:3]}"
        )


def may_list(path):
    """Raises an error unless the caller can both list the directory and read the attributes of its entries."""
    os.stat(f"{path}/.")
    os.listdir(path)
    return 0


def watch(out, last):
    """Writes the lines of .quorumfs/events to `out`, without their times and timestamps, up to the change `last`."""
    with open(control_file("events"), "rb", buffering=0) as events:
        os.write(out, b"watching\n")
        text = b""
        while last not in text:
            text += events.read(65536) or b""
            time.sleep(0.001)
    for line in text.splitlines(True):
        os.write(out, line.split(b" ", 2)[2])
    return 0


def compare_watching(number):
    upper, lower, uid, gid = draw(True), draw(True), rng.choice(USERS), rng.choice(GROUPS)
    groups = [group for group in GROUPS if rng.random() < 0.4]
    top = f"watched{number}"
    make(top, upper, lower, (0, 0, 0o644, None))
    source, target = os.pipe()
    child = os.fork()
    if child == 0:
        os._exit(as_user(uid, gid, groups, lambda: watch(target, f"delete {top}/last\n".encode())))
    os.close(target)
    with open(source, encoding="utf-8") as lines:
        lines.readline()
        sees = {
            path: as_user(uid, gid, groups, lambda path=path: may_list(f"{MOUNT}/{path}")) == 0
            for path in (top, f"{top}/a", f"{top}/a/b")
        }
        expected = []

        def expect_event(kind, path, new_path=None):
            here, there = (path is not None and sees[os.path.dirname(path)] for path in (path, new_path))
            if new_path is not None and here != there:
                expected.append(f"delete {path}\n" if here else f"put {new_path}\n")
            elif here:
                expected.append(f"{kind} {path}" + (f"\t{new_path}" if new_path is not None else "") + "\n")

        for path in (f"{top}/a/b", f"{top}/a", top):
            write(f"{MOUNT}/{path}/written")
            ask(f"{path}/put", b"x")
            os.chmod(f"{MOUNT}/{path}/put", 0o600)
            for kind, name in (("put", "written"), ("put", "put"), ("attr", "put")):
                expect_event(kind, f"{path}/{name}")
        os.rename(f"{MOUNT}/{top}/a/b/written", f"{MOUNT}/{top}/moved")
        expect_event("rename", f"{top}/a/b/written", f"{top}/moved")
        os.rename(f"{MOUNT}/{top}/put", f"{MOUNT}/{top}/a/b/moved")
        expect_event("rename", f"{top}/put", f"{top}/a/b/moved")
        os.chmod(f"{MOUNT}/{top}/a", 0o700)  # From here on, the user may see fewer events.
        os.chown(f"{MOUNT}/{top}/a", 0, 0)
        expected += [f"attr {top}/a\n"] * 2
        write(f"{MOUNT}/{top}/a/b/closed")
        ask(f"{top}/a/b/closed", b"x")
        write(f"{MOUNT}/{top}/last")
        os.unlink(f"{MOUNT}/{top}/last")
        expected += [f"put {top}/last\n", f"delete {top}/last\n"]
        got = lines.readlines()
    os.waitpid(child, 0)
    OUTCOMES["watch", sees[f"{top}/a"], sees[f"{top}/a/b"]] = 1
    if sorted(got) != sorted(
        expected
    ):  # The order can differ, because a file that is created without a write is stored later.
        print(
            f"watched by {uid}:{gid} {groups}: got {got}, expected {expected}; {upper[:3]} {lower[:3]}, "
            f"ACLs: {[bool(d[3]) for d in (upper, lower)]}"
        )


def race():
    """A user who keeps exchanging a writable directory with an inaccessible one must never change a key in the
    latter."""
    shared = f"{MOUNT}/exchanged"
    os.mkdir(shared)
    os.chmod(shared, 0o777)
    os.mkdir(f"{shared}/closed", 0o700)
    os.mkdir(f"{shared}/mine")
    os.chown(f"{shared}/mine", 1000, 2000)
    with open(f"{shared}/closed/kept", "w", encoding="utf-8") as out:
        out.write("old")
    os.chmod(f"{shared}/closed/kept", 0o666)
    closed = os.stat(f"{shared}/closed").st_ino
    exchanges, puts = 600, 1500
    libc = ctypes.CDLL(None, use_errno=True)

    def exchange():
        for _ in range(exchanges):
            if libc.renameat2(-100, f"{shared}/mine".encode(), -100, f"{shared}/closed".encode(), 2) != 0:
                return ctypes.get_errno()
            time.sleep(rng.random() * 0.003)
        return 0

    def put():
        # An even number of exchanges restores the original names, so every put after the last exchange is allowed.
        allowed = done = 0
        while done < puts or (allowed == 0 and done < 1000 * puts):
            done += 1
            allowed += ask("exchanged/mine/k", b"x") == 0
            ask("exchanged/mine/kept", b"x")
            ask("exchanged/mine/kept")
        return min(allowed, 255)

    children = []
    for call in (exchange, put, put):
        children.append(os.fork())
        if children[-1] == 0:
            os._exit(as_user(1000, 2000, [], call))
    allowed = as_user(1000, 2000, [], put)
    statuses = [os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) for child in children]
    if statuses[0] != 0:
        print(f"the directories can't be exchanged: {os.strerror(statuses[0])}")
    inside = next(f"{shared}/{name}" for name in ("mine", "closed") if os.stat(f"{shared}/{name}").st_ino == closed)
    print(f"{allowed} puts were allowed for one of the three writers", file=sys.stderr)
    there = {name: open(f"{inside}/{name}", encoding="utf-8").read() for name in os.listdir(inside)}
    if there != {"kept": "old"}:
        print(f"a race let the user change the inaccessible directory: {there}")
    if allowed == 0:
        print("no put was allowed")


compare_split()
for case in range(CASES):
    compare_random_case(case)
    if case % 4 == 0:
        compare_watching(case)
        compare_missing_directories(case)
print(OUTCOMES, file=sys.stderr)
if CASES >= 150 and len(OUTCOMES) < 7:  # A run with fewer cases may miss a kind of outcome by chance.
    print(f"some kinds of outcome never occurred: {OUTCOMES}")
race()
