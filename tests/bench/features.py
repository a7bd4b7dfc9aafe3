"""features.py: measures each command and each kind of file access on both engines, at a usual size and at ten times
that size, beside the fastest peer. README.md describes the method, and feature_rows.py has the rows."""

import argparse
import contextlib
import dataclasses
import json
import math
import os
import random
import re
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import peers
import report
from feature_batches import BATCHES
from feature_cost import Cost, cost_of
from feature_report import BEFORE, OURS, Result, print_results
from feature_rows import BULK_COMMANDS, DISCARD_HISTORY, LARGE_FILES, QUICK_COMMANDS, SMALL_FILES, Rival, Row
from feature_sides import Embedded, Failed, OverEtcd, Passthrough, Side
from measuring import turns

TOP = Path(__file__).resolve().parents[2]
GROUPS = {
    "small": SMALL_FILES,
    "large": LARGE_FILES,
    "commands": QUICK_COMMANDS,
    "bulk": BULK_COMMANDS,
    "batches": BATCHES,
}
FACTORS = {"usual": 1, "tenfold": 10}
MIN_SIZE = 20
SPARE_DESCRIPTORS = 1000


@dataclasses.dataclass(frozen=True)
class Engine:
    side: type[Side]
    files: int  # The usual size of a tree.
    kib: int  # The usual size of a large file.
    max_kib: float = math.inf
    # The fixed cost of an unmount or a garbage collection would hide the cost of so few files.
    has_few_files: bool = False


# Without an object store, a file in etcd holds at most 8 MiB.
ENGINES = {
    "embedded": Engine(Embedded, 1000, 20 * 1024),
    "etcd": Engine(OverEtcd, 50, 800, max_kib=800, has_few_files=True),
}


def size_of(row: Row, engine: Engine, scale: float) -> int:
    usual = min(engine.kib * scale, engine.max_kib) if row.is_large else engine.files * scale
    return max(round(usual), MIN_SIZE)


def large_inputs(work: Path, kib: int) -> Path:
    """Returns a directory with a file of text and a file of random data. Neither repeats a chunk."""
    directory = work / f"input-{kib}"
    if not directory.exists():
        directory.mkdir()
        source = random.Random(1)
        words = [source.randbytes(source.randint(1, 5)).hex().encode() for _ in range(2000)]
        lines = [b" ".join(source.choices(words, k=400))[:1023] + b"\n" for _ in range(min(kib, 4096))]
        with open(directory / "text", "wb") as text, open(directory / "random", "wb") as noise:
            for _ in range(kib):
                text.write(source.choice(lines))
                noise.write(source.randbytes(1024))
    return directory


