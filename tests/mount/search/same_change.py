"""Gives the same short sequences of puts and deletions to `put` and `delete`, and to each other way in WAYS.

Each way gets its own copy of a starting state. After every step the outcomes must agree, and at the end the files and
the tombstones must. INTENDED lists the differences that the manual allows, apart from the status of a repeated
deletion. By default, every starting state gets each single step, and the simplest ones each pair.
`session` and `apply` get only the sequences that they can express.
"""

import argparse
import concurrent.futures
import contextlib
import itertools
import json
import os
import shutil
import stat
import subprocess
from typing import NamedTuple

import harness
from harness import ETCD_OPTIONS, QUORUMFS, WORK, must
from sizes import sampled, sized

USER = 65534
FUTURE = 17 * 10**18  # Later than the store's clock.
PROBES = 5, 15, 25, 35, FUTURE - 5, FUTURE + 5  # They lie around the timestamps of the steps.


class Step(NamedTuple):
    deletes: bool
    timestamp: int = None
    key: str = "d/k"
    ttl: str = None


STEPS = {
    "put": Step(False),
    "put@10": Step(False, 10),
    "put@30": Step(False, 30),
    "put+ttl": Step(False, ttl="1d"),
    "put-below@10": Step(False, 10, "d/k/below"),
    "delete": Step(True),
    "delete@20": Step(True, 20),
    "delete@future": Step(True, FUTURE),
    "delete-below@20": Step(True, 20, "d/k/below"),
}


class State(NamedTuple):
    script: str  # It runs in an empty directory, and `put` stands for `quorumfs put`.
    user: int = None  # The user who gives the commands, if that is not the caller.
    needs_root: bool = False


STATES = {
    "no parent": State(""),
    "no key": State("mkdir d"),
    "old key": State("put -t 20 d/k old"),
    "key": State("put d/k old"),
    "deleted key": State("put d/k old && rm d/k"),
    "removed parent": State("put d/k old && rm -r d"),
    "reused parent": State("put d/k old && rm -r d && mkdir d"),
    "moved parent": State("put d/k old && mv d e && mkdir d"),
    "former directory": State("put d/k/below old && rm -r d/k"),
    "file in a former directory's place": State("put d/k/below old && rm -r d/k && put d/k old"),
    "file as parent": State("put d old"),
    "empty directory": State("mkdir -p d/k"),
    "directory": State("put d/k/below old"),
    "symbolic link": State("put target old && mkdir d && ln -s ../target d/k"),
    "hard link": State("put d/k old && ln d/k other"),
    "former hard link": State("put d/k old && ln d/k other && rm other"),
    "FIFO": State("mkdir d && mkfifo d/k"),
    "deadline": State("put --ttl 1d d/k old"),
    "passed deadline": State("put d/k old && setfattr -n user.quorumfs.expires -v 1000000000 d/k"),
    "attributes": State("put d/k old && chmod 640 d/k && setfacl -m u:12:r d/k && setfattr -n user.a -v b d/k"),
    "default ACL": State("mkdir d && setfacl -d -m u:12:rw,o::- d"),
    "set-ID bits": State("put d/k old && chmod 6755 d/k"),
    "set-group-ID directory": State("mkdir -m 2777 d && chgrp 12 d", USER),
    "another's set-ID bits": State("put d/k old && chmod 6777 d/k && chmod 777 d", USER),
    "another's set-group-ID bit": State("put d/k old && chmod 2666 d/k", USER),
    "another's key": State("put d/k old", USER),
    "another's writable key": State("put d/k old && chmod 666 d/k", USER),
    "another's key in a shared directory": State("put d/k old && chmod 777 d", USER),
    "another's key in a sticky directory": State("put d/k old && chmod 666 d/k && chmod 1777 d", USER),
    "another's closed directory": State("put d/k old && chmod 700 d", USER),
    "another's directory without the parent": State("", USER),
    "read-only directory": State("put d/k old && mount --bind -o ro d d", needs_root=True),
    "read-only file": State("put d/k old && mount --bind -o ro d/k d/k", needs_root=True),
    "covered directory": State("put d/k old && mount -t tmpfs -o size=16k none d", needs_root=True),
}
PAIRED = "no parent", "old key", "former directory"
WAYS = "single", "txn", "import", "session", "apply"
DONE = "applied", "superseded"

