"""Summarises the JSON logs of `meson test`.

Every TAP test point counts once. A program that crashed, timed out, broke its plan or reported
nothing counts as one more failure, and so does a run of meson that left tests without a result.
The CPU time of each test comes from count_cpu.py, and never affects the result.
The last line is "N passed, M failed, K skipped", and the exit status is 1 if anything failed.
"""

import argparse
import collections
import glob
import json
import os
import re
import sys
import tempfile
import time

POINT = re.compile(r"(not )?ok\b[ 0-9]*(?:- )?(.*?)\s*(?:#\s*((?i:SKIP|TODO))\S*\s*(.*))?$")
PROGRAM_SKIPPED = re.compile(r"1\.\.0\s*#\s*(?i:SKIP)\S*\s*(.*)")
PLAN = re.compile(r"1\.\.[0-9]+")
PROGRESS = re.compile(r" *[0-9]+/[0-9]+ ")
CPU_SECONDS = re.compile(r"^# CPU seconds: ([0-9.]+)$", re.MULTILINE)
MESON = "meson"
TOLERATED = "# tolerated: "
UNAVOIDABLE_SKIPS = os.path.join(os.path.dirname(__file__), "unavoidable_skips.txt")
OUTPUT_LINES_MAX = 200
NAMES_MAX = 6
COSTLIEST_SHOWN = 10


class Result:
    """The outcome of one test program."""

    def __init__(self, entry, tier, may_skip):
        # Meson writes "PROJECT:SUITE / NAME".
        self.name = entry["name"].split()[-1].split(":")[-1]
        self.seed = (entry.get("env") or {}).get("SEED")
        self.stdout = (entry.get("stdout") or "").splitlines()
        stderr = entry.get("stderr") or ""
        self.stderr = CPU_SECONDS.sub("", stderr).rstrip().splitlines()
        self.cpu_seconds = sum(map(float, CPU_SECONDS.findall(stderr)))
        self.passed = 0
        self.failures = []  # descriptions
        self.skips = []  # reasons
        self.tolerated = []
        self.expected_failures = 0
        for line in self.stdout:
            self.read_line(line, may_skip)
        is_explained = self.failures and entry["result"] in ("FAIL", "ERROR")
        if entry["result"] not in ("OK", "SKIP", "EXPECTEDFAIL") and not is_explained:
            self.failures.append(f"the program ended with {entry['result']}")
        elif not (self.passed or self.failures or self.skips):
            self.failures.append("the program reported no test point")
        elif not self.failures and not any(map(PLAN.match, self.stdout)):
            self.failures.append("the program did not print its plan, 1..N")
        if (self.tolerated or self.expected_failures) and tier != "soak":
            self.failures.append("only a test of the soak tier may tolerate samples or expect failures")

    def read_line(self, line, may_skip):
        if line.startswith(TOLERATED):
            self.tolerated.append(line[len(TOLERATED) :])
        elif match := PROGRAM_SKIPPED.match(line):
            self.skip("the whole program", match[1], may_skip)
        elif match := POINT.match(line):
            failed, name, directive, reason = match.groups()
            directive = directive and directive.upper()
            if directive == "TODO" and failed and reason:
                self.expected_failures += 1
                self.skips.append(f"expected failure: {name}: {reason}")
            elif directive == "TODO" and not failed:
                self.failures.append(f"{name} passed, but is listed as an expected failure")
            elif failed:
                self.failures.append(name)
            elif directive == "SKIP":
                self.skip(name, reason, may_skip)
            else:
                self.passed += 1

    def skip(self, name, reason, may_skip):
        if not reason:
            self.failures.append(f"{name} was skipped without a reason")
        elif not may_skip(reason):
            self.failures.append(f"{name} was skipped for an avoidable reason: {reason}")
        else:
            self.skips.append(reason)

    def save(self, directory):
        """Writes all that the program printed to a new file in the directory, and returns its path."""
        os.makedirs(directory, exist_ok=True)
        prefix = f"{self.name}-{time.strftime('%Y%m%d-%H%M%S')}-"
        descriptor, path = tempfile.mkstemp(".log", prefix, directory)
        os.fchmod(descriptor, 0o644)
        with open(descriptor, "w", encoding="utf-8", errors="replace") as file:
            print(*self.stdout, *(f"stderr: {line}" for line in self.stderr), *self.failures, sep="\n", file=file)
        return path

    def output(self):
        """Returns the end of what the program printed, without the points that passed."""
        stdout = [line for line in self.stdout if not line.startswith("ok ")]
        return stdout[-OUTPUT_LINES_MAX:] + [f"stderr: {line}" for line in self.stderr[-OUTPUT_LINES_MAX:]]


