"""Judges a command that fails. A refusal is recognized by its `reason`, which the man page lists under ERRORS."""

from harness import counts
from pairs.trees import EXACT, files, require_same
from verdict import require

PARTLY_DONE = 4  # An exit status.


def reason_of(result):
    """Only the first error counts, because the later ones describe its consequences."""
    return result.errors[0].get("reason") if result.errors else None


def has_succeeded(world, result, reasons=None, is_possible=True, is_atomic=True):
    """Returns whether the command has succeeded and its result must be compared. Raises a Fault for a wrong refusal.

    `reasons` says for each reason whether it applies to this step. Unless `is_possible`, system calls fail too, and
    the command may then give any error. A refused command that `is_atomic` must have changed no file.
    """
    command = world.label.split()[0]
    if result.status == 0:
        counts.update([f"{command} done"])
        return not world.mounted_on  # What the mount showed in place of the keys is unknown.

    reason = reason_of(result)
    applies = {"inner-mount": world.mounted_on} | (reasons or {})
    kind = f"{world.label} is wrongly refused as {reason}" if reason else f"{world.label} fails without a reason"
    require(applies.get(reason) or not is_possible, kind, result.errors)
    counts.update([f"{command} refused"])
    if is_atomic and result.status != PARTLY_DONE:
        require_same(f"the tree after a refused {world.label}", files(world.tree()), files(world.before), EXACT)
    return False


def has_foreign_link(world, user):
    """Returns whether a link belongs to another user whom `user` does not trust (security.md)."""
    return any(file.kind == "symlink" and file.owner not in (0, user) for file in world.before.values())
