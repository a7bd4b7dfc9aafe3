"""Searches short histories for an undo command that gives a wrong result.

Run it through test_undo_search.sh or test_etcd_undo_search.sh, which pass on their arguments. Without HISTORY, --depth
or --random, it tries the fixed set of `tests/run.sh --release`.

Each command gets its own copy of a history (undo_operations.py), and undo_oracle.py judges the result. A command may
refuse, unless it is a row of the guide's table and the accident stands alone. If it offers other commands, they must
work, and one must lead to the right version if `log` lists that. The copies of a batch advance together in one new
store, so that they share the waits and the snapshots.
"""

import argparse
import collections
import contextlib
import dataclasses
import functools
import json
import os
import random
import re
import shlex
import shutil
import textwrap
import time
from pathlib import Path

import harness
import undo_oracle as oracle
from harness import ETCD_OPTIONS, QUORUMFS, SEED, WORK, must
from sizes import sampled, scaled
from undo_operations import CHANGES, FIRST_FILES, OPERATIONS, REHEARSED, SNAPSHOTS, set_up
from undo_oracle import File, Wrong, look, require

BATCH_SIZE = 30 if ETCD_OPTIONS else 60
JOBS = 3  # A batch spends much of its time waiting for the next second.

# The table in fs/doc/undo.md: each command with the histories that it must undo at once. TIME-N stands for a time after
# N steps, and VERSION for the newest earlier version in `quorumfs log`.
GUIDE = {
    "undelete d/a": ["rm-a"],
    "undelete d": ["rm-r-d", "rm-all", "git-clean", "find-delete"],
    "restore d/a --at previous": ["write-a", "cp-b-a", "mv-b-a", "sed-a", "put-a"],
    "undelete d/a~": ["mv-a-backup write-a rm-backup"],  # This is how vim saves a file.
    "restore d/a --at VERSION": ["pause append-a", "pause in-place-a"],
    "restore d --at TIME-1": ["pause chmod-r-d"],
}

# The fixed set includes these, because each has given a wrong result or has been misjudged.
REGRESSIONS = [
    "sed-a mv-a-away",
    "sed-a mv-a-b rm-r-d",
    "rm-b sed-a mv-a-away",
    "write-a same-sed-a",
    "ln-s-b-a write-a",
    "ln-s-b-a same-sed-a",
    "ln-s-b-a mv-b-a",
    "pause ln-s-e-d pause swap-d-e",
    "ln-a-h write-a",
    "write-e/a ln-s-e-d",
    "write-e/a swap-d-e",
    "write-e/a rm-r-d mv-e-d",
    "rm-a put-a snapshot mv-a-b",
    "rm-a mv-d-old mkdir-d rm-r-d",
]

# To save time, only this history tries `undelete` although nothing is missing, and `restore d` at a time
# without a snapshot.
ALL_COMMANDS = ("write-a",)


@dataclasses.dataclass
class Case:
    """One copy of a history, and the commands to try on it. Only the last command may change it."""

    history: tuple
    commands: list
    trees: list = dataclasses.field(default_factory=list)
    revisions: list = dataclasses.field(default_factory=list)  # Over etcd, the revision before each step.

    @property
    def needs_times(self):
        return any("TIME" in command for command in self.commands)

    @property
    def has_twins(self):
        """Whether the first files share all their times. The rows of the guide are about ordinary files."""
        return not guide_commands(self.history) and self.choose((True, True, False))

    def choose(self, items):
        """Makes a random choice that is the same when the history is run alone."""
        return random.Random(f"{SEED} {self.history}").choice(items)


# ---- Planning ----


@functools.cache
def rehearse(history):
    """Runs the history on an ordinary filesystem. Returns the missing paths in d, or None if it is impossible."""
    if ETCD_OPTIONS and set(history) & set(SNAPSHOTS):
        return None
    set_up(f"{WORK}/rehearsal")
    try:
        trees = [look()]
        for name in history:
            REHEARSED[name]()
            trees.append(look())
        return oracle.missing(trees, "d")
    except OSError:
        return None
    finally:
        os.chdir(WORK)
        shutil.rmtree("rehearsal")


