"""The size of a test, which depends on its tier. tap.sh has the same functions for shell scripts."""

import math
import os


def sized(small, full):
    """Returns `small` in the tiers that CI runs, which set QUICK, and `full` otherwise."""
    return small if os.environ.get("QUICK") else full


def scaled(count):
    """Returns a quarter of `count` in those tiers, or `count` divided by $SMALLER if that is set."""
    return math.ceil(count / int(os.environ.get("SMALLER") or sized(4, 1)))


def sampled(cases):
    """Returns every fourth of the cases in those tiers, and all of them otherwise. $SEED chooses the first."""
    cases = list(cases)
    step = sized(min(4, len(cases)), 1) or 1
    return cases[int(os.environ.get("SEED", 1)) % step :: step]
