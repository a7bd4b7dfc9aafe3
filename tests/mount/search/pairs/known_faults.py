"""The faults of the product that the search tolerates until they are fixed. The fix deletes its row."""

import collections
import re

from pairs.trees import hard_linked

# `kind` is a pattern for the whole kind of the Fault, and `applies` narrows it down, given the World.
KnownFault = collections.namedtuple("KnownFault", "description kind applies removed_by")

KNOWN_FAULTS = [
    KnownFault(
        "apply conflicts with itself when it removes several hard links of a file",
        "(clone|restore) apply fails without a reason",
        lambda world: world.result.errors[0].get("code") == "conflict" and hard_linked(world.before),
        removed_by="letting apply remove hard links without a condition that its own removals break",
    ),
]


def find(world, fault):
    """Returns the row that covers the fault, or None."""
    for known in KNOWN_FAULTS:
        if re.fullmatch(known.kind, fault.kind) and known.applies(world):
            return known
    return None
