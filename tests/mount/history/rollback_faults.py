"""rollback_faults.py PROGRAM MOUNT PRELOAD: rolls accidents back, and fails each step of the rollback in turn.

It prints one line "ok - NAME" or "not ok - NAME" for each accident. The random accidents derive from $SEED.
"""

import concurrent.futures
import itertools
import json
import os
import random
import stat
import subprocess
import sys

from sizes import sampled, sized

PROGRAM, MOUNT, PRELOAD = sys.argv[1:4]
ROUNDS = int(os.environ.get("ROUNDS", sized(5, 25)))
TREE = """mkdir -p a/sub b; for f in a/1 a/2 a/sub/3 b/4 x y z; do echo "data of $f" >$f; done; ln -s x link
echo linked >h1; ln h1 h2"""
# Each accident names the files whose inode must survive the rollback.
ACCIDENTS = [
    ("a renamed directory", "mv a c; echo new >c/new; echo edited >c/2", "a a/1 a/sub a/sub/3"),
    ("a directory that another has replaced", "mv a c; mkdir a; echo new >a/1", "a/1 a/2 a/sub a/sub/3"),
    ("renames inside a renamed directory", "mv a c; mv c/1 c/9; mv c/2 b/2; mv x c/x", "a/1 a/2 a/sub/3 x"),
    ("rotated files", "mv z w; mv y z; mv x y; echo new >x", "x y z"),
    ("a file moved over another, and removals", "mv x y; rm -r b; echo new >n; rm link", "x"),
    ("a swap", "mv x t; mv y x; mv t y", "x y"),
    (
        "renamed and edited files, and hard links",
        "mv x w; echo more >>w; mv h1 h3; chmod 600 y; mv z v; chmod 4755 v",
        "y z",
    ),
    ("changed types", "mv b/4 4; rmdir b; echo new >b; mv x t; mkdir x; mv t a/t", "b/4 x"),
]
# No order of renames keeps every file at one of its two paths, so these files may have a temporary name.
CYCLES = [
    ("a cycle of three", "mv x t; mv y x; mv z y; mv t z", "x y z"),
    ("a file moved into a directory of its name", "mkdir t; mv x t/x; mv t x", "x"),
    ("a directory replaced by its file", "mv b/4 t; rmdir b; mv t b", "b/4"),
    ("a swap of edited files", "mv x t; mv y x; mv t y; echo more >>x; echo more >>y", ""),
]
numbers = itertools.count()


def state(top):
    """Maps each path to its mode, link count, mtime and content."""
    found = {}
    for directory, directories, files in os.walk(top):
        for path in (os.path.join(directory, name) for name in directories + files):
            st = os.lstat(path)
            content = os.readlink(path) if stat.S_ISLNK(st.st_mode) else None
            if stat.S_ISREG(st.st_mode):
                with open(path, encoding="utf-8") as file:
                    content = file.read()
            found[os.path.relpath(path, top)] = st.st_mode, content and st.st_nlink, st.st_mtime_ns, content
    return found


def restore(name, **fault):
    env = dict(os.environ, LD_PRELOAD=PRELOAD, **fault) if fault else None
    return subprocess.run(
        [PROGRAM, "restore", "--json", "--at", name, f"{MOUNT}/{name}"],
        env=env,
        capture_output=True,
        text=True,
        check=False,
    )


def prepare(accident):
    """Makes a tree and a snapshot of the same name. Returns the name, and the states before and after the accident."""
    name = f"t{next(numbers)}"
    top = f"{MOUNT}/{name}"
    os.mkdir(top)
    subprocess.run(["bash", "-ec", TREE], cwd=top, check=True)
    os.mkdir(f"{MOUNT}/.quorumfs/snapshots/{name}")
    old = state(top)
    inodes = {path: os.lstat(f"{top}/{path}").st_ino for path in old}
    if callable(accident):
        accident(top)
    else:
        subprocess.run(["bash", "-ec", accident], cwd=top, check=True)
    return name, old, state(top), inodes


def finish(name, old, problems, where):
    result = restore(name)
    if result.returncode != 0 or state(f"{MOUNT}/{name}") != old:
        problems.append(
            f"{where}: the rollback did not complete: {result.stderr} {state(f'{MOUNT}/{name}').items() ^ old.items()}"
        )


