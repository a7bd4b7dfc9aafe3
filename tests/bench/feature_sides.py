"""feature_sides.py: the places where features.py runs a task: a store of either engine, or a peer.

Each measurement gets a new side, so no result depends on the rows before it. A side runs shell scripts in a scratch
directory, with these variables and those that it is given:

    $M        the mount point or plain directory; the tree of small files is $M/t
    $QFS      the program under test, whose build has the name $BUILD
    $STORE    the directory that holds the data behind $M
    $OPTIONS  the mount options of the store
    $TARGET   the mount point of a second store, after mount_target()
    $REDIS    redis-cli with the address of the server
    $ETCDCTL  etcdctl with the address of the server
    $GRPC     the program of measure.c with the address of etcd; $GRPC_BATCH works on 64 keys at a time
"""

import base64
import json
import os
import signal
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterable
from pathlib import Path

import peers

STEP_S = 600
FILL = "$ACCESS create {}/t $N $N"

# A step is a shell script, or a function such as Side.unmount.
Step = str | Callable[["Side"], None]


class Failed(Exception):
    """A step has failed, so the measurement is void."""


class Side:
    """A plain directory, and the base class of the other sides."""

    defers_work = False  # True if timers start background work after a pause.

    def __init__(self, work: Path, variables: dict[str, str]) -> None:
        self.work = work
        self.home = Path(tempfile.mkdtemp(dir=work))
        self.data, self.root = self.home / "data", self.home / "mnt"
        self.root.mkdir()
        self.environment = {**os.environ, **variables, "M": str(self.root), "STORE": str(self.data)}
        self.environment.update(LC_ALL="C", TMPDIR=str(self.home), HOME=str(self.home))
        self.environment.pop("QUORUMFS", None)  # The commands would take it for a mount point.
        self.servers: list[subprocess.Popen[bytes]] = []
        self.helpers: list[peers.Peer] = []
        self.mounts: dict[Path, subprocess.Popen[bytes]] = {}

    def start(self, has_tree: bool) -> None:
        """Makes $M usable. If it has a tree, that tree is in the page cache but not in the caches of a mount."""
        if has_tree:
            self.shell(FILL.format("$M"))

    def start_engine(self) -> None:
        """Starts the servers that a store needs before it is mounted, and sets $OPTIONS."""

    def mount(self) -> None:
        """Mounts $M. A plain directory has nothing to mount."""

    def unmount(self) -> None:
        """Stops the daemon of $M, if there is one, and waits until it has stored everything."""
        if daemon := self.mounts.pop(self.root, None):
            daemon.terminate()
            # Only quorumfs promises an exit status after a signal.
            if daemon.wait(STEP_S) != 0 and self.defers_work:
                raise Failed(f"the daemon ended with status {daemon.returncode}")

    def await_daemon(self) -> None:
        """Waits for the end of a daemon whose mount a script has removed."""
        self.mounts.pop(self.root).wait(STEP_S)

    def crash(self) -> None:
        self.mounts[self.root].kill()
        self.await_daemon()
        self.shell("fusermount3 -uz $M")

    def mount_target(self) -> None:
        self.environment["TARGET"] = str(self.home / "target")
        self.serve_mount("$QFS mount -f -o store=$PWD/target-store $TARGET", self.home / "target")

    def perform(self, steps: Iterable[Step]) -> None:
        for step in steps:
            if isinstance(step, str):
                self.shell(step)
            else:
                step(self)

    def shell(self, script: str) -> None:
        """Runs a script, and raises Failed as soon as one of its commands fails."""
        with self._spawn(script, subprocess.PIPE) as process:
            try:
                errors = process.communicate(timeout=STEP_S)[1]
            finally:
                if process.returncode is None:
                    os.killpg(process.pid, signal.SIGKILL)
        if process.returncode != 0:
            raise Failed(f"{script}: exit status {process.returncode}: {errors.decode(errors='replace')[-300:]}")

    def converse(self, command: str, requests: str, replies: str) -> None:
        """Sends each line of the file `requests` to a command, and adds its reply to the file `replies` before the
        next one. The processor time of this loop is not measured."""
        with (
            open(self.home / "log", "ab") as log,
            open(self.home / replies, "wb") as out,
            self._spawn("exec " + command, log.fileno(), subprocess.PIPE) as process,
        ):
            assert process.stdin and process.stdout
            for line in (self.home / requests).read_bytes().splitlines(keepends=True):
                process.stdin.write(line)
                process.stdin.flush()
                out.write(process.stdout.readline())
        if process.returncode != 0:
            raise Failed(f"{command}: exit status {process.returncode}: {(self.home / 'log').read_text()[-300:]}")

    def serve(self, command: str) -> subprocess.Popen[bytes]:
        """Starts a command that runs until close(). Its processor time counts towards the measurement."""
        with open(self.home / "log", "ab") as log:
            self.servers.append(self._spawn("exec " + command, log.fileno()))
        return self.servers[-1]

    def serve_mount(self, command: str, path: Path) -> None:
        path.mkdir(exist_ok=True)
        daemon = self.mounts[path] = self.serve(command)
        deadline = time.monotonic() + STEP_S
        while not path.is_mount():
            if daemon.poll() is not None or time.monotonic() > deadline:
                raise Failed(f"{command}: nothing was mounted: {(self.home / 'log').read_text()[-300:]}")
            time.sleep(0.001)

    def start_helper(self, helper: peers.Redis | peers.Etcd) -> None:
        self.helpers.append(helper)
        helper.start()

    def server_pids(self) -> list[int]:
        """Returns the servers that have not been waited for."""
        processes = self.servers + [process for helper in self.helpers for process in helper.processes]
        return [process.pid for process in processes if process.returncode is None]

    def stop(self) -> None:
        """Kills the daemons and removes their mounts, and then stops etcd or Redis cleanly."""
        for server in reversed(self.servers):
            server.kill()
            server.wait()
        while self.mounts:
            subprocess.run(["fusermount3", "-uzq", self.mounts.popitem()[0]])
        while self.helpers:
            self.helpers.pop().stop()

    def close(self) -> None:
        """Stops the side and deletes its large files. The small ones stay until the end of the run, because ext4 can
        be slow to create files just after many were deleted, which would flatter quorumfs."""
        self.stop()
        subprocess.run(["find", self.home, "-xdev", "-type", "f", "-size", "+256k", "-delete"], check=True)

    def _spawn(self, script: str, errors: int, streams: int = subprocess.DEVNULL) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            ["sh", "-euc", script],
            cwd=self.home,
            env=self.environment,
            stdin=streams,
            stdout=streams,
            stderr=errors,
            start_new_session=True,
        )


