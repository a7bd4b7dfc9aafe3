"""The faults of the product that the search tolerates until they are fixed. The fix deletes its row."""

import collections
import re

from pairs.trees import hard_linked

# `kind` is a pattern for the whole kind of the Fault, and `applies` narrows it down, given the World.
KnownFault = collections.namedtuple("KnownFault", "description kind applies removed_by")

KNOWN_FAULTS = [
    KnownFault(
        "restore copies the untouched name of a hard link",
        "restore (restore|time) replaces an untouched file",
        lambda world: hard_linked(world.used_mark.tree),
        removed_by="linking the missing names to the untouched one",
    ),
    KnownFault(
        "restore exits with 0 although an expiring key has kept a file from moving back",
        "restore succeeds without a permanent file",
        lambda world: True,
        removed_by="exiting with 1 if `kept` is not empty",
    ),
    KnownFault(
        "at/TIME shows an older snapshot for a time between two snapshots",
        "read_past view (has|lacks) .*",
        lambda world: world.used_mark.is_time and world.view_of(world.used_mark).parent.is_symlink(),
        removed_by="letting at/TIME exist only if the store can prove that state",
    ),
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
