"""recreated_directories.py ADDRESS FAST SLOW: the cases of test_etcd_recreated_directories.sh.

Mounts a host at SLOW, whose link to etcd at ADDRESS passes through this program. A user makes one call there. The link
pauses before each of the call's requests in turn, while root replaces her directory through the mount FAST.
"""

import errno
import itertools
import json
import multiprocessing
import os
import pathlib
import shutil
import struct
import subprocess
import sys
import threading

from tcp_relay import Relay

QUORUMFS = os.environ["QUORUMFS"]
ADDRESS, ETCD_PORT, LINK_PORT = sys.argv[1], 23791, 23891
FAST, SLOW = (pathlib.Path(top, "shared") for top in sys.argv[2:])
NAMES = map(str, itertools.count())
USER = 65534
CONTROL_FRAMES_BYTES = 40  # Anything longer than HTTP/2's pings and window updates counts as a request.
ACL_ENTRIES = (1, 7, -1), (2, 7, USER), (4, 0, -1), (16, 7, -1), (32, 0, -1)
ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in ACL_ENTRIES)

# Each call runs in the user's directory, and gets the path of a file that she has elsewhere.
CALLS = {
    "create": lambda own: pathlib.Path("new").write_bytes(b"planted"),
    "overwrite": lambda own: pathlib.Path("secret").write_bytes(b"planted"),
    "mkdir": lambda own: os.mkdir("new"),
    "symlink": lambda own: os.symlink("target", "new"),
    "link": lambda own: os.link(own, "new"),
    "rename into it": lambda own: os.rename(own, "new"),
    "rename over a file": lambda own: os.rename(own, "common"),
    "rename out of it": lambda own: os.rename("common", own),
    "rename of itself": lambda own: os.rename(own.parent.with_suffix(""), own.with_name("moved")),
    "unlink": lambda own: os.unlink("common"),
    "chmod": lambda own: os.chmod(".", 0o777),
    "setfacl": lambda own: os.setxattr(".", "system.posix_acl_access", ACL),
    "read": lambda own: pathlib.Path("secret").read_bytes(),
    "listing": lambda own: os.listdir("."),
}


class Link(Relay):
    """Forwards connections to etcd. Both directions pause when `requests_left` more requests have passed."""

    def __init__(self):
        self.requests_left = -1
        self.lock, self.is_open = threading.Lock(), threading.Event()
        self.is_open.set()
        super().__init__((ADDRESS, LINK_PORT), (ADDRESS, ETCD_PORT))

    def connect(self):
        self.is_open.wait()
        return super().connect()

    def carry(self, pieces, are_requests):
        for data in pieces:
            with self.lock:
                if are_requests and len(data) > CONTROL_FRAMES_BYTES:
                    if self.requests_left == 0:
                        self.is_open.clear()
                    self.requests_left -= 1
            self.is_open.wait()
            yield data

    def resume(self):
        with self.lock:
            self.requests_left = -1
            self.is_open.set()


def outcome(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def report(name, failures):
    print(f"not ok - {name}\n{failures}" if failures else f"ok - {name}", flush=True)


def act_as_user(call, name, pipe):
    os.setgroups([])
    os.setgid(USER)
    os.setuid(USER)
    own = SLOW / f"{name}.own" / "file"
    for path in own, FAST / name / "common":
        path.parent.mkdir()
        path.touch()
    os.chdir(SLOW / name)
    pipe.send("ready")
    pipe.recv()
    pipe.send(outcome(call, own))
    pipe.recv()
    pipe.send([outcome(CALLS[later], own) for later in ("read", "create", "listing")] + [os.stat(".").st_nlink])


def state_of(directory):
    files = {path.name: path.read_bytes() for path in directory.iterdir()}
    return directory.stat().st_mode, os.listxattr(directory), files


def replace(directory):
    """Returns the state of the new directory. A request that was sent before the pause may arrive meanwhile."""
    while directory.exists():
        shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(0o700)
    for name in "secret", "common":
        (directory / name).write_bytes(b"secret")
    return state_of(directory)


def prepare_exchange(directory):
    """Makes root's directory under another name, which the slow host then knows."""
    replace(directory.with_suffix(".new"))
    (SLOW / f"{directory.name}.new").stat()


def exchange(directory):
    """Like replace, but renames the prepared directory."""
    state = state_of(directory.with_suffix(".new"))
    shutil.rmtree(directory, ignore_errors=True)
    directory.with_suffix(".new").rename(directory)
    return state


def hide_changes(link):
    """Makes the slow host miss the changes since the pause."""
    etcdctl = ["etcdctl", f"--endpoints={ADDRESS}:{ETCD_PORT}", "--command-timeout=60s", "--write-out=json"]
    revision = json.loads(subprocess.check_output([*etcdctl, "get", "none"]))["header"]["revision"]
    subprocess.run([*etcdctl, "compact", str(revision)], stdout=subprocess.DEVNULL, check=True)
    link.cut()


def run_late(link, call, requests, misses_changes, is_renamed=False):
    """Returns whether root's directory was safe, and the results of later calls, or None if the call was not late."""
    name = next(NAMES)
    pipe, her_pipe = multiprocessing.Pipe()
    user = multiprocessing.get_context("fork").Process(target=act_as_user, args=(call, name, her_pipe), daemon=True)
    user.start()
    her_pipe.close()
    pipe.recv()
    if is_renamed:
        prepare_exchange(FAST / name)
    link.requests_left = requests
    pipe.send("call")
    while link.is_open.is_set() and not pipe.poll(0.002):
        pass
    is_late = not link.is_open.is_set()
    before = is_late and (exchange if is_renamed else replace)(FAST / name)
    if is_late and misses_changes:
        hide_changes(link)
    link.resume()
    result = pipe.recv()
    pipe.send("later calls")
    later = pipe.recv()
    user.join()
    return ("secret" not in repr(result) and outcome(state_of, FAST / name) == before, later) if is_late else None


def run_cases(link):
    unlike_ext4 = []
    for name, misses_changes in [(name, False) for name in CALLS] + [(name, True) for name in ("read", "listing")]:
        runs = (run_late(link, CALLS[name], requests, misses_changes) for requests in itertools.count())
        results = list(itertools.takewhile(bool, runs))
        label = f"a late {name} does not reach root's new directory" + misses_changes * ", even after a compaction"
        report(label, [i for i, (is_safe, _) in enumerate(results) if not is_safe] if results else "it was never late")
        if name != "rename of itself":  # That can save the directory from its removal.
            unlike_ext4 += [(name, later) for _, later in results if later != ["ENOENT", "ENOENT", [], 0]]
    report("the old directory then behaves like a removed one", unlike_ext4)
    runs = (run_late(link, CALLS["rename of itself"], requests, False, True) for requests in itertools.count())
    unsafe = [i for i, (is_safe, _) in enumerate(itertools.takewhile(bool, runs)) if not is_safe]
    report("a late rename does not move a directory that root has renamed onto the name", unsafe)


def main():
    os.umask(0)
    link = Link()
    options = f"engine=etcd,endpoints=http://{ADDRESS}:{LINK_PORT},timeout=120s,lease=3600s,allow_other"
    subprocess.run([QUORUMFS, "mount", "-q", "-o", options, SLOW.parent], check=True)
    try:
        run_cases(link)
    finally:
        link.resume()
        for user in multiprocessing.active_children():
            user.kill()
            user.join()
        subprocess.run([QUORUMFS, "umount", "-q", SLOW.parent], check=True)


main()
