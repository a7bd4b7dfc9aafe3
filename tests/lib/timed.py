"""Support for checks that hold only if the caller is fast enough.

Some promises of the mount have a time limit. For example, a reader that pauses for more than a
second while its file is overwritten continues in the new content. A test cannot control the daemon's
clock, so such a check runs only with TIMED=1, which the soak tier sets, and it reports how many
slow samples it discarded.
"""
import os
import time

TIMED = bool(os.environ.get("TIMED"))
ATTEMPTS_MAX = 50


def report_excused(count, total, description, file=None):
    """Prints the line that tests/lib/report.py collects."""
    print(f"# excused: {count} of {total} {description}", file=file, flush=True)


class Stopwatch:
    """Measures the part of an attempt that has to be fast. Use it in a `with` statement."""

    def __enter__(self):
        self.began = time.monotonic()

    def __exit__(self, *unused):
        self.seconds = time.monotonic() - self.began


def first_fast_result(attempt, limit_seconds):
    """Calls attempt(stopwatch) until the measured part takes less than the limit.

    Returns the result of that call, or None if all attempts were too slow.
    """
    assert TIMED
    stopwatch = Stopwatch()
    for slow in range(ATTEMPTS_MAX):
        result = attempt(stopwatch)
        if stopwatch.seconds < limit_seconds:
            report_excused(slow, slow + 1, f"attempts that took longer than {limit_seconds} s")
            return result
    return None
