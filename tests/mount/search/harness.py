"""The parts that the searches share: stores, processes of other users, seeds, shrinking and replay.

A search runs through its test script. That script starts etcd if needed and passes its mount options in $ETCD_OPTIONS,
and tests/lib/tap.sh removes the daemons and mounts that a search leaves behind.
"""

import argparse
import ast
import collections
import concurrent.futures
import contextlib
import ctypes
import functools
import itertools
import json
import multiprocessing
import os
import random
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from sizes import scaled
from verdict import Fault, Unjudged, expect, require

QUORUMFS, WORK, SEED = os.environ["QUORUMFS"], Path(os.environ["work"]), os.environ["SEED"]
ETCD_OPTIONS = os.environ.get("ETCD_OPTIONS")
LIB = Path(__file__).resolve().parents[2] / "lib"
LIBC = ctypes.CDLL(None, use_errno=True)
FORK = multiprocessing.get_context("fork")
PR_SET_PDEATHSIG, PR_SET_DUMPABLE = 1, 4
UNKNOWN_OUTCOME = 4  # An exit status of `put` and `delete`.
KIB, MIB = 1 << 10, 1 << 20

counts = collections.Counter()  # What this process has covered, for the summary of a search.


# ---- Processes ----


def run(*command, **options):
    return subprocess.run(list(map(str, command)), stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)


def must(*command, **options):
    """Returns the output of a command, or raises a Fault if it fails."""
    ended = run(*command, **options)
    require(ended.returncode == 0, f"`{Path(command[0]).name} {command[1]}` fails", ended.stderr + ended.stdout[:400])
    return ended.stdout


def fsync(path):
    fd = os.open(path, os.O_RDONLY | os.O_NOATIME)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


class Worker:
    """A process that answers each request with handler(*request), as `user` if one is given."""

    def __init__(self, handler, user=None, groups=()):
        self.pipe, theirs = FORK.Pipe()
        FORK.Process(target=self.serve, args=(theirs, handler, user, groups), daemon=True).start()
        theirs.close()

    @staticmethod
    def serve(pipe, handler, user, groups):
        if user is not None:
            os.setgroups(groups)
            os.setgid(user)
            os.setuid(user)
            LIBC.prctl(PR_SET_DUMPABLE, 1)  # Otherwise /proc/self would belong to root.
        LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        while True:
            pipe.send(handler(*pipe.recv()))

    def send(self, *request):
        self.pipe.send(request)

    def receive(self):
        return self.pipe.recv()

    def ask(self, *request):
        self.send(*request)
        return self.receive()


# ---- Stores ----


class Mount:
    """A mount point and its daemon. Unless `options` sets a timeout, no stall of the machine makes a request fail."""

    def __init__(self, path, options):
        self.path, self.daemon = path, None
        self.options = options if "timeout=" in options else options + ",timeout=120s"
        self.log = path.with_suffix(".log")
        path.mkdir(exist_ok=True)
        self.log.touch()

    def __enter__(self):
        return self

    def __exit__(self, _type, error, _traceback):
        self.kill()
        text = self.log.read_text(errors="replace")
        with open(WORK / "log", "a") as log:  # tap.sh looks there for broken invariants.
            log.write(text)
        if isinstance(error, Fault):
            error.details += "".join("\n" + line for line in text.splitlines()[-10:])

    def try_start(self, **environment):
        """Returns whether the store was mounted."""
        self.log.touch()
        logged = self.log.stat().st_size
        if self.start_daemon([], environment):
            return True
        is_absent_from_etcd = b" mount --create " in self.log.read_bytes()[logged:]
        return is_absent_from_etcd and self.start_daemon(["--create"], environment)

    def start_daemon(self, flags, environment):
        command = QUORUMFS, "mount", "-f", *flags, "-o", self.options, self.path
        with open(self.log, "a") as log, open(WORK / "pids", "a") as pids:
            self.daemon = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, env=os.environ | environment)
            print(self.daemon.pid, file=pids)  # The test's watchdog can then end a hang.
        return any(line.startswith(b"mounted") for line in self.daemon.stdout)

    def start(self):
        require(self.try_start(), "the store cannot be mounted")

    def unmount(self):
        must(QUORUMFS, "umount", self.path)
        self.daemon.communicate()
        expect("the status of the daemon", self.daemon.returncode, 0)
        self.daemon = None

    def kill(self):
        if self.daemon:
            self.daemon.kill()
            self.daemon.communicate()
            self.daemon = None
            run("fusermount3", "-uzq", self.path)

    def crash(self):
        """Kills a daemon that must still be running."""
        expect("the status of the running daemon", self.daemon.poll(), None)
        self.kill()

    def check_health(self):
        must(QUORUMFS, "status", "--wait=120s", self.path)
        scrub = json.loads(must(QUORUMFS, "scrub", "--json", self.path))
        expect("the scrub", {name: count for name, count in scrub.items() if count and name.endswith("_rows")}, {})