def meson_failure(absent, arguments):
    """Returns one failed result, with meson's own output, for all the tests that have no result."""
    output = ""
    for path in glob.glob(os.path.join(glob.escape(os.path.dirname(arguments.logs[0])), "*.json.output")):
        with open(path, encoding="utf-8", errors="replace") as file:
            output += "".join(line for line in file if not PROGRESS.match(line))
    result = Result({"name": MESON, "result": "ERROR", "stderr": output}, arguments.tier, None)
    result.failures = [f"meson ended without a result for {abbreviate(absent)}"]
    return result


def abbreviate(names):
    distinct = sorted(set(names))
    more = f" and {len(distinct) - NAMES_MAX} more" if len(distinct) > NAMES_MAX else ""
    return ", ".join(distinct[:NAMES_MAX]) + more


def read_results(arguments):
    with open(UNAVOIDABLE_SKIPS, encoding="utf-8") as file:
        unavoidable = {line.strip() for line in file if not line.startswith("#")}

    def may_skip(reason):
        return not arguments.strict or reason in unavoidable

    results = []
    for path in filter(os.path.exists, arguments.logs):
        with open(path, encoding="utf-8", errors="replace") as log:
            # The last line is incomplete if meson failed while writing it.
            results += [Result(json.loads(line), arguments.tier, may_skip) for line in log if line.endswith("}\n")]
    absent = collections.Counter(arguments.expect) - collections.Counter(result.name for result in results)
    return results + ([meson_failure(absent, arguments)] if absent else [])


def print_as_tap(results):
    """Prints one point per program, for a test that runs other tests."""
    for number, result in enumerate(results, 1):
        if result.failures:
            print(f"not ok {number} - {result.name}")
            print(*(f"# {line}" for line in result.stdout + result.stderr + result.failures), sep="\n")
        else:
            print(f"ok {number} - {result.name}" + ("" if result.passed else f" # SKIP {result.skips[0]}"))
    print(f"1..{len(results)}")


def print_skips(results, not_started):
    """Prints one line per reason. Returns the number of skips."""
    skipped = collections.defaultdict(list)
    for result in results:
        for reason in result.skips:
            skipped[reason].append(result.name)
    for name in not_started:
        skipped["the duration of --soak was too short to reach it"].append(name)
    for reason, names in sorted(skipped.items()):
        print(f"skipped {len(names)}: {reason} ({abbreviate(names)})")
    return sum(map(len, skipped.values()))


def print_cpu_times(results):
    """Prints the CPU time of each test by name, and then the tests that cost most."""
    print("\nCPU seconds of each test, including its daemons:")
    cells = [f"{result.cpu_seconds:7.1f} {result.name:32}" for result in sorted(results, key=lambda one: one.name)]
    for start in range(0, len(cells), 3):
        print("".join(cells[start : start + 3]).rstrip())
    if len(results) > COSTLIEST_SHOWN:
        print(f"\nThe tests took {sum(result.cpu_seconds for result in results):.0f} CPU seconds. These cost most:")
        for result in sorted(results, key=lambda one: -one.cpu_seconds)[:COSTLIEST_SHOWN]:
            print(f"{result.cpu_seconds:7.1f} {result.name}")


def print_summary(results, arguments):
    print_cpu_times(results)
    failed = [result for result in results if result.failures]
    for result in failed:
        print(f"\noutput of {result.name}:", *(f"  {line}" for line in result.output()), sep="\n")
    print()
    for result in results:
        for sample in result.tolerated:
            print(f"tolerated by {result.name}: {sample}")
    skips = print_skips(results, arguments.not_started)
    option = "" if arguments.tier == "default" else f" --{arguments.tier}"
    option += " --strict" if arguments.strict else ""
    for result in failed:
        print(f"FAILED {result.name}:", *(f"  {failure}" for failure in result.failures), sep="\n")
        seed = f" --seed {result.seed}" if result.seed else ""
        if arguments.keep:
            print(f"  log: {result.save(arguments.keep)}")
        if result.name != MESON:
            print(f"  replay: tests/run.sh{option}{seed} {result.name}")
    print(
        f"{sum(result.passed for result in results)} passed, "
        f"{sum(len(result.failures) for result in results)} failed, {skips} skipped"
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tier", default="default", help="the tier that was run")
    parser.add_argument("--strict", action="store_true", help="count avoidable skips as failures")
    parser.add_argument("--tap", action="store_true", help="print one TAP point per program instead")
    parser.add_argument("--expect", nargs="+", required=True, metavar="NAME", help="the tests that were started")
    parser.add_argument("--not-started", nargs="*", default=[], metavar="NAME", help="count these as skipped")
    parser.add_argument("--keep", metavar="DIRECTORY", help="save the whole output of each failed test there")
    parser.add_argument("--logs", nargs="+", required=True, metavar="FILE")
    arguments = parser.parse_args()
    results = read_results(arguments)
    if arguments.tap:
        print_as_tap(results)
    else:
        print_summary(results, arguments)
    return int(any(result.failures for result in results))


sys.exit(main())
