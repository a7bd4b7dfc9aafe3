"""The store of one history, the means to run commands on it, and what the steps remember about it."""

import collections
import contextlib
import dataclasses
import itertools
import json
import os
import shutil
import subprocess
import time

import harness
from pairs import plain
from pairs.steps import NAMES
from pairs.trees import Text, agree, describe, hard_linked, kind_of, part
from verdict import expect, require

ROOT, SECOND_USER = 0, 7001  # Each has a group of the same number.
HANG_SECONDS, NEVER_SECONDS = 120, 30

# A state to which undo can return. `at` is its WHEN, and `is_time` says that this is no snapshot or revision.
Mark = collections.namedtuple("Mark", "at tree is_time", defaults=[False])


@contextlib.contextmanager
def program_for_all_users():
    """Yields a copy of the program, because the second user may be unable to reach the build directory."""
    with harness.new_directory() as directory:
        yield shutil.copy(harness.QUORUMFS, directory)


@contextlib.contextmanager
def acting_as(user):
    os.setgroups([])
    os.setegid(user)
    os.seteuid(user)
    try:
        yield
    finally:
        os.seteuid(ROOT)
        os.setegid(ROOT)


def wait_until(seconds):
    """Waits until the clock, from which the stores take their times, has passed these seconds since 1970."""
    while (remaining := seconds - time.time()) >= 0:
        time.sleep(remaining)


def eventually(condition):
    """Returns whether the condition comes to hold. The limit only detects that it never will."""
    deadline = time.monotonic() + NEVER_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.02)
    return True


@dataclasses.dataclass
class Result:
    status: int
    output: str
    errors: list  # The objects of `--json`, without the warnings.

    def json(self):
        return json.loads(self.output or "{}")


def without_warnings(errors):
    return [error for error in errors if error.get("code") != "warning"]


def parse_errors(text):
    """Other programs than quorumfs print text, which becomes a message without a code."""
    return without_warnings(json.loads(line) if line[:1] == "{" else {"message": line} for line in text.splitlines())