def possible(histories):
    return [history for history in histories if rehearse(history) is not None]


def parse(lines):
    return possible(tuple(line.split()) for line in lines)


def with_pauses(history):
    """Returns the history as a person would type it, with an automatic snapshot before each change."""
    return tuple(step for name in history if name not in SNAPSHOTS for step in ("pause", name))


def all_histories(depth):
    histories, level = [], [()]
    for _ in range(depth):
        level = possible(history + (name,) for history in level for name in (*CHANGES, *SNAPSHOTS))
        histories += level
    return histories + possible(filter(None, map(with_pauses, histories)))


def random_histories(count, lengths):
    """Returns `count` histories. Groups of them have their snapshots at the same steps, so that they fill a batch."""
    generator, histories = random.Random(SEED), []
    while len(histories) < count:
        if len(histories) % 20 == 0:
            choices = [()] if ETCD_OPTIONS else [(), (), ("pause",), ("snapshot",)]
            gaps = generator.choices(choices, k=generator.choice(lengths))
        history = ()
        for gap in gaps:
            longer = (history + gap + (name,) for name in generator.sample(list(CHANGES), len(CHANGES)))
            history = next((candidate for candidate in longer if possible([candidate])), history)
        histories.append(history)
    return histories


def guide_commands(history):
    return [command for command, accidents in GUIDE.items() if " ".join(history) in accidents]


def cases_for(history):
    timed = Case(history, [f"get d/a --at TIME-{step}" for step in range(len(history))])
    timed.commands.append(timed.choose(timed.commands).replace("get", "restore"))
    cases = [timed, Case(history, ["get d/a --at previous", "restore d/a --at previous"])]

    others = set(guide_commands(history)) - set(cases[1].commands)
    for top in "d/a", "d":
        if history == ALL_COMMANDS or any(oracle.is_within(path, top) for path in rehearse(history)):
            others.add(f"undelete {top}")
    snapshots = [step for step, name in enumerate(history[:-1], 1) if name in SNAPSHOTS]
    if snapshots:
        step = timed.choose(range(snapshots[0], len(history)))
        others.add(f"restore d --at {'snapshot' if history[step - 1] == 'snapshot' else 'TIME'}-{step}")
    elif ETCD_OPTIONS:  # Every state is a revision.
        others.add(f"restore d --at revision-{timed.choose(range(len(history)))}")
    if history == ALL_COMMANDS:
        others.add("restore d --at TIME-0")
    return cases + [Case(history, [command]) for command in sorted(others)]


def batches_for(histories):
    """Groups the cases that can share a store. Those that need no time run without waits, as a script would."""
    groups = collections.defaultdict(list)
    for history in histories:
        for case in cases_for(history):
            groups[case.needs_times, tuple(name if name in SNAPSHOTS else None for name in history)].append(case)
    return [cases[i : i + BATCH_SIZE] for cases in groups.values() for i in range(0, len(cases), BATCH_SIZE)]


# ---- Trying one command ----

transcript = []  # The commands of the current attempt, with their output.


def quorumfs(*arguments):
    result = harness.run(QUORUMFS, *arguments)
    transcript.append(f"$ quorumfs {shlex.join(arguments)}  (status {result.returncode})")
    transcript.extend(result.stdout[:300].splitlines() + result.stderr.splitlines())
    require(result.returncode in (0, 1, 2), f"ended with status {result.returncode}")
    return result


def offers_in(result):
    """Returns the arguments of each command that an error message offers."""
    return [shlex.split(line) for line in re.findall(r"^    quorumfs (.*)", result.stderr, re.MULTILINE)]