def measure(given: argparse.Namespace, work: Path, row: Row, size: int, rival: Rival) -> Cost:
    if rival.side is Passthrough and not row.is_large:
        # passthrough_ll keeps a descriptor for each file, and some rows double the number of files.
        size = min(size, (resource.getrlimit(resource.RLIMIT_NOFILE)[0] - SPARE_DESCRIPTORS) // 2)
    units = row.unit.count(size)
    variables = {
        "BUILD": rival.name,
        "QFS": given.before if rival.name == BEFORE else given.build / "quorumfs",
        "ACCESS": given.build / "tests/bench/access",
        "MEASURE": given.build / "tests/bench/measure",
        "TOP": TOP,
        "N": size,
        "COUNT": math.ceil(units),
        "INPUT": large_inputs(work, size) if row.is_large else "",
    }
    with contextlib.closing(rival.side(work, {name: str(value) for name, value in variables.items()})) as side:
        return cost_of(rival.task, side, units)


def sides_of(row: Row, engine: str, builds: list[str]) -> list[Rival]:
    """Returns the builds, and the peers that apply to this engine."""
    has_few_files = ENGINES[engine].has_few_files and not row.is_large
    task = dataclasses.replace(row.task, later=[DISCARD_HISTORY]) if row.fills_trash and not has_few_files else row.task
    sides = [Rival(name, task, ENGINES[engine].side) for name in builds]
    sides += [rival for rival in row.rivals if engine in rival.engines]
    if has_few_files:
        return [dataclasses.replace(side, task=dataclasses.replace(side.task, unmounts=False)) for side in sides]
    return sides


def measure_row(given: argparse.Namespace, work: Path, row: Row, engine: str, size: int) -> Result:
    """Measures the builds and the peers in turn. Raises Failed if one of them fails."""
    result = Result(row.id, engine, size, "KiB" if row.is_large else "files", row.unit.name)
    for rival in turns(sides_of(row, engine, [OURS, BEFORE] if given.before else [OURS]), given.rounds):
        try:
            result.rounds.setdefault(rival.name, []).append(measure(given, work, row, size, rival))
        except (Failed, OSError, peers.Unavailable, subprocess.SubprocessError) as error:
            raise Failed(f"{rival.name}: {str(error).strip()}") from error
    return result


def measure_all(given: argparse.Namespace, work: Path) -> tuple[list[Result], list[str]]:
    """Returns the results, and a message for each row that has failed."""
    results, problems = [], []
    for row, engine in given.jobs:
        for factor in (factor for name, factor in FACTORS.items() if given.size in (None, name)):
            size, began = factor * size_of(row, ENGINES[engine], given.scale), time.monotonic()
            label = f"{row.id}, {engine}, size {size}"
            try:
                results.append(measure_row(given, work, row, engine, size))
            except Failed as error:
                problems.append(f"{label}: {error}")
                label += ", failed"
            print(f"{label}: {time.monotonic() - began:.1f} s", file=sys.stderr)
    return results, problems


def plain_path(text: str) -> Path:
    """Returns an absolute path that the scripts and the mount options can use without quotes."""
    path = Path(text).resolve()
    if not path.exists():
        raise argparse.ArgumentTypeError(f"{path} does not exist")
    if not re.fullmatch(r"[\w/.+@~-]+", str(path)):
        raise argparse.ArgumentTypeError(f"{path} contains a space or a special character; choose another path")
    return path


def program_path(text: str) -> Path:
    path = plain_path(text)
    program = path / "quorumfs" if path.is_dir() else path
    if not program.is_file() or not os.access(program, os.X_OK):
        raise argparse.ArgumentTypeError(f"{program} is not a program")
    return program


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="run.sh features", description=__doc__)
    add = parser.add_argument
    add("--only", metavar="ROW", action="append", help="this row or group of rows alone; may be repeated")
    add("--engine", choices=ENGINES, help="this engine alone")
    add("--size", choices=FACTORS, help="this size alone")
    add("--scale", type=float, default=1, help="a factor for both sizes (1)")
    add("--rounds", type=int, default=1, help="how often everything is repeated (1)")
    add(
        "--before",
        metavar="PROGRAM",
        type=program_path,
        # To the commands of quorumfs, the same variable names a mount point.
        default=os.environ["QUORUMFS"] if os.path.isfile(os.environ.get("QUORUMFS", "")) else None,
        help="another quorumfs, or its build directory, to measure side by side ($QUORUMFS)",
    )
    add("--worst-first", action="store_true", help="sort by the ratio to the other build, or else to the fastest peer")
    add("--list", action="store_true", help="list the rows and exit")
    add("--json", metavar="FILE", type=argparse.FileType("w"), help="also save the figures of each round")
    add("--dir", type=plain_path, default="/var/tmp", help="where to put the stores, on ext4 (/var/tmp)")
    add("--build", type=plain_path, required=True, help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.rounds < 1 or not 0 < given.scale < math.inf:
        parser.error("--rounds and --scale must be positive")
    rows = [(group, row) for group, members in GROUPS.items() for row in members]
    if unknown := set(given.only or []) - {name for group, row in rows for name in (group, row.id)}:
        parser.error(f"no such row: {', '.join(sorted(unknown))}; --list shows the rows")
    given.rows = [(group, row) for group, row in rows if not given.only or {group, row.id} & set(given.only)]
    given.jobs = [(row, engine) for _, row in given.rows for engine in row.engines if given.engine in (None, engine)]
    if not given.jobs:
        parser.error(f"none of these rows applies to the engine {given.engine}")
    return given


def main() -> int:
    given = arguments()
    if given.list:
        table = [[row.id, group, ", ".join(row.engines), row.title] for group, row in given.rows]
        report.print_table(table, ["row", "group", "engines", "what it measures"])
        return 0
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
    with tempfile.TemporaryDirectory(prefix="quorumfs-features-", dir=given.dir) as work:
        results, problems = measure_all(given, Path(work))
    if results:
        print_results(results, given.worst_first)
    for problem in problems:
        print("failed: " + problem)
    if given.json:
        json.dump({"results": list(map(dataclasses.asdict, results)), "problems": problems}, given.json, indent=1)
        given.json.close()
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
