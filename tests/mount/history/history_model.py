"""history_model.py MOUNT QUORUMFS COMMAND FILE: compares snapshots with a model, for test_history_model.sh.

With the command `write`, four writers each change one directory and record its state after every step, while snapshots
are taken. For each directory, a snapshot must show a state between the last step that ended before the snapshot's mkdir
began and the last step that began before that mkdir returned. The content of the snapshots is saved in FILE.

The command `check` verifies that the snapshots still have that content, and that `diff` leads from each to the next.
The command `undo` checks that `undelete` returns the last file that each name has lost, and that `restore` returns to a
snapshot.
"""

import hashlib
import json
import os
import random
import subprocess
import sys
import tempfile
import threading
import time

from sizes import sized


MOUNT, QUORUMFS, COMMAND, SAVED = sys.argv[1:]
SNAPSHOTS = f"{MOUNT}/.quorumfs/snapshots"
STEPS_PER_SNAPSHOT = sized(25, 100)
NAMES = "abcdef"


def describe(files):
    """Takes {name: (file identity, bytes)}. Returns each name's content digest and the names that are hard links to its
    file."""
    return {
        name: [hashlib.md5(data).hexdigest(), sorted(other for other in files if files[other][0] == file)]
        for name, (file, data) in files.items()
    }


def read(directory):
    files = {}
    for name in os.listdir(directory):
        with open(f"{directory}/{name}", "rb") as file:
            files[name] = (os.fstat(file.fileno()).st_ino, file.read())
    return describe(files)


class Writer(threading.Thread):
    def __init__(self, directory, seed):
        super().__init__()
        self.name, self.directory, self.dice = directory, f"{MOUNT}/{directory}", random.Random(seed)
        self.files = {}  # name -> bytearray; hard links share one bytearray
        self.states = [{}]
        self.passing = {}  # step -> the state between the creation of a file and its first write
        self.trash = {}  # name -> digest of the last file that lost this name, unless it had other names
        self.begun = self.ended = 0
        self.is_over = False
        self.steps = threading.Semaphore(0)  # the steps that this writer may still take
        os.mkdir(self.directory)

    def write(self, name, flags, offset, data):
        fd = os.open(f"{self.directory}/{name}", os.O_WRONLY | flags)
        os.pwrite(fd, data, offset)
        os.close(fd)

    def put(self, name, data):
        self.write(name, os.O_CREAT | os.O_TRUNC, 0, data)

    def discard(self, name):
        data = self.files.pop(name, None)
        if any(data is other for other in self.files.values()):
            self.trash.pop(name, None)
        elif data is not None:
            self.trash[name] = hashlib.md5(data).hexdigest()

    def step(self):
        """Applies a random change to the model. Returns a function that applies it to the store."""
        dice, files = self.dice, self.files
        name, other = dice.sample(NAMES, 2)
        path, other_path = f"{self.directory}/{name}", f"{self.directory}/{other}"
        data = dice.randbytes(dice.choice([10, 3000, 100000]))
        kind = dice.choice(["put", "patch", "rename", "link", "remove", "stamped"]) if name in files else "put"
        if kind == "patch":
            offset = dice.randrange(len(files[name]))
            files[name][offset : offset + len(data)] = data
            return lambda: self.write(name, 0, offset, data)
        if kind == "rename" and files.get(other) is not files[name]:
            self.discard(other)
            files[other] = files.pop(name)
            return lambda: os.rename(path, other_path)
        if kind == "link" and other not in files:
            files[other] = files[name]
            return lambda: os.link(path, other_path)
        if kind == "remove":
            self.discard(name)
            return lambda: os.unlink(path)
        if kind == "stamped":  # This key is written with explicit timestamps that are older than every snapshot.
            files["stamped"] = bytearray(data)
            command = [QUORUMFS, "put", "-q", "--timestamp", str(len(self.states)), f"{self.directory}/stamped", "-"]
            return lambda: subprocess.run(command, input=data, check=True)
        if name not in files:
            self.passing[len(self.states)] = self.states[-1] | describe({name: (None, b"")})
        files.setdefault(name, bytearray())[:] = data
        return lambda: self.put(name, data)

    def run(self):
        while self.steps.acquire() and not self.is_over:
            change = self.step()
            self.states.append(describe({name: (id(data), data) for name, data in self.files.items()}))
            self.begun += 1
            change()
            self.ended += 1


