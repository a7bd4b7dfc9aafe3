"""everyday.py: compares everyday filesystem tasks on quorumfs, ext4, passthrough_ll and GlusterFS.

All peers run at the same time and take turns at each task. Each result is the median of its rounds. For quorumfs, the
table also shows the FUSE requests and the node steps (messages and direct reads) per operation.
"""

import argparse
import array
import collections
import contextlib
import glob
import os
import random
import shlex
import shutil
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time

import peers
import report
from measuring import Progress, turns, wait_until_idle

PEERS = [peers.Quorumfs, peers.Disk, peers.Passthrough, peers.Gluster]
OWN = peers.Quorumfs.name
GIT = "git -c user.name=bench -c user.email=bench@localhost -c gc.auto=0 -c maintenance.auto=false"
PAGE = 8192
POSTGRES = "setpriv --reuid=postgres --regid=postgres --init-groups"

# `task(given, place)` is a context manager. It prepares the task, and yields the function to time and its number of
# operations.
Task = collections.namedtuple("Task", "id title operation task target")


def shell(command, place):
    return peers.run("bash", "-ec", command, cwd=place)


def make_inputs(given):
    """Creates a tree of C files with 50 files per directory, and an archive and a git repository of the same tree."""
    draw, tree = random.Random(1), os.path.join(given.inputs, "tree")
    for i in range(given.files):
        os.makedirs(f"{tree}/{i // 50}", exist_ok=True)
        lines = min(int(draw.lognormvariate(4.3, 1.1)) + 1, 4000)  # Half of the files are smaller than 3 KiB.
        with open(f"{tree}/{i // 50}/{i}.c", "w") as file:
            file.writelines(f"const long value_{i}_{n} = {draw.getrandbits(40)};\n" for n in range(lines))
    with open(f"{tree}/Makefile", "w") as file:
        file.write("all.a: $(patsubst %.c,%.o,$(wildcard 0/*.c))\n\tar rc $@ $^\n")
    shell(
        (
            f"tar -cf tree.tar tree; {GIT} init -q --bare repository; export GIT_DIR=$PWD/repository"
            f" GIT_WORK_TREE=$PWD/tree;{GIT} add -A; {GIT} commit -qm first; {GIT} repack -qad"
        ),
        given.inputs,
    )


UNTAR = "tar -xf $in/tree.tar"
CLONE = f"{GIT} clone -q file://$in/repository tree"


def command(timed, before=":", operations=lambda given: given.files):
    @contextlib.contextmanager
    def task(given, place):
        inputs = f"in={shlex.quote(given.inputs)}; "
        shell(inputs + before, place)
        yield lambda: shell(inputs + timed, place), operations(given)

    return task


def clone(given, place):
    if not given.repository:
        return command(CLONE)(given, place)
    files = len(shell("git ls-tree -r HEAD", given.repository).splitlines())
    return command(f"{GIT} clone -q file://{shlex.quote(given.repository)} tree", operations=lambda _: files)(
        given, place
    )


def small_files(mode):
    @contextlib.contextmanager
    def task(given, place):
        def each(mode):
            for i in range(given.files // 2):
                with open(f"{place}/{i}", mode, buffering=0) as file:
                    file.read() if mode == "rb" else file.write(os.urandom(1024))

        if mode != "wb":
            each("wb")
        yield lambda: each(mode), given.files // 2

    return task


@contextlib.contextmanager
def get_command(given, place):
    """Starts a process for each read: `quorumfs get` in a store, and `cat` elsewhere."""
    with open(f"{place}/key", "wb") as file:
        file.write(os.urandom(1024))
    n = given.files // 8
    loop = f"for ((i = 0; i < {n}; i++)); do {given.get_command} key; done >/dev/null"
    yield lambda: shell(loop, place), n


def database(journal):
    @contextlib.contextmanager
    def task(given, place):
        with contextlib.closing(sqlite3.connect(place + "/db", isolation_level=None)) as db:
            if db.execute(f"PRAGMA journal_mode = {journal}").fetchone()[0] != journal:
                raise peers.Unavailable(f"SQLite refuses journal_mode {journal}")
            db.execute("PRAGMA synchronous = FULL")
            db.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v BLOB)")
            n = given.files // 4
            yield lambda: [db.execute("INSERT INTO t (v) VALUES (randomblob(200))") for _ in range(n)], n

    return task


