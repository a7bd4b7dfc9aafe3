"""workload.py: clients that never pause, and a model of the files that they leave behind.

The clients are those of tests/sim/scenarios/busy_store.h, and a reader of old files. Each has its own thread and
directory. They use only file operations, so any engine will do. Given several mounts of one store, each client takes
its steps on them in turn.
"""

import concurrent.futures
import contextlib
import os
import random
import threading
import time
from pathlib import Path

FILES_PER_DIRECTORY = 1000
LARGE_BYTES = 200_000  # The size of one file in each directory, so that the store has chunks too.
QUEUE_LENGTH = 20
LEASE_S = 3
DIRECTORY = "directory"  # The model's value for a directory.


def content(path):
    """Returns the bytes of a file, DIRECTORY, or None if the path does not exist."""
    try:
        return path.read_bytes()
    except IsADirectoryError:
        return DIRECTORY
    except FileNotFoundError:
        return None


def append_durably(path, data):
    with open(path, "ab") as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


def old_name(number):
    return f"old/{number // FILES_PER_DIRECTORY}/{number}"


class Tally:
    """The calls that ended in a period. A call is one operation on a file, including its open and close."""

    def __init__(self):
        self.calls, self.longest_s, self.errors = 0, 0, []


class Workload:
    """Works in `roots`, which are the paths of one initially empty directory on each mount. Only one thread may call
    the public methods."""

    def __init__(self, roots, files):
        self._roots, self._files = [Path(root) for root in roots], files
        # Maps a name to its possible contents, as content() returns them. It has several only after a failed call.
        self._model = {}
        self._periods_s = {
            self._overwrite: 1,
            self._rename: 1,
            self._queue: 0.2,
            self._append: 0.5,
            self._lease: 1,
            self._lock: 0.5,
            self._read: 0.5,
        }
        self._steps = dict.fromkeys(self._periods_s, 0)
        self._tally, self._tally_lock = Tally(), threading.Lock()

    def fill(self):
        """Creates the directories and the old files, which no client changes. Raises OSError if a call fails."""
        directories = [os.path.dirname(old_name(number)) for number in range(0, self._files, FILES_PER_DIRECTORY)]
        for name in "overwrite", "rename", "queue", "append", "lease", "lock", "old", *directories:
            (self._roots[0] / name).mkdir()
            self._model[name] = [DIRECTORY]
        source = random.Random(0)
        for number in range(self._files):
            value = source.randbytes(source.randint(1, 1024) if number % FILES_PER_DIRECTORY else LARGE_BYTES)
            (self._roots[0] / old_name(number)).write_bytes(value)
            self._model[old_name(number)] = [value]

    @contextlib.contextmanager
    def running(self):
        """Runs the clients during a `with` block. In a later block, they continue where they stopped."""
        stop = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(len(self._steps)) as pool:
            clients = [pool.submit(self._run_client, client, stop) for client in self._steps]
            try:
                yield
            finally:
                stop.set()
        for client in clients:
            client.result()

    def take_tally(self):
        """Returns the Tally since the previous call."""
        with self._tally_lock:
            tally, self._tally = self._tally, Tally()
        return tally

    def differences(self):
        """Waits for the leases to expire, and returns the paths on all mounts that differ from the model. The clients
        must be stopped."""
        time.sleep(LEASE_S)
        wrong = []
        for root in self._roots:
            listed = {str(path.relative_to(root)) for path in root.rglob("*")}
            for name in sorted(listed | self._model.keys()):
                found = content(root / name)
                if found not in self._possible(name) or (name in listed) != (found is not None):
                    wrong.append(root / name)
        return wrong

    def _run_client(self, client, stop):
        while not stop.wait(self._periods_s[client]):
            step = self._steps[client]
            self._steps[client] += 1
            with contextlib.suppress(OSError):  # _call has counted the error.
                client(self._roots[step % len(self._roots)], step)

    def _possible(self, name):
        return self._model.get(name, [None])

    @contextlib.contextmanager
    def _call(self, name, changes):
        """Times a call on `name`, and applies `changes` to the model. A call that fails may or may not have taken
        effect."""
        started, errors = time.monotonic(), []
        try:
            yield
            self._model.update(changes)
        except OSError as error:
            errors.append(f"{name}: {error.strerror or error}")
            for changed, values in changes.items():
                before = self._possible(changed)
                created = [b""] if None in before else []
                self._model[changed] = list({*before, *created, *values})
            raise
        finally:
            with self._tally_lock:
                self._tally.calls += 1
                self._tally.longest_s = max(self._tally.longest_s, time.monotonic() - started)
                self._tally.errors += errors

    def _put(self, root, name, step):
        value = b"%d\n" % step
        with self._call(name, {name: [value]}):
            (root / name).write_bytes(value)

    def _put_by_rename(self, root, name, step):
        temporary = f"{name}.{step}.tmp"
        self._put(root, temporary, step)
        with self._call(name, {name: self._possible(temporary), temporary: [None]}):
            (root / temporary).rename(root / name)

    def _check(self, root, name):
        with self._call(name, {}):
            if content(root / name) not in self._possible(name):
                raise OSError("the content differs from the model")

    def _overwrite(self, root, step):
        self._check(root, "overwrite/beat")
        self._put(root, "overwrite/beat", step)

    def _rename(self, root, step):
        self._check(root, "rename/beat")
        self._put_by_rename(root, "rename/beat", step)

    def _queue(self, root, step):
        self._put_by_rename(root, f"queue/{step:09}", step)
        with self._call("queue", {}):
            jobs = sorted(f"queue/{entry}" for entry in os.listdir(root / "queue"))
        for name in jobs[:-QUEUE_LENGTH]:
            self._check(root, name)
            with self._call(name, {name: [None]}):
                (root / name).unlink()

    def _append(self, root, step):
        name, line = "append/log", b"%199d\n" % step
        if len(self._possible(name)) > 1:  # Otherwise each failed append would double the possible contents.
            self._put(root, name, step)
        with self._call(name, {name: [(self._possible(name)[0] or b"") + line]}):
            append_durably(root / name, line)

    def _lease(self, root, step):
        name = f"lease/{step}"
        self._put(root, name, step)
        with self._call(name, {name: [None]}):
            os.setxattr(root / name, "user.quorumfs.ttl", b"%ds" % LEASE_S)

    def _lock(self, root, _step):
        name = "lock/held"
        may_exist = DIRECTORY in self._possible(name)
        with self._call(name, {name: [DIRECTORY]}):
            (root / name).mkdir(exist_ok=may_exist)
        with self._call(name, {name: [None]}):
            (root / name).rmdir()

    def _read(self, root, step):
        self._check(root, old_name(random.Random(step).randrange(self._files)))