# (way, a part of its error) for each refusal that `put` and `delete` do not share. It must change no file.
INTENDED = (
    ("txn", "Is a directory"),  # Only `delete` removes an empty directory.
    ("txn", "hard links"),
    ("txn", "not a regular file"),  # Nor can a transaction delete a symbolic link or a special file.
    ("import", "but the input"),  # `import` follows no link, and keeps the type of each name.
    ("import", "hard link"),
    ("apply", "hard link"),
    ("apply", "expires"),
    ("apply", "another filesystem"),
)
INTENDED += tuple(("session", part) for way, part in INTENDED if way == "txn")
# In these states, `apply` would replace a file of another type.
NOT_APPLIED = "file as parent", "empty directory", "directory", "symbolic link", "FIFO"


def can_express(way, name, step):
    if way == "apply":
        return name not in NOT_APPLIED and step in (STEPS["put"], STEPS["delete"])
    return way != "session" or step.timestamp is None


class Copy:
    """One way's copy of a starting state."""

    def __init__(self, top, way, state):
        self.top, self.way, self.state = top, way, state
        top.mkdir()
        put = f'put() {{ "{QUORUMFS}" put -q "$@"; }}; '
        must("sh", "-ec", put + (state.script or ":"), cwd=top)

    def quorumfs(self, *words, given=""):
        user = {"user": self.state.user, "group": self.state.user, "extra_groups": []} if self.state.user else {}
        command = [WORK / "quorumfs", *map(str, words)]
        return subprocess.run(command, input=given, capture_output=True, text=True, cwd=self.top, **user)

    def perform(self, step, value):
        """Returns "applied", "superseded" or "refused", and the messages."""
        stamp = None if step.timestamp is None else str(step.timestamp)
        if self.way == "single":
            words = ["delete", step.key] if step.deletes else ["put", step.key, value]
            ended = self.quorumfs(*words, "--json", *["-t", stamp] * bool(stamp), *["--ttl", step.ttl] * bool(step.ttl))
        elif self.way == "apply":
            with harness.new_directory() as source:
                (source / "d").mkdir()
                if not step.deletes:
                    (source / step.key).write_text(value)
                    key = self.top / step.key  # `apply` would otherwise clear its executable bit.
                    is_program = key.is_file() and key.stat().st_mode & stat.S_IXUSR
                    (source / step.key).chmod(0o777 if is_program else 0o666)
                (source / "d").chmod(0o777)
                ended = self.quorumfs("apply", "--json", "--force", "--exclude=[!dk]*", "--from", source, ".")
            ended.stdout = '{"outcome": "applied"}'
        else:
            line = {"key": step.key, "timestamp": stamp, "ttl": step.ttl}
            line |= {"delete": True} if step.deletes else {"value": value}
            given = json.dumps({name: member for name, member in line.items() if member})
            if self.way == "session":
                ended = self.quorumfs("session", ".", given=f'{{"txn": [{given}]}}')
                if ended.returncode == 0:
                    ended.returncode, ended.stderr = json.loads(ended.stdout)["status"], ended.stdout
            else:
                ended = self.quorumfs(self.way, "--json", *["--timestamps", "keep"] * bool(stamp), ".", given=given)
        if ended.returncode == 0:
            result = json.loads(ended.stdout)
            return result.get("outcome") or DONE[result["superseded"]], ""
        # Each command has its documented status for a timestamp that loses.
        has_lost = ended.returncode == 3 or "out of range" in ended.stderr
        is_refused = ended.returncode == 1 or (ended.returncode == 2 and "another filesystem" in ended.stderr)
        return "superseded" if has_lost else "refused" if is_refused else ended.returncode, ended.stderr

    def uncover(self):
        if self.state.needs_root:
            # A child of another thread may still have a descriptor that files() opened.
            must("umount", "--lazy", self.top / self.state.script.split()[-1])

    def files(self, with_directories=True):
        found = {}
        for path in self.top.rglob("*"):
            st = path.lstat()
            facts = [oct(st.st_mode), st.st_uid, st.st_gid]
            if stat.S_ISREG(st.st_mode):
                stamp = int(os.getxattr(path, "user.quorumfs.timestamp"))
                facts += path.read_text(), st.st_nlink, stamp if stamp < 100 else stamp >= FUTURE, os.listxattr(path)
            if with_directories or not stat.S_ISDIR(st.st_mode):
                found[str(path.relative_to(self.top))] = facts
        return found

    def tombstones(self, keys):
        """Returns for each missing key the lowest timestamp that revives it."""

        def revives(key, stamp):
            return harness.run(QUORUMFS, "put", "-t", stamp, self.top / key, "probe").stdout == "applied\n"

        return {
            key: next((stamp for stamp in PROBES if revives(key, stamp)), None)
            for key in sorted(keys, reverse=True)
            if not os.path.lexists(self.top / key) and not (self.top / key).parent.is_file()
        }