def versions_of(path):
    return [row["at"] for row in json.loads(quorumfs("log", "--json", path).stdout or "{}").get("versions", [])]


def kept_contents(path, snapshots):
    """Yields the contents of `path` in the given snapshots, and then those that `log` lists."""
    for snapshot in snapshots:
        copy = snapshot / Path.cwd().name / path
        if copy.is_file():
            yield copy.read_text()
    for at in versions_of(path):
        yield quorumfs("get", path, "--at", at).stdout


def change(case, verb, path, *options):
    """Runs `undelete` or `restore`, and checks what holds for any version. Returns its result and the new Tree."""
    before = case.trees[-1]
    top = os.path.relpath(Path(path).parent.resolve() / Path(path).name)
    snapshots = Path("../.quorumfs/snapshots")
    result = quorumfs(verb, path, *options)
    after = look()
    taken = undo = [] if ETCD_OPTIONS else list(snapshots.glob("before-restore-*"))
    if ETCD_OPTIONS and path == "d":  # A file that was renamed back is not in the trash.
        undo = [Path("../.quorumfs/at", name) for name in re.findall(r"To undo this: .* --at (r\d+) ", result.stdout)]
    try:
        oracle.check_only_changed(before, after, top)
        if result.returncode != 0 and (verb == "restore" or offers_in(result)):
            require(after == before, "failed, but changed a file")
        for name, file in before.items():
            if file.target is None and not file.is_alias and file.text != after[name].text:
                require(file.text in kept_contents(name, undo), "lost the content that it replaced")
    finally:
        for snapshot in taken:  # It would become a part of the other histories in this store.
            snapshot.rmdir()
    return result, after


def try_offer(case, verb, path, *options):
    before = case.trees[-1]
    if verb == "get":
        result = quorumfs(verb, path, *options)
        # An offered version may be a link or the file's absence, which `get` reports as errors.
        if link := re.search(r"that version is a symbolic link to (\S+);", result.stderr):
            oracle.check_has_existed(case.trees, File(target=link[1]))
        elif re.search("does not exist (in|now)", result.stderr):
            require(any(os.path.relpath(path) not in tree for tree in case.trees), "failed")
        else:
            require(result.returncode == 0, "failed")
            oracle.check_has_existed(case.trees, File(result.stdout))
    elif verb == "restore":
        preview = quorumfs("get", path, *options)
        result, after = change(case, verb, path, *options)
        require(result.returncode == 0, "failed")
        if preview.returncode == 0:
            got = after[os.path.relpath(path)]
            require(preview.stdout in (got.text, got.target), "gave another version than `get`")
    else:
        result, after = change(case, verb, path, *options)
        # The guide documents status 1 for a name that is in use again.
        require(result.returncode == 0 or re.search("another file|name is in use", result.stderr), "failed")
        for added in oracle.check_only_added(before, after):
            oracle.check_has_existed(case.trees, after[added])


def try_offers(case, offers):
    """Runs all offers that only read, or one of those that change the copy."""
    try:
        for offer in offers if offers[0][0] == "get" else [case.choose(offers)]:
            try_offer(case, *offer)
    except Wrong as wrong:
        raise Wrong(f"an offer {wrong}") from wrong


def check_right_version_is_offered(case, path, steps, offers):
    """Checks that an offer leads to what `path` showed after one of `steps`, provided that `log` lists that."""
    # Undo only asks about links, and a renamed directory may take its history along (fs/doc/undo.md, "Limits").
    if oracle.has_links_or_renamed_directories(case.trees):
        return
    # "`undelete` offers only what was deleted" (the same section).
    if offers[0][0] == "undelete" and any(oracle.is_renamed_after(case.trees, step, path) for step in steps):
        return
    right = {case.trees[step][path].text for step in steps} - {None}
    offered = (quorumfs("get", *offer[1:]).stdout for offer in offers if os.path.relpath(offer[1]) == path)
    if right and right.isdisjoint(offered):
        require(right.isdisjoint(kept_contents(path, [])), "did not offer the right version, although `log` lists it")


