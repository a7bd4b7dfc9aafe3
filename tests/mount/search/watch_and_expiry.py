"""Searches for changes that `quorumfs watch` misreports, and for keys that expire wrongly.

A history changes the watched directory w and another directory o, over etcd from two hosts. The watch is killed and
resumed at random points. watch_and_expiry_oracle.py judges its events and the deadlines. No step starts near a
deadline, and a history in which one runs across a deadline is not judged. A step is (name, host, ...).
"""

import ctypes
import itertools
import json
import mmap
import os
import select
import shutil
import signal
import subprocess
import time

import harness
from harness import ETCD_OPTIONS, QUORUMFS, counts, must
from verdict import Unjudged, expect, outcome, require
from watch_and_expiry_oracle import EXPIRES, MARK, NOTE, TTL, WATCHED, Deadline, File, Mirror, Model
from watch_and_expiry_oracle import give, is_within, scan, take

SHORT, LONG = 3, 3600  # The times to live. All durations are in seconds.
GUARD = 1  # No step starts this close to a deadline.
CLOCK_ERROR = 0.7 if ETCD_OPTIONS else 0.05  # etcd-reference.md: a store in etcd has its own clock.
WAIT_TIMEOUT_S = 60  # An event must arrive within this time.
DIRECTORIES = ["w/d", "w/e", "w/d/s", "o/d"]
FILES = ["w/a", "w/b", "w/d/a", "w/d/b", "w/e/a", "w/d/s/a", "o/a", "o/d/a"]
AT_FDCWD, RENAME_EXCHANGE = -100, 2