def write(saved):
    seed = int(os.environ["SEED"])
    writers = [Writer(f"w{len(saved)}-{i}", seed + i) for i in range(4)]
    for writer in writers:
        writer.start()
    made = {}
    for i in range(len(saved), len(saved) + sized(4, 8)):
        # The snapshot is taken when the writers have done about half of their next steps.
        middle_step = (i - len(saved)) * STEPS_PER_SNAPSHOT + STEPS_PER_SNAPSHOT // 2
        for writer in writers:
            writer.steps.release(STEPS_PER_SNAPSHOT)
        while all(writer.is_alive() for writer in writers) and min(writer.ended for writer in writers) < middle_step:
            time.sleep(0.001)
        ended = [writer.ended for writer in writers]
        os.mkdir(f"{SNAPSHOTS}/s{i}")
        made[f"s{i}"] = list(zip(writers, ended, [writer.begun for writer in writers]))
    alive = all(writer.is_alive() for writer in writers)
    for writer in writers:
        writer.is_over = True
        writer.steps.release()
        writer.join()
    wrong = int(not alive)
    for snapshot, spans in made.items():
        saved[snapshot] = {writer.name: read(f"{SNAPSHOTS}/{snapshot}/{writer.name}") for writer in writers}
        for writer, ended, begun in spans:
            passing = [state for step, state in writer.passing.items() if ended < step <= begun]
            if saved[snapshot][writer.name] not in writer.states[ended : begun + 1] + passing:
                print(f"{snapshot}/{writer.name} matches none of the model's states {ended} to {begun}; SEED={seed}")
                wrong += 1
    with open(SAVED, "w", encoding="utf-8") as file:
        json.dump(saved, file)
    with open(f"{SAVED}.trash", "w", encoding="utf-8") as file:
        json.dump(
            {f"{writer.name}/{name}": digest for writer in writers for name, digest in writer.trash.items()}, file
        )
    return wrong


def quorumfs(command, *arguments):
    return json.loads(
        subprocess.run([QUORUMFS, command, "--json", *arguments], stdout=subprocess.PIPE, check=True).stdout
    )


def diff_is_right(saved, first, second):
    """Applies the listed changes to the first snapshot, which must give the second."""
    before, after = (
        {
            f"{MOUNT}/{directory}/{name}": digest
            for directory, state in saved[snapshot].items()
            for name, (digest, _) in state.items()
        }
        for snapshot in (first, second)
    )
    changes = quorumfs("diff", first, second, "--", MOUNT)["changes"]
    files = dict(before)
    for change in changes:
        if change["change"] in ("removed", "renamed"):
            del files[change.get("old_path", change["path"])]
    for change in changes:
        kind, path = change["change"], change["path"]
        if kind in ("added", "renamed") and path in files or kind == "changed" and files[path] == after[path]:
            return False
        if kind in ("added", "renamed", "changed"):
            files[path] = before[change["old_path"]] if kind == "renamed" else after[path]
    return files == after


def undo(saved):
    with open(f"{SAVED}.trash", encoding="utf-8") as file:
        trash = json.load(file)
    wrong = []
    for path, digest in trash.items():
        with tempfile.TemporaryDirectory() as into:
            listed = subprocess.run(
                [QUORUMFS, "undelete", "--list", "--json", f"{MOUNT}/{path}"], stdout=subprocess.PIPE, check=True
            )
            last = next(entry["at"] for entry in json.loads(listed.stdout)["entries"] if not entry["replaced"])
            quorumfs("undelete", "--at", last, "--into", into, f"{MOUNT}/{path}")
            if read(into)[os.path.basename(path)][0] != digest:
                wrong.append(f"undelete {path}")
    snapshot = list(saved)[-4]
    for directory, state in saved[snapshot].items():
        quorumfs("restore", "--at", snapshot, f"{MOUNT}/{directory}")
        if read(f"{MOUNT}/{directory}") != state:
            wrong.append(f"restore {directory}")
    print(*wrong)
    return len(wrong) + (not trash)


def check(saved):
    wrong = [
        f"{snapshot}/{name}"
        for snapshot, directories in saved.items()
        for name, state in directories.items()
        if read(f"{SNAPSHOTS}/{snapshot}/{name}") != state
    ]
    wrong += [
        f"diff {first} {second}"
        for first, second in zip(saved, list(saved)[1:])
        if saved[first].keys() == saved[second].keys() and not diff_is_right(saved, first, second)
    ]
    print(*wrong)
    return len(wrong) + (not saved)


def main():
    saved = {}
    if os.path.exists(SAVED):
        with open(SAVED, encoding="utf-8") as file:
            saved = json.load(file)
    return 1 if {"write": write, "check": check, "undo": undo}[COMMAND](saved) else 0


sys.exit(main())