class VolatileMount(Mount):
    """A mount of the store home/live/store, whose power can fail. The test must copy powerloss.so to $work."""

    def __init__(self, home):
        self.live, self.synced = home / "live", home / "synced"
        self.live.mkdir()
        super().__init__(home / "mount", f"store={self.live}/store")

    def try_start(self, **environment):
        must(sys.executable, LIB / "powerloss.py", "begin", self.live, self.synced)
        preload = {"LD_PRELOAD": WORK / "powerloss.so", "QFS_LIVE": self.live, "QFS_DISK": self.synced}
        return super().try_start(**preload, **environment)

    def lose_unsynced(self, kind, seed):
        """Discards all ("drop") or some ("torn") of the unsynced writes of the daemon that has just ended."""
        must(sys.executable, LIB / "powerloss.py", "cut", self.live, self.synced, kind, seed)


@contextlib.contextmanager
def new_directory():
    path = Path(tempfile.mkdtemp(dir=WORK))
    path.chmod(0o755)
    try:
        yield path
    finally:
        shutil.rmtree(path)


@contextlib.contextmanager
def new_store(*options, hosts=1):
    """Yields the Mounts of an empty store: one, or `hosts` of them over etcd."""
    with new_directory() as home, contextlib.ExitStack() as stack:
        place = f"{ETCD_OPTIONS},prefix=/{home.name},lease=3600s" if ETCD_OPTIONS else f"store={home}/store"
        mounts = []
        for host in range(hosts if ETCD_OPTIONS else 1):
            mounts.append(stack.enter_context(Mount(home / f"host{host}", ",".join((place, *options)))))
            mounts[-1].start()
        yield mounts
        for mount in mounts:
            mount.unmount()


def make_twins(root, paths):
    """Creates files below the mount point `root` that share their timestamp and all their times."""
    with new_directory() as home:
        must(Path(QUORUMFS).parent / "tests/lib/twins", home / "store", *paths)
        must(QUORUMFS, "copy", "--merge", home / "store", root)


# ---- Searching ----


def weighted(chance, choices):
    """Draws one of the tuples (weight, ...), and returns it without its weight."""
    return chance.choices(choices, [choice[0] for choice in choices])[0][1:]


class Trial(contextlib.ExitStack):
    """One run of a history, which is a list of steps. A step is a tuple of literals, and the first one sets up the run.

    A subclass registers its cleanup with the methods of ExitStack. It raises a Fault for a broken promise. If it sets
    `shrinks`, it must ignore a step that does not apply, because any step but the first may be left out.
    """

    shrinks = False
    fixture = contextlib.nullcontext  # Yields the constructor's argument, which the trials of one process share.

    def choose(self, chance):
        """Yields random steps. Each is performed before the next is drawn."""
        raise NotImplementedError

    def perform(self, name, *arguments):
        getattr(self, name)(*arguments)

    def finish(self):
        """Makes the checks that follow the last step."""
        raise NotImplementedError


