"""history_model.py MOUNT QUORUMFS COMMAND FILE: compares snapshots with a model, for test_history_model.sh.

With the command `write`, four writers each change one directory and record its state after every step, while snapshots are
taken. For each directory, a snapshot must show a state between the last step that ended before the snapshot's mkdir began and
the last step that began before that mkdir returned. The content of the snapshots is saved in FILE.

The command `check` verifies that the snapshots still have that content.
"""
import hashlib
import json
import os
import random
import subprocess
import sys
import threading
import time


MOUNT, QUORUMFS, COMMAND, SAVED = sys.argv[1:]
SNAPSHOTS = f"{MOUNT}/.quorumfs/snapshots"
STEPS_PER_SNAPSHOT = 100
NAMES = "abcdef"


def describe(files):
    """Takes {name: (file identity, bytes)}. Returns each name's content digest and the names that are hard links to its file."""
    return {name: [hashlib.md5(data).hexdigest(), sorted(other for other in files if files[other][0] == file)]
            for name, (file, data) in files.items()}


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

    def step(self):
        """Applies a random change to the model. Returns a function that applies it to the store in one transaction."""
        dice, files = self.dice, self.files
        name, other = dice.sample(NAMES, 2)
        path, other_path = f"{self.directory}/{name}", f"{self.directory}/{other}"
        data = dice.randbytes(dice.choice([10, 3000, 100000]))
        kind = dice.choice(["put", "patch", "rename", "link", "remove", "stamped"]) if name in files else "put"
        if kind == "patch":
            offset = dice.randrange(len(files[name]))
            files[name][offset:offset + len(data)] = data
            return lambda: self.write(name, 0, offset, data)
        if kind == "rename" and files.get(other) is not files[name]:
            files[other] = files.pop(name)
            return lambda: os.rename(path, other_path)
        if kind == "link" and other not in files:
            files[other] = files[name]
            return lambda: os.link(path, other_path)
        if kind == "remove":
            del files[name]
            return lambda: os.unlink(path)
        if kind == "stamped":  # This key is written with explicit timestamps that are older than every snapshot.
            files["stamped"] = bytearray(data)
            command = [QUORUMFS, "put", "-q", "--timestamp", str(len(self.states)), f"{self.directory}/stamped", "-"]
            return lambda: subprocess.run(command, input=data, check=True)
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
    for i in range(len(saved), len(saved) + 8):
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
            if saved[snapshot][writer.name] not in writer.states[ended:begun + 1]:
                print(f"{snapshot}/{writer.name} matches none of the model's states {ended} to {begun}; SEED={seed}")
                wrong += 1
    with open(SAVED, "w", encoding="utf-8") as file:
        json.dump(saved, file)
    return wrong


def check(saved):
    wrong = [f"{snapshot}/{name}" for snapshot, directories in saved.items() for name, state in directories.items()
             if read(f"{SNAPSHOTS}/{snapshot}/{name}") != state]
    print(*wrong)
    return len(wrong) + (not saved)


def main():
    saved = {}
    if os.path.exists(SAVED):
        with open(SAVED, encoding="utf-8") as file:
            saved = json.load(file)
    return 1 if {"write": write, "check": check}[COMMAND](saved) else 0


sys.exit(main())