class Follower:
    """Feeds a Mirror by the recipe "Resume a watch" of scripting.md."""

    def __init__(self, root, options):
        self.root, self.options, self.marks = root, options, itertools.count()
        self.process = self.token = self.mirror = None
        self.may_lose_events, self.expiries = False, 0

    def start(self):
        if self.process is None:
            command = QUORUMFS, "watch", "--json", *self.options, "--since", self.token or "now", self.root / WATCHED
            self.process = subprocess.Popen(command, bufsize=0, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if self.token is None:
            self.token, self.mirror = self.next_event()["token"], Mirror(self.root)

    def has_event(self, seconds):
        return select.select([self.process.stdout], [], [], seconds)[0]

    def next_event(self):
        require(self.has_event(WAIT_TIMEOUT_S), "the watch stalls")
        line = self.process.stdout.readline()
        require(line.startswith(b"{"), "the watch ends without an error in JSON", line)
        return json.loads(line)

    def handle(self, event):
        self.token = event["token"]
        if event["change"] != "progress" and MARK not in event["key"]:
            self.mirror.apply(event["change"], event["key"], event.get("new_key"))
            self.expiries += event.get("expired", False)
            counts["events"] += 1

    def stop(self, events=0):
        """Handles at most that many of the events that are ready, and kills the watch."""
        if self.process:
            while events and self.has_event(0) and "code" not in (event := self.next_event()):
                self.handle(event)
                events -= 1
            self.process.kill()
            self.process.communicate()
            self.process = None

    def catch_up(self):
        """Makes a change, and handles the events up to that one."""
        self.start()
        mark, limit = f"{WATCHED}/{MARK}{next(self.marks)}", time.monotonic() + WAIT_TIMEOUT_S
        os.symlink("nowhere", self.root / mark)
        while "code" not in (event := self.next_event()):
            self.handle(event)
            if event.get("key") == mark:
                return
            require(time.monotonic() < limit, "the watch misses a new name")
        require(event["code"] == "too-old" and self.may_lose_events, "the watch fails without a cause", event)
        counts["reported losses"] += 1
        self.stop()
        self.token = None
        self.start()


class Trial(harness.Trial):
    shrinks = True

    def __init__(self, _):
        super().__init__()
        self.mounts = self.enter_context(harness.new_store(hosts=2))  # The watch runs on the first host.
        self.mount, self.model, self.serial = self.mounts[0], Model(), itertools.count(1)
        self.follower = self.held = self.crashed_node = None
        self.has_snapshot = self.is_frozen = False
        self.deadlines = []  # All that have not passed, including the cancelled ones.

    def set_up(self, *watch_options):
        for path in "w", "o", "w/d", "w/e":
            self.at(path).mkdir()
            self.model.tree[path] = File("directory")
        for path in "w/a", "w/d/a", "w/e/a":
            self.write(path, "w")
        self.follower = Follower(self.mounts[0].path, watch_options)
        self.callback(self.follower.stop)
        self.callback(lambda: self.held and outcome(self.held[0].close))
        self.callback(self.thaw)
        self.follower.start()

    def at(self, path):
        return self.mount.path / path

    def file(self, path):
        return self.model.tree[path] if self.model.kind(path) == "file" else None

    def new_text(self):
        return f"<{next(self.serial)}>"

    def read_tree(self):
        return scan(self.mount.path, "w") | scan(self.mount.path, "o")

    def perform(self, name, host, *arguments):
        if name in ("restart", "check", "stop_watch", "resume_watch"):
            self.thaw()
        self.mount = self.mounts[1 if self.is_frozen else host % len(self.mounts)]
        self.wait(GUARD)
        try:
            super().perform(name, *arguments)
        finally:
            if any(deadline.earliest < time.time() for deadline in self.deadlines):
                raise Unjudged
        self.model.remember()

    # ---- Contents and attributes ----

    def write(self, path, mode):
        if self.model.has_room(path, "file"):
            text, file = self.new_text(), self.model.tree.setdefault(path, File())
            with open(self.at(path), mode) as stream:
                stream.write(text)
            file.text = text if mode == "w" else file.text + text

    def truncate(self, path):
        if file := self.file(path):
            os.truncate(self.at(path), 0)
            file.text = ""

    def allocate(self, path):
        if file := self.file(path):
            file.text += "\0"
            with open(self.at(path), "r+b") as stream:
                os.posix_fallocate(stream.fileno(), 0, len(file.text))

    def write_mapped(self, path):
        if (file := self.file(path)) and file.text:
            file.text = chr(ord("a") + next(self.serial) % 26) + file.text[1:]
            with open(self.at(path), "r+b") as stream, mmap.mmap(stream.fileno(), 1) as mapping:
                mapping[0] = ord(file.text[0])
                mapping.flush()

    def copy_range(self, old, new):
        if (source := self.file(old)) and (target := self.file(new)) and source is not target:
            with open(self.at(old), "rb") as reader, open(self.at(new), "r+b") as writer:
                length = os.copy_file_range(reader.fileno(), writer.fileno(), harness.MIB)
            target.text = source.text[:length] + target.text[length:]

    def chmod(self, path):
        if self.model.kind(path) in ("file", "directory"):
            self.at(path).chmod(self.at(path).stat().st_mode ^ 0o004)

    def touch(self, path):
        if self.file(path):
            os.utime(self.at(path), (0, next(self.serial)))

    def annotate(self, path):
        if self.file(path):
            os.setxattr(self.at(path), NOTE, self.new_text().encode())

    def hold_open(self, path):
        if self.file(path) and not self.held:
            self.held = open(self.at(path), "ab", buffering=0), self.file(path)

    def release(self):
        """Appends through the held descriptor, which must neither bring back a name nor change a deadline."""
        if self.held:
            (stream, file), self.held, text = self.held, None, self.new_text()
            with stream:
                stream.write(text.encode())
            file.text += text
            self.model.remember()

    # ---- Deadlines ----

    def timed(self, seconds, action, *arguments):
        """Runs an action that sets a time to live, and returns its Deadline."""
        began = time.time()
        try:
            action(*arguments)
        finally:
            self.deadlines.append(Deadline(began + seconds - CLOCK_ERROR, time.time() + seconds + CLOCK_ERROR))
        return self.deadlines[-1]

    def put(self, path, seconds):
        if path not in self.model.tree or (self.file(path) and self.file(path).was_linked is False):
            file = self.model.tree[path] = File(text=self.new_text())
            command = QUORUMFS, "put", self.at(path), file.text
            if seconds:
                file.deadline = self.timed(seconds, must, *command, f"--ttl={seconds}s")
            else:
                must(*command)
            while path := os.path.dirname(path):
                self.model.tree.setdefault(path, File("directory"))

    def set_deadline(self, path, seconds, attribute):
        if file := self.file(path):
            value = f"{seconds}s" if attribute == TTL else f"{time.time() + seconds:.3f}"
            call = os.setxattr, self.at(path), attribute, value.encode()
            if file.was_linked:
                expect("a deadline for a linked file", outcome(*call), "EMLINK")
            elif file.was_linked is False:
                file.deadline = self.timed(seconds, *call)

    def clear_deadline(self, path):
        if (file := self.file(path)) and file.deadline:
            os.removexattr(self.at(path), TTL)
            file.deadline = None

    def wait(self, seconds=SHORT):
        """Sleeps past the deadlines that are less than `seconds` away."""
        while self.deadlines and (deadline := min(self.deadlines)).earliest < time.time() + seconds:
            time.sleep(max(0, deadline.latest - time.time()))
            self.deadlines.remove(deadline)
            self.model.expire(deadline)

    # ---- Names ----

    def mkdir(self, path):
        if self.model.has_room(path):
            self.at(path).mkdir()
            self.model.tree[path] = File("directory")

    def symlink(self, path):
        if self.model.has_room(path):
            os.symlink("nowhere", self.at(path))
            self.model.tree[path] = File("link")

    def link(self, old, new):
        if (file := self.file(old)) and self.model.has_room(new):
            expect("ln", outcome(os.link, self.at(old), self.at(new)), "EMLINK" if file.deadline else None)
            if not file.deadline:
                self.model.tree[new] = file
                # fs/cli/watching/watching.c: names that were not looked up count as a loss.
                file.was_linked = self.model.has_linked = self.follower.may_lose_events = True

    def cp(self, old, new):
        if self.file(old) and self.model.has_room(new):
            must("cp", "-a", self.at(old), self.at(new))
            self.model.tree[new] = File(text=self.file(old).text)

    def rm(self, path):
        if kind := self.model.kind(path):
            (shutil.rmtree if kind == "directory" else os.unlink)(self.at(path))
            take(self.model.tree, path)

    def delete(self, path):
        if self.model.has_room(path, "file", "link"):
            must(QUORUMFS, "delete", self.at(path))
            take(self.model.tree, path)

    def mv(self, old, new):
        model = self.model
        replaceable = ["directory"] if model.kind(old) == "directory" else ["file", "link"]
        if old in model.tree and model.has_room(new, *replaceable) and model.is_empty(new) and not is_within(new, old):
            os.rename(self.at(old), self.at(new))
            if model.tree[old] is not model.tree.get(new):
                give(model.tree, new, take(model.tree, old))

    def sed(self, path):
        if self.file(path):
            self.write(path + ".new", "w")
            self.mv(path + ".new", path)

    def exchange(self, first, second):
        tree = self.model.tree
        if first in tree and second in tree and not is_within(first, second) and not is_within(second, first):
            places = AT_FDCWD, bytes(self.at(first)), AT_FDCWD, bytes(self.at(second))
            require(harness.LIBC.renameat2(*places, RENAME_EXCHANGE) == 0, "an exchange fails", ctypes.get_errno())
            for path, part in (first, take(tree, second)), (second, take(tree, first)):
                give(tree, path, part)

    def replace_watched(self):
        for old, new in ("w", "x"), ("o", "w"), ("x", "o"):
            os.rename(self.at(old), self.at(new))
            give(self.model.tree, new, take(self.model.tree, old))

    def snapshot(self):
        if not ETCD_OPTIONS and not self.has_snapshot:
            must(QUORUMFS, "snapshot", "create", "saved", self.mount.path)
            self.has_snapshot = True

    def undo(self, verb, path, *options):
        self.release()
        self.model.check(self.read_tree())
        counts["undos"] += harness.run(QUORUMFS, verb, self.at(path), *options).returncode == 0
        found = self.read_tree()
        self.model.adopt_undo(path, found, {name: self.at(name).lstat().st_ino for name in found})

    # ---- Faults ----

    def restart(self, kills, waits):
        self.release()
        self.revive_node()
        if self.mount is self.mounts[0]:
            self.follower.stop()
            self.follower.may_lose_events = True  # scripting.md: after a remount, a watch fails with `too-old`.
        if kills and not ETCD_OPTIONS:  # The session of a killed host would delay the other one.
            self.mount.crash()
        else:
            self.mount.unmount()
        if waits:
            self.wait()
        self.mount.start()

    def disturb(self, node):
        """Crashes a node or, over etcd, freezes the host of the watch, so that it must catch up later."""
        if ETCD_OPTIONS:
            self.release()
            self.mounts[0].daemon.send_signal(signal.SIGSTOP)
            self.is_frozen = True
        else:
            self.revive_node()
            must(QUORUMFS, "nodes", self.mount.path, node, "crash")
            self.crashed_node = node

    def revive_node(self):
        if self.crashed_node:
            must(QUORUMFS, "nodes", self.mount.path, self.crashed_node, "up")
            self.crashed_node = None

    def thaw(self):
        if self.is_frozen:
            self.mounts[0].daemon.send_signal(signal.SIGCONT)
            self.is_frozen = False

    def stop_watch(self, events):
        self.follower.stop(events)

    def resume_watch(self):
        self.follower.start()

    # ---- Checks ----

    def check(self):
        """Waits until the due keys are reported although nothing asks for them, and then compares the trees."""
        self.release()
        follower, limit = self.follower, time.monotonic() + WAIT_TIMEOUT_S
        follower.catch_up()
        while late := (follower.mirror.tree.keys() & self.model.expired) - self.model.tree.keys():
            require(time.monotonic() < limit, "an expiry is not reported", late)
            time.sleep(0.3)
            self.wait(GUARD)
            follower.catch_up()
        follower.mirror.check()
        self.model.check(self.read_tree())
        require(follower.expiries <= len(self.model.expired), "the watch reports an expiry that did not happen")

    def finish(self):
        for name in "release", "wait", "check":
            self.perform(name, 0)
        counts["expiries"] += len(self.model.expired)

    def choose(self, chance):
        """Prefers recent and expiring files, so that the steps interact."""
        pick, used = chance.choice, ["w/d/a"]
        yield "set_up", 0, *pick([(), (), ("--debounce=300ms",)])
        for _ in range(chance.randint(8, 24)):
            files = [path for path in [*sorted(self.model.tree), *used[-2:] * 2] if self.file(path)] or FILES
            files += [path for path in files if self.file(path) and self.file(path).deadline]
            free = pick([path for path in FILES if self.model.has_room(path)] or FILES)
            gone = pick([path for path in used if path not in self.model.tree] or FILES)
            file, target, directories = pick(files), pick([pick(files), free]), chance.sample(DIRECTORIES, 2)
            steps = [
                (6, "write", target, pick("wwa")),
                (5, pick(["truncate", "allocate", "write_mapped", "touch", "annotate"]), file),
                (7, pick(["hold_open", "clear_deadline", "delete", "sed"]), file),
                (2, pick(["copy_range", "exchange"]), file, pick(files)),
                (7, pick(["chmod", "rm", "rm"]), pick([file, file, directories[0]])),
                (9, "put", pick([target, target, pick(FILES)]), pick([None, SHORT, SHORT, LONG])),
                (6, "set_deadline", file, pick([SHORT, SHORT, LONG]), pick([TTL, EXPIRES])),
                (3, "mkdir", directories[0]),
                (1, "symlink", free),
                (3, pick(["link", "link", "cp"]), file, free),
                (6, "mv", file, target),
                (6, pick(["mv", "mv", "exchange"]), *directories),
                (4, "undo", "undelete", pick([gone, gone, directories[0]])),
                (4, "undo", "restore", file, "--at=previous"),
                (6 * self.has_snapshot, "undo", "restore", pick([target, directories[0]]), "--at=saved"),
                (2, "restart", chance.random() < 0.4, chance.random() < 0.3),
                (3, "disturb", chance.randint(1, 5)),
                (3, "stop_watch", pick([0, 0, 1, 2])),
                (5, pick(["release", "wait", "resume_watch", "replace_watched"])),
                (6, pick(["snapshot", "check"])),
            ]
            name, *arguments = harness.weighted(chance, steps)
            used += [path for path in arguments if path in FILES]
            yield name, chance.randrange(2), *arguments


if __name__ == "__main__":
    harness.search(Trial, "a watch reports every change, and keys expire at their deadlines", 100, jobs=4)