def play(trial, steps):
    """Returns the steps that were begun, and the Fault, the Unjudged or None."""
    history = []
    try:
        with trial:
            try:
                for step in steps:
                    history.append(step)
                    trial.perform(*step)
                trial.finish()
            except OSError as error:
                raise Fault(f"a call fails with '{error.strerror}'", error) from error
    except (Fault, Unjudged) as verdict:
        return history, verdict
    return history, None


def shrink(new_trial, history, fault):
    """Leaves out ever shorter runs of steps, as long as a fault of the same kind remains."""
    size = len(history) // 2
    while size:
        for start in reversed(range(1, len(history), size)):
            shorter, verdict = play(new_trial(), history[:start] + history[start + size :])
            if isinstance(verdict, Fault) and verdict.kind == fault.kind:
                history, fault = shorter, verdict
        size //= 2
    return history, fault


def numbers_of(job, options):
    """Returns the numbers of the histories that one process runs."""
    numbers = itertools.count(options.first + job, options.jobs)
    if options.seconds and not options.replay:
        return itertools.takewhile(lambda _: time.monotonic() < options.began + options.seconds, numbers)
    return itertools.takewhile(lambda number: number < options.first + options.histories, numbers)


def run_job(trial_class, options, job):
    """Runs a share of the histories, and prints the first fault of each kind. Returns the counts."""
    counts.clear()
    with trial_class.fixture() as fixture:
        new_trial = functools.partial(trial_class, fixture)
        for number in numbers_of(job, options):
            trial = new_trial()
            history, verdict = play(trial, options.replay or trial.choose(random.Random(f"{SEED} {number}")))
            counts.update(histories=1, steps=len(history), unjudged=int(isinstance(verdict, Unjudged)))
            if not isinstance(verdict, Fault):
                continue
            label, seconds = f"times: {verdict.kind}", time.monotonic() - options.began
            counts.update(("faults", label))
            if counts[label] == 1:
                if trial.shrinks and not options.replay:
                    history, verdict = shrink(new_trial, history, verdict)
                print(f"FAULT after {seconds:.0f} s, with SEED={SEED} and --first {number} --histories 1: {verdict}")
                print("--replay", shlex.quote(repr(history).replace("'", '"')), flush=True)
    return counts


def search(trial_class, promise, histories, jobs=1):
    """The main program of a search. It reports one test point, which is named `promise`."""
    parser = argparse.ArgumentParser(description=sys.modules["__main__"].__doc__)
    parser.add_argument(
        "--histories", type=int, default=os.environ.get("HISTORIES", scaled(histories)), help="run this many"
    )
    parser.add_argument("--seconds", type=float, help="start histories for this long instead")
    parser.add_argument("--first", type=int, default=0, help="the number of the first history of $SEED")
    parser.add_argument("--jobs", type=int, default=jobs, help="the number of histories that run at once")
    parser.add_argument(
        "--replay", type=ast.literal_eval, metavar="HISTORY", help="run a history, as a fault prints it"
    )
    options = parser.parse_args(namespace=argparse.Namespace(began=time.monotonic()))
    if options.replay:
        options.histories = options.jobs = 1

    os.umask(0o022)
    with concurrent.futures.ProcessPoolExecutor(options.jobs, FORK) as pool:
        shares = pool.map(functools.partial(run_job, trial_class, options), range(options.jobs))
        total = sum(shares, collections.Counter())
    print("not ok" if total["faults"] or total["unjudged"] == total["histories"] else "ok", "-", promise)
    print("; ".join(f"{count} {what}" for what, count in sorted(total.items())))
    if total["unjudged"]:
        print(f"# tolerated: {total['unjudged']} of {total['histories']} histories were too slow to be judged")