class World:
    """The steps work in the directory `top` of the store, on the host `hosts[0]`."""

    def __init__(self, cleanup, program):
        self.cleanup, self.program = cleanup, program
        self.home, self.hosts, self.mirror = None, [], None
        self.serial = itertools.count(1)

        # The circumstances of the next steps.
        self.user = ROOT
        self.value_repeats = 1
        self.obstacle = None  # The kind and the name of what hinders the next command.

        # The current step.
        self.label = ""  # Its name and way, with which the kinds of its faults begin.
        self.before = {}  # The tree before it.
        self.seen = None  # The tree now, unless it may have changed since it was read.
        self.result = None  # Of its last command.
        self.mounted_on = None  # The name on which something was mounted during a command.

        # What earlier steps have done.
        self.marks = []  # The newest comes first.
        self.recent = set()  # The names in the last step that changed the tree.
        self.replacements = collections.Counter()  # How often each name has lost its file or its value.
        self.once_linked = set()  # The inodes that have had hard links.
        self.given_timestamps = set()  # Those that the store did not choose.
        self.values = collections.defaultdict(set)  # Those that were seen with each timestamp.
        self.events_read = 0
        self.was_killed = False

    # ---- Stores ----

    def mount_new_store(self, name, hosts=1):
        if harness.ETCD_OPTIONS:
            options = f"{harness.ETCD_OPTIONS},prefix=/{self.home.name}{name},lease=3600s,compact=0"
        else:
            options = f"store={self.home}/{name},nodes=1"
        mounts = []
        for number in range(hosts):
            mount = harness.Mount(self.home / f"{name}-{number}", options + ",allow_other")
            mounts.append(self.cleanup.enter_context(mount))
            mount.start()
        return mounts

    @property
    def root(self):
        return self.hosts[0].path

    @property
    def top(self):
        return self.root / "top"

    def new_plain(self):
        """Returns a plain directory with the tree from before the step."""
        plain.build(self.home / "plain", self.before)
        return self.home / "plain"

    # ---- Steps ----

    def begin_step(self, label):
        self.label = label
        self.seen = self.result = self.mounted_on = None

    def tree(self):
        """Returns the current tree."""
        if self.seen is None:
            self.seen = describe(self.top)
        return self.seen

    def end_step(self, arguments):
        if self.tree() != self.before:
            self.recent = set(NAMES) & set(arguments)
        for name, file in self.before.items():
            self.replacements[name] += not agree(file, self.tree().get(name), ("text", "inode"))
        self.before = self.tree()
        self.once_linked |= {file.inode for file in hard_linked(self.before).values()}

    def fresh(self):
        """Returns a new value. Values of one size differ only in their bytes."""
        return Text(f"<{next(self.serial):04}>" * self.value_repeats)

    def write(self, path):
        """Gives the file a new value, and returns that."""
        value = self.fresh()
        path.write_text(value)
        self.seen = None
        return value

    def mark(self, number, is_time=None):
        """Returns one of the marks, or None. `is_time` selects one kind of them."""
        marks = [mark for mark in self.marks if is_time in (None, mark.is_time)]
        return marks[number % len(marks)] if marks else None

    def view_of(self, mark):
        """Returns the directory that shows `top` at the mark."""
        is_automatic = mark.at[0].isdigit()
        folder = "at" if harness.ETCD_OPTIONS or mark.is_time or is_automatic else "snapshots"
        return self.root / ".quorumfs" / folder / mark.at / "top"

    # ---- Commands ----

    def run_program(self, *words, given="", user=ROOT):
        identity = {} if user == ROOT else {"user": user, "group": user, "extra_groups": []}
        ended = subprocess.run(
            list(map(str, words)), input=given, capture_output=True, text=True, timeout=HANG_SECONDS, **identity
        )
        self.seen = None
        require(ended.returncode >= 0, f"{self.label} crashes", ended.stderr)
        self.result = Result(ended.returncode, ended.stdout, parse_errors(ended.stderr))
        return self.result

    def run(self, command, *words, given="", user=ROOT):
        """Runs a command of quorumfs with --json."""
        return self.run_program(self.program, command, "--json", *words, given=given, user=user)

    def ask_session(self, request, user):
        """Returns the reply to one request as a Result."""
        (self.result,) = self.send_ahead([request], user)
        return self.result

    def send_ahead(self, requests, user):
        """Sends all requests to one session without waiting for a reply, and returns a Result for each."""
        given = "".join(json.dumps(request | {"id": number}) + "\n" for number, request in enumerate(requests))
        ended = self.run_program(self.program, "session", self.top, given=given, user=user)
        require(ended.status == 0, f"{self.label} ends early", ended.errors)
        lines = ended.output.splitlines()
        replies = list(map(json.loads, lines))
        expect(f"the replies of {self.label}", [reply["id"] for reply in replies], list(range(len(requests))))
        return [
            Result(reply["status"], line, without_warnings(reply.get("errors", [])))
            for line, reply in zip(lines, replies)
        ]

    @contextlib.contextmanager
    def hindered(self):
        """Puts the waiting obstacle in place, if there is one, and uses it up."""
        way, name = self.obstacle or (None, "")
        self.obstacle = None
        path, kind = self.top / name, kind_of(self.before, name)
        with contextlib.ExitStack() as stack:
            if way == "open" and kind == "file":
                stack.enter_context(path.open("a"))
            elif way == "bind" and kind in ("file", "directory"):
                stack.enter_context(mounted("--bind", "-o", "ro", path, path))
                self.mounted_on = name
            elif way == "cover" and kind == "directory":
                stack.enter_context(mounted("-t", "tmpfs", "none", path))
                self.mounted_on = name
            yield

    def beneath_mount(self):
        """Returns the part of the tree on which something was mounted during this step."""
        return part(self.before, self.mounted_on) if self.mounted_on else {}


@contextlib.contextmanager
def mounted(*arguments):
    harness.must("mount", *arguments)
    try:
        yield
    finally:
        # If a fault has moved or removed the mount point, the end of the store's mount takes this one along.
        harness.run("umount", "--lazy", arguments[-1])
