"""undecided.py MOUNTPOINT: the cases of test_undecided.sh. QUORUMFS names the program.

Each case has a directory of its own, a change that times out, and a probe. The probe runs directly after the timeout,
while the kernel may still cache the names, and again when the quorum is lost. It must fail with EHOSTDOWN, or return
what it returns once the store is healthy.
"""

import concurrent.futures
import errno
import os
import pathlib
import subprocess
import sys
import time

QUORUMFS, MOUNT = os.environ["QUORUMFS"], pathlib.Path(sys.argv[1])
UNAVAILABLE = ("EHOSTDOWN", "ETIMEDOUT")


def outcome(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def patiently(call, *arguments):
    """Returns the outcome of a call, which is repeated if it exceeds the short timeout on a busy machine."""
    while (result := outcome(call, *arguments)) in UNAVAILABLE:
        time.sleep(0.05)
    return result


def report(is_ok, name, details):
    print(f"ok - {name}" if is_ok else f"not ok - {name}\n# {details}")


def in_parallel(work, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(work, items))


def set_nodes(nodes, setting, value):
    in_parallel(lambda node: patiently((MOUNT / f".quorumfs/nodes/{node}/{setting}").write_text, value), nodes)


def wait_until_healthy():
    subprocess.run([QUORUMFS, "status", "--wait", "5m", MOUNT], stdout=subprocess.DEVNULL, check=True)
    patiently(os.fsync, patiently(os.open, MOUNT, os.O_RDONLY))


def move_directory(d):
    os.rename(d / "live", d / "archive")


def replace_link(d):
    os.rename(d / "file", d / "link")


def append(d):
    with open(d / "file", "ab", buffering=0) as file:
        file.write(b"late")


def number_of(name):
    """O_PATH only walks the path, so the daemon sees no request if the kernel has cached the name."""

    def probe(d):
        fd = os.open(d / name, os.O_PATH)
        try:
            return os.fstat(fd).st_ino
        finally:
            os.close(fd)

    return probe


def listing(d):
    return sorted(os.listdir(d))


CASES = {
    "the old name of a directory that is being moved": (move_directory, number_of("live")),
    "the new name of a directory that is being moved": (move_directory, number_of("archive")),
    "the listing around a directory that is being moved": (move_directory, listing),
    "a hard link that is being replaced": (replace_link, number_of("link")),
    "a name that is being removed": (lambda d: os.unlink(d / "file"), number_of("file")),
    "the listing around a name that is being created": (lambda d: os.mknod(d / "archive"), listing),
    "the size of a file that is being appended to": (append, lambda d: os.stat(d / "file").st_size),
}
directories = {title: MOUNT / str(index) for index, title in enumerate(CASES)}


def prepare(title):
    d = directories[title]
    patiently(os.makedirs, d / "live", 0o755, True)
    for name in "file", "other":
        patiently((d / name).write_text, name)
    patiently(os.link, d / "other", d / "link")


def warm_up(title):
    """Caches all that the change reads, because a change that has to read first is refused instead of sent."""
    d = directories[title]
    patiently(listing, d)
    for name in "live", "archive", "file", "link":
        patiently(os.stat, d / name)
    return patiently(CASES[title][1], d)


def probe_once(title):
    return outcome(CASES[title][1], directories[title])


def change_and_probe(title):
    return outcome(CASES[title][0], directories[title]), probe_once(title)


titles = list(CASES)
in_parallel(prepare, titles)
wait_until_healthy()
# A rename first stores its directory's times, unless they lie in the current second. If that step timed out, the
# rename itself would not be sent.
time.sleep(1 - time.time() % 1)
in_parallel(lambda d: patiently(os.utime, d), directories.values())
before = in_parallel(warm_up, titles)

set_nodes(range(1, 6), "drop", "1")
errors, at_once = zip(*in_parallel(change_and_probe, titles))
set_nodes((1, 2, 3), "state", "crash")
set_nodes(range(1, 6), "drop", "0")
without_quorum = in_parallel(probe_once, titles)
set_nodes((1, 2, 3), "state", "up")
wait_until_healthy()
final = [patiently(CASES[title][1], directories[title]) for title in titles]

print("# outcomes:", *errors)
report(
    any(error == "ETIMEDOUT" and old != new for error, old, new in zip(errors, before, final)),
    "changes take effect after they have timed out",
    final,
)
for title, first, second, last in zip(titles, at_once, without_quorum, final):
    report(
        {repr(first), repr(second)} <= {repr("EHOSTDOWN"), repr(last)},
        f"no call sees an outdated state of {title}",
        f"{first}, then {second}, and finally {last}",
    )