@contextlib.contextmanager
def pgbench(given, place):
    """Runs pgbench. Only the server's data directory is on the measured filesystem, and its socket is elsewhere."""
    programs = max(glob.glob("/usr/lib/postgresql/*/bin"), default=None)
    if programs is None:
        raise peers.Unavailable("PostgreSQL is not installed")
    with tempfile.TemporaryDirectory() as outside:

        def run(command):
            shell(f"{POSTGRES} env PGHOST={outside} PGDATA={shlex.quote(place)} {programs}/{command}", "/")

        for path in place, outside:
            shutil.chown(path, "postgres")
        run("initdb --no-sync")
        run(f"pg_ctl -w -t 600 -l {outside}/log -o \"-k {outside} -c listen_addresses=''\" start")
        try:
            run("pgbench -i -q postgres")
            each = given.files // 8
            yield lambda: run(f"pgbench -n -c 4 -t {each} postgres"), 4 * each
        finally:
            run("pg_ctl -w -t 600 -m immediate stop")


def updates(first_name):
    @contextlib.contextmanager
    def task(given, place):
        draw, pages, n = random.Random(1), 4 * given.files, 2 * given.files
        with open(f"{place}/{first_name}", "wb", buffering=0) as file:
            file.write(os.urandom(pages * PAGE))
        if first_name != "file":
            os.rename(f"{place}/{first_name}", f"{place}/file")
        with open(f"{place}/file", "r+b", buffering=0) as file:  # Open the file as a database would.
            os.fsync(file.fileno())
            page = os.urandom(PAGE)
            yield lambda: [os.pwrite(file.fileno(), page, draw.randrange(pages) * PAGE) for _ in range(n)], n

    return task