def resolve(case, path, when, times):
    """Returns the argument of --at for `when`, and the steps whose state is a right result."""
    if when == "previous":
        return when, oracle.previous(case.trees, path)
    if when == "VERSION":
        versions = versions_of(path)
        require(len(versions) > 1, "`log` lists no earlier version")
        return versions[1], oracle.previous(case.trees, path)
    kind, step = when.split("-")
    step = int(step)
    if kind == "snapshot":
        return when, [step]
    if kind == "revision":
        return case.revisions[step], [step]
    return times[step], [step] + [i for i in range(step) if case.history[i] in SNAPSHOTS][-1:]


def try_command(case, command, times):
    """Returns "right", "offered", "refused" or "incomplete", or raises Wrong."""
    verb, path, *options = command.split()
    trees, added = case.trees, []
    if verb == "undelete":
        steps = oracle.previous(trees, path)
        result, after = change(case, verb, path)
        added = oracle.check_only_added(trees[-1], after)
        for name in added:
            oracle.check_version(trees, oracle.previous(trees, name), name, after[name])
        if result.returncode == 0:
            require(os.path.lexists(path), "gave nothing")
            oracle.check_complete(trees, path, added, after)
    else:
        at, steps = resolve(case, path, options[1], times)
        if verb == "get":
            result = quorumfs(verb, path, "--at", at)
            if result.returncode == 0:
                oracle.check_version(trees, steps, path, File(result.stdout))
        else:
            result, after = change(case, verb, path, "--at", at)
            if result.returncode == 0 and path == "d":
                oracle.check_tree(trees, steps, path, after)
            elif result.returncode == 0:
                step = oracle.check_version(trees, steps, path, after[path])
                oracle.check_hard_links(trees[step], trees[-1], after, path)

    if result.returncode == 0:
        return "right"
    offers = offers_in(result)
    require("revision" not in command, "refused a revision")
    # This store takes no snapshot unasked, so it cannot know that nothing changed between the last one and TIME.
    may_ask = offers and command == "restore d --at TIME-1"
    require(may_ask or command not in guide_commands(case.history), "refused a row of the guide")
    if offers:
        check_right_version_is_offered(case, path, steps, offers)
        try_offers(case, offers)
        return "offered"
    return "incomplete" if added else "refused"


# ---- Running a batch ----


@contextlib.contextmanager
def new_store():
    """Mounts an empty store that takes no snapshot unasked, and yields its mount point."""
    options = () if ETCD_OPTIONS else ("nodes=1", "snapshot_interval=1h")
    with harness.new_store("overwrite_wait=60s", *options) as (mount,):
        try:
            yield mount.path
        finally:
            os.chdir(WORK)


def wait_for_automatic_snapshot(mount, step):
    marker = mount / f"pause-{step}"
    marker.mkdir()
    must(QUORUMFS, "config", mount, "snapshot_interval=100ms")
    while not any((snapshot / marker.name).exists() for snapshot in (mount / ".quorumfs/at").iterdir()):
        time.sleep(0.05)
    must(QUORUMFS, "config", mount, "snapshot_interval=1h")


def quiet_second(mount):
    """Waits through a whole second without changes, and returns its name."""
    # The clock of a store in etcd differs from ours, and more so under load.
    hosts = json.loads((mount / ".quorumfs/status.json").read_text()).get("hosts") or []
    margin = 0.1 + max((abs(host.get("clock_skew_ms") or 0) for host in hosts), default=0) / 1000
    second = int(time.time() + margin) + 1
    time.sleep(max(0, second + 1 + margin - time.time()))
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


