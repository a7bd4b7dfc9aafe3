"""A client of uncertain_calls.py: it makes random calls in its working directory, one at a time, and records them."""

import contextlib
import errno
import itertools
import os
import pickle
import random
import signal
import stat
import subprocess
import time

from harness import QUORUMFS, UNKNOWN_OUTCOME
from uncertain_calls_oracle import READS, REFUSED, UNCERTAIN, Call, effects_of, possible_states
from verdict import Fault, outcome

FILES, DIRECTORIES = ["f", "g", "h", "d/f", "d/g", "e/f"], ["d", "e"]
OPEN_FLAGS = {
    "create": os.O_WRONLY | os.O_CREAT | os.O_EXCL,
    ">": os.O_WRONLY | os.O_CREAT | os.O_TRUNC,
    ": >": os.O_WRONLY | os.O_CREAT | os.O_TRUNC,
    ">>": os.O_WRONLY | os.O_CREAT | os.O_APPEND,
    "w+": os.O_RDWR | os.O_CREAT | os.O_TRUNC,
    "open to append": os.O_WRONLY | os.O_APPEND,
    "open to update": os.O_RDWR,
}


def cat(path):
    with open(path, "rb", buffering=0) as file:
        return file.read(4096)


def status_of(path):
    status = os.stat(path)
    return status.st_size, stat.S_IMODE(status.st_mode), status.st_nlink


def read_tree(path):
    if stat.S_ISDIR(os.stat(path).st_mode):
        return {name: read_tree(f"{path}/{name}") for name in os.listdir(path)}
    return cat(path), *status_of(path)


FUNCTIONS = {
    "cat": cat,
    "stat": status_of,
    "ls": lambda path: sorted(os.listdir(path)),
    "rm": os.unlink,
    "mv": os.rename,
    "ln": os.link,
    "mkdir": os.mkdir,
    "rmdir": os.rmdir,
    "chmod": os.chmod,
    "truncate": os.truncate,
    "fd chmod": os.chmod,
    "fd truncate": os.truncate,
    "fd append": os.write,
    "fd write": lambda fd, data: os.pwrite(fd, data, 0),
    "fd read": lambda fd: os.pread(fd, 4096, 0),
}


def run_command(call, kill_after):
    try:
        ended = subprocess.run([QUORUMFS, *filter(None, call[:3])], capture_output=True, text=True, timeout=kill_after)
    except subprocess.TimeoutExpired:
        return "killed"
    if ended.returncode == 0:
        return None
    if ended.returncode == UNKNOWN_OUTCOME:
        return "ETIMEDOUT"
    if any(os.strerror(code) in ended.stderr for code in (errno.EHOSTDOWN, errno.ETIMEDOUT)):
        return "EHOSTDOWN"  # Any other status promises that the key was not changed, even after a timeout.
    return "ENOENT" if os.strerror(errno.ENOENT) in ended.stderr else ended.stderr