def check_data(name, old, new, anywhere):
    """Returns the contents that both states have, but that are at none of their paths now."""
    now = state(f"{MOUNT}/{name}")
    paths = lambda tree, content: {path for path, file in tree.items() if file[3] == content}
    shared = {file[3] for file in old.values()} & {file[3] for file in new.values()} - {None}
    return [
        content
        for content in shared
        if not paths(now, content) & (set(now) if anywhere else paths(old, content) | paths(new, content))
    ]


def try_fault(accident, anywhere, problems, at, kills):
    """Returns True if the rollback has as many steps as `at`."""
    name, old, new, _ = prepare(accident)
    result = restore(name, QFS_FAULT_AT=str(at), **kills)
    lost = check_data(name, old, new, anywhere)
    if lost:
        problems.append(f"fault {at} {kills}: missing {lost}")
    if result.returncode == 0 and state(f"{MOUNT}/{name}") != old:
        problems.append(f"fault {at}: the command reported success")
    finish(name, old, problems, f"fault {at} {kills}")
    return "stepfault" in result.stderr


def try_faults(accident, anywhere, problems):
    """Returns the number of faults. Several run at once, because each mostly waits for its snapshots."""
    total = 0
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        for first in itertools.count(1, 4):
            cases = itertools.product(range(first, first + 4), ({}, {"QFS_FAULT_KILLS": "1"}))
            hits = list(pool.map(lambda case: try_fault(accident, anywhere, problems, *case), cases))
            total += sum(hits)
            snapshots = f"{MOUNT}/.quorumfs/snapshots"
            list(pool.map(os.rmdir, [f"{snapshots}/{name}" for name in os.listdir(snapshots)]))
            if not all(hits):
                return total


def report(title, problems):
    print("not ok -" if problems else "ok -", title, flush=True)
    for problem in problems[:5]:
        print("#", problem.replace("\n", " "))


def check(title, accident, reused, anywhere):
    problems = []
    name, old, new, inodes = prepare(accident)
    undo = json.loads(restore(name).stdout)["undo"]
    problems += [
        f"{path} was copied" for path in reused.split() if os.lstat(f"{MOUNT}/{name}/{path}").st_ino != inodes[path]
    ]
    subprocess.run([PROGRAM, "restore", "--at", undo, f"{MOUNT}/{name}"], capture_output=True, check=False)
    if state(f"{MOUNT}/{name}") != new:
        problems.append("the rollback could not be undone")
    finish(name, old, problems, "without a fault")
    if try_faults(accident, anywhere, problems) < 4:
        problems.append("no step was failed")
    report(f"{title}: a fault at any step loses no data, and a second run completes", problems)


def random_accident(rng):
    def apply(top):
        for number in range(rng.randrange(1, 14)):
            paths = sorted(state(top)) or ["x"]
            source = f"{top}/{rng.choice(paths)}"
            target = f"{top}/" + rng.choice(["", rng.choice(paths) + "/"]) + rng.choice("a b x y z sub 1 4".split())
            try:
                action = rng.choice("mv mv mv mv mkdir write rm chmod".split())
                if action == "mv":
                    os.rename(source, target)
                elif action == "mkdir":
                    os.mkdir(target)
                elif action == "write" and not os.path.islink(target):
                    with open(target, "w", encoding="utf-8") as file:
                        file.write(f"new {number}")
                elif action == "rm":
                    (os.rmdir if os.path.isdir(source) else os.unlink)(source)
                elif action == "chmod" and not os.path.islink(source):
                    os.chmod(source, 0o500)
            except OSError:
                pass  # Many random operations are impossible.

    return apply


def main():
    for cases, anywhere in (ACCIDENTS, False), (CYCLES, True):
        for title, accident, reused in sampled(cases):
            check(title, accident, reused, anywhere)
    problems = []
    for number in range(ROUNDS):
        rng = random.Random(f"{os.environ.get('SEED', 1)} {number}")
        name, old, new, _ = prepare(random_accident(rng))
        restore(name, QFS_FAULT_AT=str(rng.randrange(2, 20)), **rng.choice([{}, {"QFS_FAULT_KILLS": "1"}]))
        if check_data(name, old, new, True):
            problems.append(f"round {number}: data is missing")
        finish(name, old, problems, f"round {number}")
    report("random renames, edits and removals are rolled back across a fault", problems)


main()