class Passthrough(Side):
    """libfuse's passthrough_ll, which shows the cost of FUSE with one copy."""

    def start(self, has_tree: bool) -> None:
        self.program = self.work / "passthrough_ll"
        if not self.program.exists():
            peers.build_passthrough(str(self.program))
        self.data.mkdir()
        if has_tree:
            self.shell(FILL.format("$STORE"))
        self.mount()

    def mount(self) -> None:
        self.serve_mount(f"{self.program} -f -o source=$STORE $M", self.root)


class Redis(Side):
    """An empty Redis server that syncs its log once a second."""

    def start(self, has_tree: bool) -> None:
        server = peers.Redis(str(self.data), None)
        self.start_helper(server)
        self.environment["REDIS"] = "redis-cli -e -h 127.0.0.1 -p " + server.target.removeprefix("redis:")


class Embedded(Side):
    """A store with the default settings."""

    defers_work = True

    def start(self, has_tree: bool) -> None:
        if has_tree:
            self.shell(f"cp -a '{self._filled()}' $STORE")
        self.start_engine()
        if has_tree:
            self.adopt_copy()
        else:
            self.create()
        self.mount()

    def mount(self) -> None:
        self.serve_mount("$QFS mount -f -o $OPTIONS $M", self.root)

    def start_engine(self) -> None:
        self.environment["OPTIONS"] = f"store={self.data}"

    def create(self) -> None:
        """Creates an empty store. The embedded engine does that when it is mounted."""

    def adopt_copy(self) -> None:
        """Makes a copy of a store an ordinary store. The embedded engine needs nothing for that."""

    def _filled(self) -> Path:
        """Returns the data of a stopped store with the tree. Each build fills one once, since a copy is faster."""
        filled = self.work / f"{type(self).__name__}-{self.environment['BUILD']}-{self.environment['N']}"
        if not filled.exists():
            self.start(has_tree=False)
            self.perform([FILL.format("$M"), Side.unmount, Side.stop])
            self.data.rename(filled)
        return filled


class EtcdMember(peers.Etcd):
    members = 1
    flags = ["--election-timeout=500"]  # This only shortens the start.


class Etcd(Side):
    """An etcd of one member. A tree is stored under the keys t/DIRECTORY/NAME."""

    def start(self, has_tree: bool) -> None:
        super().start(has_tree)
        member = EtcdMember(str(self.data), None)
        self.start_helper(member)
        self.environment.update(ETCDCTL_API="3", ETCDCTL="etcdctl --command-timeout 10m --endpoints " + member.urls[0])
        self.environment["GRPC"] = f"{self.environment['MEASURE']} grpc:{member.urls[0]}"
        self.environment["GRPC_BATCH"] = f"{self.environment['MEASURE']} grpc-batch:{member.urls[0]}"
        for directory in self.root.glob("t/*"):
            pairs = [(bytes(path.relative_to(self.root)), path.read_bytes()) for path in directory.iterdir()]
            puts = [{"key": base64.b64encode(k).decode(), "value": base64.b64encode(v).decode()} for k, v in pairs]
            body = json.dumps({"success": [{"requestPut": put} for put in puts]}).encode()
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            opener.open(member.urls[0] + "/v3/kv/txn", body, STEP_S).close()


class OverEtcd(Embedded):
    """A store in an etcd of one member, without an object store."""

    def start_engine(self) -> None:
        member = EtcdMember(str(self.data), None)
        self.start_helper(member)
        self.environment["OPTIONS"] = "engine=etcd,endpoints=" + member.urls[0]

    def create(self) -> None:
        self.shell("$QFS with -o $OPTIONS true")  # The build of --before may lack `mount --create`.

    def adopt_copy(self) -> None:
        self.shell("$QFS takeover -o $OPTIONS")