def large_mib(given):
    return max(given.files // 16, 1)


def random_mib():
    return os.urandom(1 << 20)


def floats_mib():
    """Unlike random bytes, which are recognised at once, these take long to compress and hardly shrink."""
    draw = random.Random(1)
    return array.array("d", (draw.gauss(0, 1) for _ in range(1 << 17))).tobytes()


def large_file(make_block, copies=False):
    """Times writing a large file or, if `copies` is true, copying it within the filesystem."""

    @contextlib.contextmanager
    def task(given, place):
        # Each MiB is rotated by another amount, because equal chunks are compressed only once.
        block = make_block()
        blocks = [block[8 * i :] + block[: 8 * i] for i in range(large_mib(given))]

        def write():
            with open(f"{place}/large", "wb") as file:
                file.writelines(blocks)

        if copies:
            write()
            shell("sync large", place)
        yield (lambda: shell("cp large copy", place)) if copies else write, large_mib(given)

    return task


def first_directory(given):
    return min(given.files, 50)


TASKS = [
    Task("untar", "tar x", "file", command(UNTAR), 1.3),
    Task("find", "find -ls", "file", command("find tree -ls >/dev/null", UNTAR), None),
    Task("grep", "grep -r", "file", command("grep -rc value tree >/dev/null", UNTAR), None),
    Task("copy", "cp -a", "file", command("cp -a tree copy", UNTAR), 1.3),
    Task("rsync", "rsync -a", "file", command("rsync -a $in/tree ."), None),
    Task("remove", "rm -r", "file", command("rm -r tree", UNTAR), 1.3),
    Task("clone", "git clone", "file", clone, 1.3),
    Task("status", "git status", "file", command(f"{GIT} -C tree status -s", CLONE), None),
    Task(
        "commit",
        "git commit",
        "changed file",
        command(f"{GIT} -C tree commit -qam next", CLONE + "; for f in tree/0/*; do echo >>$f; done", first_directory),
        None,
    ),
    Task("write", "write small files", "file", small_files("wb"), None),
    Task("read", "read them", "file", small_files("rb"), None),
    Task("append", "append to them", "file", small_files("ab"), None),
    Task("get-command", "quorumfs get, or cat", "call", get_command, None),
    Task("write-large", "write a large random file", "MiB", large_file(random_mib), None),
    Task("write-floats", "... of floating-point numbers", "MiB", large_file(floats_mib), None),
    Task("copy-large", "cp of a large file", "MiB", large_file(random_mib, copies=True), None),
    Task("make", "make", "object", command("make -s -C tree", UNTAR, first_directory), None),
    Task("sed", "sed -i", "file", command("find tree -name '*.c' -exec sed -i s/long/int/ {} +", UNTAR), None),
    Task("sqlite-wal", "SQLite, WAL", "commit", database("wal"), 1.2),
    Task("sqlite-journal", "SQLite, rollback journal", "commit", database("delete"), 1.2),
    Task("pgbench", "pgbench, 4 clients", "transaction", pgbench, None),
    Task("updates", "8 KiB updates in place", "update", updates("file"), 3),
    Task("updates-renamed", "... of a file that was renamed", "update", updates("new"), None),
]


def counters(peer):
    """Returns the total numbers of FUSE requests and of node steps so far."""
    time.sleep(1.2)  # The engine's counters are cached, and directory times are stored up to a second late.
    with open(os.path.join(peer.mount, ".quorumfs/metrics")) as file:
        samples = [line.rsplit(None, 1) for line in file if not line.startswith("#")]
    return [
        sum(int(value) for name, value in samples if name.startswith(families))
        for families in ("quorumfs_fuse_requests_total", ("quorumfs_messages_sent_total", "quorumfs_node_reads_total"))
    ]


def measure(given, task, peer, running, counts):
    """Returns the microseconds per operation and, if `counts` is true, the FUSE requests and node steps per
    operation."""
    place = tempfile.mkdtemp(dir=peer.mount or peer.files)
    is_store = isinstance(peer, peers.Quorumfs)
    given.get_command = shlex.join([os.path.abspath(f"{peer.build}/quorumfs"), "get"]) if is_store else "cat"
    with task.task(given, place) as (work, operations):
        wait_until_idle(running)
        before = counters(peer) if counts else []
        began = time.monotonic()
        work()
        took = time.monotonic() - began
        after = counters(peer) if counts else []
    # passthrough_ll keeps a descriptor for each file, so its files must be removed. The other peers keep theirs,
    # because the removal would slow down the next task.
    if isinstance(peer, peers.Passthrough):
        shutil.rmtree(place)
    return 1e6 * took / operations, [(b - a) / operations for a, b in zip(before, after)]


def print_figures(tasks, others, times, costs):
    rows = []
    for task in tasks:
        median = {name: statistics.median(rounds) for (id, name), rounds in times.items() if id == task.id}
        rows.append(
            [f"{task.title}, each {task.operation}", report.number(median[OWN])]
            + [report.number(median[OWN] / median[name]) if name in median else "" for name in others]
            + [str(task.target or "")]
            + [f"{cost:.1f}" for cost in costs[task.id]]
        )
    report.print_table(rows, ["", "quorumfs, µs", *others, "target", "requests", "steps"])
    print(
        "\nA peer's column is quorumfs's time as a multiple of that peer's. The target is for passthrough_ll's column."
    )
    print(f"load at the end: {os.getloadavg()[0]:.1f} on {os.cpu_count()} processors")


def plot(tasks, others, times, path):
    """Draws the time of quorumfs as a multiple of each peer's, with one row per task."""
    script = [
        f"set terminal svg size 900,{90 + 24 * len(tasks)} font 'sans,13' noenhanced background 'white'",
        f"set logscale x; set yrange [{len(tasks)}:-1]; set grid xtics ytics; set key outside top center horizontal",
        "set xlabel 'time of quorumfs divided by that of the peer; right of the line, quorumfs is slower'",
        "set arrow from 1, graph 0 to 1, graph 1 nohead linewidth 2",
        "plot "
        + ", ".join(f"'-' using 1:2:ytic(3) pointtype {5 + 2 * i} title '{name}'" for i, name in enumerate(others)),
    ]
    for name in others:
        script += [
            f'{statistics.median(times[task.id, OWN]) / statistics.median(times[task.id, name])} {row} "{task.title}"'
            for row, task in enumerate(tasks)
            if (task.id, name) in times
        ] + ["e"]
    with open(path, "w") as file:
        subprocess.run(["gnuplot"], input="\n".join(script) + "\n", text=True, stdout=file, check=True)


def start_peers(given, work, stack):
    options = "".join("," + option for option in ["allow_other", *given.options])
    wanted = [
        kind(work, given.build, options) if kind is peers.Quorumfs else kind(work, given.build)
        for kind in PEERS
        if kind is peers.Quorumfs or not given.peer or kind.name in given.peer
    ]
    if given.before:
        wanted.append(peers.Before(work, given.before, options))
    for peer in wanted:
        stack.callback(peer.stop)
        try:
            peer.start()
            yield peer
        except peers.Unavailable as why:
            if peer.name == OWN:
                raise
            print(f"without {peer.name}: {why}", file=sys.stderr)


def run(given, stack):
    tasks = [task for task in TASKS if not given.only or task.id in given.only]
    work = stack.enter_context(tempfile.TemporaryDirectory(prefix="quorumfs-everyday-", dir=given.dir))
    os.chmod(work, 0o755)  # The PostgreSQL user needs access.
    given.inputs = os.path.join(work, "inputs")
    make_inputs(given)
    running = list(start_peers(given, work, stack))
    times, costs = collections.defaultdict(list), {}
    progress = Progress(given.rounds * len(tasks) * len(running))
    for task in tasks:
        for peer in turns(running, given.rounds):
            counts = peer.name == OWN and task.id not in costs
            try:
                took, cost = measure(given, task, peer, running, counts)
            except (peers.Unavailable, OSError, sqlite3.Error) as why:
                if peer.name == OWN:
                    raise peers.Unavailable(f"{task.id}: {why}") from why
                print(f"{task.id} fails in {peer.name}: {why}", file=sys.stderr)
                continue
            times[task.id, peer.name].append(took)
            if counts:
                costs[task.id] = cost
            progress.step(f"{task.id}: {peer.name}")
    progress.end()
    others = [peer.name for peer in running[1:]]
    print_figures(tasks, others, times, costs)
    if given.plot:
        plot(tasks, [name for name in others if name != peers.Before.name], times, given.plot)


def at_least(least):
    def number(text):
        if int(text) < least:
            raise argparse.ArgumentTypeError(f"at least {least}")
        return int(text)

    return number


def main():
    parser = argparse.ArgumentParser(prog="run.sh everyday", description=__doc__.partition(": ")[2])
    parser.add_argument("--rounds", type=at_least(1), default=3)
    parser.add_argument(
        "--files",
        type=at_least(8),
        default=2000,
        help="of the tree (2000). All tasks grow with it: 1,000 small files, 500 commits, files of 62.5 and 125 MiB",
    )
    parser.add_argument(
        "--only", action="append", choices=[task.id for task in TASKS], help="this task; may be repeated"
    )
    parser.add_argument(
        "--peer", action="append", choices=[kind.name for kind in PEERS[1:]], help="this peer; may be repeated"
    )
    parser.add_argument(
        "--repository",
        metavar="DIR",
        type=os.path.abspath,
        help="the git repository for the task clone, instead of the generated tree",
    )
    parser.add_argument("--before", metavar="DIR", help="the directory of another build of quorumfs, as one more peer")
    parser.add_argument(
        "-o",
        "--options",
        action="append",
        default=[],
        help="mount options for quorumfs and for the build of --before, such as history=0; may be repeated",
    )
    parser.add_argument("--plot", metavar="FILE.svg", help="also draw a chart, with gnuplot")
    parser.add_argument("--dir", default="/var/tmp", help="where the stores lie meanwhile (/var/tmp)")
    parser.add_argument("--build", required=True, help=argparse.SUPPRESS)
    try:
        with contextlib.ExitStack() as stack:
            run(parser.parse_args(), stack)
    except peers.Unavailable as why:
        sys.exit(str(why))


main()