class Client:
    """The event `healed` tells that the fault is over."""

    def __init__(self, healed):
        self.healed, self.serial = healed, itertools.count(1)
        self.chance = self.first_change = None
        self.history, self.focus, self.fds, self.appending = [], [], {}, set()

    def __call__(self, method, *arguments):
        return getattr(self, method)(*arguments)

    # ---- Making calls ----

    def attempt(self, call):
        """Returns the call with its result."""
        kind, target, argument = call[:3]
        if kind in FUNCTIONS:
            result = outcome(FUNCTIONS[kind], self.fds.get(target, target), *[argument] * (argument is not None))
            return call._replace(result=result if kind in READS or isinstance(result, str) else None)
        fd = outcome(os.open, target, OPEN_FLAGS[kind], 0o644)
        if isinstance(fd, str):
            return call._replace(result=fd)
        if kind.startswith("open"):
            self.fds[argument] = fd
            if OPEN_FLAGS[kind] & os.O_APPEND:
                self.appending.add(argument)
            return call
        written, closed = argument and outcome(os.write, fd, argument), outcome(os.close, fd)
        return call._replace(has_opened=True, result=written if isinstance(written, str) else closed)

    def attempt_and_kill(self, call, seconds):
        reader, writer = os.pipe()
        if (child := os.fork()) == 0:
            os.write(writer, pickle.dumps(self.attempt(call)))
            os._exit(0)
        os.close(writer)
        time.sleep(seconds)
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
        with open(reader, "rb") as pipe:
            return pickle.loads(reply) if (reply := pipe.read()) else call._replace(result="killed")

    def record(self, call, kill_after=None):
        call = call._replace(began=time.monotonic())
        if call.kind in ("put", "delete"):
            call = call._replace(result=run_command(call, kill_after))
        else:
            call = self.attempt_and_kill(call, kill_after) if kill_after else self.attempt(call)
        if call.result in REFUSED and self.history and self.history[-1][:5] == call[:5]:
            call = self.history.pop()  # One line stands for all repetitions.
        self.history.append(call._replace(ended=time.monotonic()))
        if call.result and call.kind in ("w+", "fd write"):
            time.sleep(0.2)  # S58: readers may briefly see the data of the failed write.
        if call.result in UNCERTAIN:
            self.focus += [path for path in call[1:3] if isinstance(path, str)]
        return call.result

    # ---- Choosing calls ----

    def new_data(self):
        return b"%d%s;" % (next(self.serial), b"x" * self.chance.randrange(3))

    def pick_path(self, paths):
        """Prefers the paths of uncertain calls, their directories and their children."""
        near = [path for path in paths if any(path.startswith(other) or other.startswith(path) for other in self.focus)]
        return self.chance.choice(near if near and self.chance.random() < 0.8 else paths)

    def random_call(self, may_read=False):
        pick, file, directory = self.chance.choice, self.pick_path(FILES), self.pick_path(DIRECTORIES)
        data, size, mode = self.new_data(), pick([0, 1, 9]), pick([0o600, 0o640, 0o666])
        pair = self.chance.sample([file, pick([other for other in FILES if other != file])], 2)
        calls = [Call(kind, file, data) for kind in [">"] * 4 + [">>"] * 3 + ["put", "put", "w+"]]
        calls += [Call(kind, file) for kind in ["rm"] * 4 + [": >", ": >", "create", "delete"]]
        calls += [Call(kind, *pair) for kind in ["mv"] * 5 + ["ln"] * 2]
        calls += [Call("truncate", file, size), Call("chmod", file, mode)] * 2
        calls += [Call("mkdir", directory), Call("rmdir", directory), Call("mv", "d", "e"), Call("mv", "e", "d")]
        for slot in self.fds:
            calls += [Call("fd append" if slot in self.appending else "fd write", slot, data)] * 2
            calls += [Call("fd truncate", slot, size), Call("fd chmod", slot, mode)]
            calls += [Call("fd read", slot)] * (may_read and slot not in self.appending)
        if may_read:
            calls += [Call("cat", file)] * 4 + [Call("stat", file), Call("ls", pick([".", directory]))] * 2
            calls += [self.random_open(file)] * 2
        return pick(calls)

    def random_open(self, path):
        return Call(self.chance.choice(["open to append", "open to update"]), path, next(self.serial))

    def would_succeed(self, call):
        with contextlib.suppress(Fault):  # The complete history is judged later.
            state = possible_states(self.history)[0]
            return state.after(effects_of(state, len(self.history), call))[1] is None
        return True

    # ---- The phases of a round ----

    def prepare(self, directory, seed):
        """Creates files, and brings the names of the first change into the caches, so that it gets past its lookups."""
        self.__init__(self.healed)
        self.chance, self.focus = random.Random(seed), ["f"]
        while outcome(os.chdir, directory) in REFUSED + UNCERTAIN:
            time.sleep(0.1)
        script = [(1, Call(">", "f", self.new_data())), (1, Call("mkdir", "d"))]
        script += [(0.7, Call(">", path, self.new_data())) for path in ("g", "d/f")]
        script += [(0.3, call) for call in (Call("ln", "f", "h"), Call("mkdir", "e"), Call("cat", "f"))]
        script += [(0.4, self.random_open(path)) for path in "fg"]
        for probability, call in script:
            if self.chance.random() < probability:
                self.record(call)
        self.first_change = next(filter(self.would_succeed, iter(self.random_call, None)))
        self.focus = [path for path in self.first_change[1:3] if isinstance(path, str)] or ["f", "g"]
        for call in [Call("ls", "."), Call("ls", "d")] + [Call("stat", path) for path in self.focus if path in FILES]:
            self.record(call)

    def run(self, kills):
        """Makes calls during the fault and after it, and returns the history."""
        chance = self.chance
        for call in [self.first_change, self.random_call()][: chance.choice([1, 1, 1, 2])]:
            self.record(call, chance.uniform(0.01, 0.2) if kills else None)
        style = chance.choice(["go on", "repeat", "repeat", "wait"])
        for number in range(chance.randint(3, 6)):
            if style == "wait" or number >= 3 or sum(call.result in UNCERTAIN for call in self.history) >= 3:
                self.healed.wait()
            call, limit = self.random_call(may_read=number != 1), time.monotonic() + 10
            if number == 0:
                # A listing can give the kernel a name that is uncertain, and S66 advises to write the file again.
                rewrite = Call(chance.choice([">", ">", ">>"]), self.pick_path(FILES), self.new_data())
                call = chance.choice([call, Call("ls", "."), rewrite, rewrite])
            repeats = style == "repeat" or self.healed.is_set()
            while self.record(call) in REFUSED and repeats and time.monotonic() < limit:
                time.sleep(0.01)
        self.healed.wait()
        for fd in self.fds.values():
            outcome(os.close, fd)
        os.chdir("/")
        return self.history
