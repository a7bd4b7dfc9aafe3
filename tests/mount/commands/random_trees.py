"""random_trees.py PROGRAM TARGET COUNT: applies random trees one after another, and compares each result with rsync's.

It also runs the commands that undo that. It works in the current directory, and takes its seed from $SEED.
"""

import json
import os
import random
import stat
import subprocess
import sys
from pathlib import Path

PROGRAM, TARGET, COUNT = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])
NAMES = "a", "a.b", "b c", "-\n", os.fsdecode(b"\xff")
chance = random.Random(os.environ["SEED"])
LARGE = chance.randbytes(1200000)
VALUES = b"", b"1", b"2", b"1\0", "é".encode() * 40000, LARGE[:65536], LARGE[:65537], LARGE, LARGE[:-1] + b"end"


def grow(path, depth):
    path.mkdir()
    for name in chance.sample(NAMES, chance.randint(depth == 0, len(NAMES))):
        kind = chance.random()
        if kind < 0.3 and depth < 2:
            grow(path / name, depth + 1)
        elif kind < 0.45:
            (path / name).symlink_to(chance.choice(("a", "..", "/nowhere")))
        else:
            (path / name).write_bytes(chance.choice(VALUES if chance.random() < 0.3 else VALUES[:4]))
            (path / name).chmod(chance.choice((0o604, 0o666, 0o755)))


def state(top):
    return {
        path.relative_to(top): (
            path.lstat().st_mode,
            path.readlink() if path.is_symlink() else path.is_file() and path.read_bytes(),
        )
        for directory, subdirectories, files in os.walk(top)
        for path in (Path(directory, name) for name in subdirectories + files)
    }


def values(top):
    """A name that an undo brings back may have other rights to read and write."""
    return {name: (stat.S_IFMT(mode), mode & stat.S_IXUSR, content) for name, (mode, content) in state(top).items()}


def apply(source, *options):
    return subprocess.check_output([PROGRAM, "apply", *options, "--force", "--from", source, TARGET])


def is_undone(source):
    """Applies the source, and undoes that."""
    before = values(TARGET)
    command = json.loads(apply(source, "--json"))["undo_command"] or "true"
    subprocess.run(["sh", "-c", command.replace("quorumfs", '"$0"', 1), PROGRAM], check=True, stdout=subprocess.DEVNULL)
    return values(TARGET) == before


different, repeated, not_undone = [], [], []
events = TARGET.parent / ".quorumfs/events"
for number in range(COUNT):
    source = Path(f"random-{number}")
    grow(source, 0)
    subprocess.run(["rsync", "-rlcE", "--delete", f"{source}/", "expected"], check=True)
    apply(source, "-q")
    different += [number] * (state(TARGET) != state(Path("expected")))
    subprocess.run([PROGRAM, "put", "-q", TARGET.parent / "before", "x"], check=True)
    said = apply(source)
    subprocess.run([PROGRAM, "put", "-q", TARGET.parent / "after", "x"], check=True)
    while not (lines := events.read_bytes().splitlines())[-1].endswith(b" after"):
        os.sched_yield()  # Over etcd, events arrive a moment later.
    repeated += [number] * (said != b"no changes\n" or not lines[-2].endswith(b" before"))
for number in range(COUNT - 1):
    not_undone += [number] * (not is_undone(Path(f"random-{number}")))
    apply(f"random-{number}", "-q")
print("not ok" if different else "ok", "- random trees end as after rsync -rlcE --delete", *different)
print("not ok" if not_undone else "ok", "- the printed undo restores values and executable bits", *not_undone)
print("not ok" if repeated else "ok", "- a second run fires no event", *repeated)