def is_permanent(path):
    return path.is_file() and "user.quorumfs.expires" not in os.listxattr(path)


def compare(top, name, sequence):
    """Returns the differences, as texts, and the number of intended ones."""
    top.mkdir()
    ways = [way for way in WAYS if all(can_express(way, name, STEPS[step]) for step in sequence)]
    single, *others = copies = [Copy(top / way, way, STATES[name]) for way in ways]
    differences, intended = [], 0
    try:
        for number, step in enumerate(map(STEPS.get, sequence)):
            # `apply` has nothing to do for a key that it cannot see or that is to expire, and so leaves no tombstone.
            if step.deletes and not is_permanent(single.top / step.key):
                others = [copy for copy in others if copy.way != "apply"]
            expected, reason = single.perform(step, f"new {number}")
            for copy in list(others):
                before = copy.files(False)
                outcome, said = copy.perform(step, f"new {number}")
                if outcome == expected:
                    continue
                # `delete` confirms a deletion that it finds done. The others report that its timestamp does not win.
                if outcome == "superseded" and step.deletes and step in map(STEPS.get, sequence[:number]):
                    intended += 1
                    continue
                others.remove(copy)
                is_listed = any(copy.way == way and part in said for way, part in INTENDED)
                if outcome == "refused" and is_listed and copy.files(False) == before:
                    intended += 1
                else:
                    differences.append(f"{copy.way}: step {number + 1}: {outcome} {said}, not {expected} {reason}")
    finally:
        for copy in copies:
            copy.uncover()
    keys = {STEPS[step].key for step in sequence}
    expected = single.files(), single.tombstones(keys)
    for copy in others:
        if (found := (copy.files(), copy.tombstones(keys))) != expected:
            differences.append(f"{copy.way}: leaves {found}, not {expected}")
    return differences, intended


def refuses_all(root):
    """Returns whether each way refuses each step on a read-only mount."""
    with harness.new_directory() as home, contextlib.ExitStack() as stack:
        copies = [Copy(root / way, way, STATES["key"]) for way in WAYS]
        before = [copy.files() for copy in copies]
        must("mount", "--bind", "-o", "ro", root, home)
        stack.callback(must, "umount", home)
        for copy in copies:
            copy.top = home / copy.way
        results = [
            copy.perform(step, "new")
            for copy in copies
            for step in STEPS.values()
            if step.key == "d/k" and can_express(copy.way, "key", step)
        ]
        is_refused = all(outcome == "refused" and "Read-only" in said for outcome, said in results)
        return is_refused and before == [copy.files() for copy in copies]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--depth", type=int, default=os.environ.get("DEPTH"), help="give all states this many steps")
    parser.add_argument("states", nargs="*", metavar="STATE", help="try only these")
    options = parser.parse_args()
    os.umask(0o022)
    WORK.chmod(0o755)
    shutil.copy(QUORUMFS, WORK / "quorumfs")
    is_root = os.geteuid() == 0
    mount_options = ("allow_other",) * is_root + (() if ETCD_OPTIONS else ("nodes=1",))
    with harness.new_store(*mount_options) as (mount,), concurrent.futures.ThreadPoolExecutor(3) as pool:
        for index, name in enumerate(options.states or sampled(STATES)):
            if not is_root and (STATES[name].user or STATES[name].needs_root):
                print(f"ok - {name} # SKIP needs root")
                continue
            depth = options.depth or (sized(1, 2) if name in PAIRED[: 1 if ETCD_OPTIONS else None] else 1)
            sequences = [s for length in range(1, depth + 1) for s in itertools.product(STEPS, repeat=length)]
            tops = [mount.path / f"{index}-{number}" for number in range(len(sequences))]
            results = list(pool.map(compare, tops, itertools.repeat(name), sequences))
            print("not ok" if any(texts for texts, _ in results) else "ok", f"- all ways agree, given: {name}")
            print(f"{len(sequences)} sequences, {sum(count for _, count in results)} intended differences")
            for sequence, (texts, _) in zip(sequences, results):
                print(*(f"{' '.join(sequence)}: {text.replace(chr(10), ' ')}\n" for text in texts), sep="", end="")
        is_right = not is_root or refuses_all(mount.path)
        print(
            "ok" if is_right else "not ok", "- all ways refuse a read-only mount" + " # SKIP needs root" * (not is_root)
        )


if __name__ == "__main__":
    main()