def play(cases, mount):
    """Runs the histories and records their trees. Returns a time before each step, if the commands need that."""
    times = []
    twins = [f"{number}/{path}" for number, case in enumerate(cases) if case.has_twins for path in FIRST_FILES]
    if twins:
        harness.make_twins(mount, twins)
    for number, case in enumerate(cases):
        (os.chdir if case.has_twins else set_up)(mount / str(number))
        case.trees.append(look())
    for step, name in enumerate(cases[0].history):
        if cases[0].needs_times:
            times.append(quiet_second(mount))
        if name == "snapshot":
            must(QUORUMFS, "snapshot", "create", f"snapshot-{step + 1}", mount)
        elif name == "pause":
            wait_for_automatic_snapshot(mount, step)
        for number, case in enumerate(cases):
            os.chdir(mount / str(number))
            if any("revision" in command for command in case.commands):
                case.revisions.append(os.readlink(mount / ".quorumfs/at/-0s"))
            OPERATIONS[case.history[step]]()
            case.trees.append(case.trees[-1] if name in SNAPSHOTS else look())
    return times


Result = collections.namedtuple("Result", "command outcome line transcript")


def run_batch(cases):
    results = []
    with new_store() as mount:
        times = play(cases, mount)
        for number, case in enumerate(cases):
            os.chdir(mount / str(number))
            for command in case.commands:
                transcript.clear()
                try:
                    outcome = detail = try_command(case, command, times)
                except Wrong as wrong:
                    outcome, detail = "wrong", wrong
                line = f"{' '.join(case.history)}: {command}: {detail}"
                results.append(Result(re.sub(r"-\d+$", "", command), outcome, line, "\n".join(transcript)))
    return results


# ---- Reporting ----


def report(results, is_verbose):
    """Prints one test point for each kind of command."""
    outcomes = collections.defaultdict(collections.Counter)
    for command, outcome, line, said in results:
        outcomes[command][outcome] += 1
        if outcome == "wrong" or is_verbose:
            print("WRONG " + line if outcome == "wrong" else line)
            print(textwrap.indent(said, "    "), flush=True)
    for command, counts in sorted(outcomes.items()):
        print("not ok" if counts["wrong"] else "ok", f"- `{command}` gives no wrong result")
        print(", ".join(f"{count} {outcome}" for outcome, count in sorted(counts.items())))


def main():
    parser = argparse.ArgumentParser(description=__doc__, epilog="operations: " + " ".join(OPERATIONS))
    parser.add_argument("histories", nargs="*", metavar="HISTORY", help="such as 'sed-a rm-a'; shows each command")
    parser.add_argument(
        "--depth", type=int, default=os.environ.get("DEPTH", 0), help="try all histories up to this length"
    )
    parser.add_argument(
        "--random", type=int, default=os.environ.get("HISTORIES", 0), help="try this many of 3 to 5 changes"
    )
    parser.add_argument("--match", default="", metavar="REGEX", help="skip the histories that do not match")
    options = parser.parse_args()
    for line in options.histories:
        if not set(line.split()) <= OPERATIONS.keys() or not line.split() or not parse([line]):
            parser.error(f"this history is impossible: {line}")

    os.umask(0o022)
    if options.histories or options.depth or options.random:
        histories = parse(options.histories) + all_histories(options.depth)
        histories += random_histories(options.random, [3, 4, 5])
    else:
        histories = parse(REGRESSIONS + [accident for accidents in GUIDE.values() for accident in accidents])
        histories += sampled(all_histories(1)) + random_histories(scaled(10 if ETCD_OPTIONS else 20), [2, 2, 3])
    histories = [history for history in dict.fromkeys(histories) if re.search(options.match, " ".join(history))]
    if not histories:
        parser.error("no history matches")
    print(len(histories), "histories; to repeat one, pass it to this test as a single argument", flush=True)

    with harness.FORK.Pool(JOBS) as pool:
        results = (result for batch in pool.imap_unordered(run_batch, batches_for(histories)) for result in batch)
        report(results, bool(options.histories))


if __name__ == "__main__":
    main()
