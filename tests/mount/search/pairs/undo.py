"""Marks, `restore` and `undelete`. Undo must give a tree that the store has shown before, and publish nothing."""

import os
import time

from harness import ETCD_OPTIONS, QUORUMFS, must, new_directory
from pairs.changes import check_previous
from pairs.clones import reasons_to_refuse_apply
from pairs.refusals import has_foreign_link, has_succeeded, reason_of
from pairs.steps import step
from pairs.trees import ATTRIBUTES, CONTENT, EXACT, agree, describe, expiring, files, hard_linked, is_direct, kind_of
from pairs.trees import moved, overlap, part, public, require_same, without
from pairs.world import ROOT, Mark, wait_until
from verdict import Fault, expect, require


# ---- Marks ----


def quiet_second():
    """Returns a time at which nothing changes. `--at` can miss a change in the second before its time (undo.md)."""
    second = int(time.time()) + 2
    wait_until(second + 1)
    return time.strftime("%FT%TZ", time.gmtime(second))


@step("name", "name", "name", "name", "time")
def mark(world, way):
    """Remembers the tree by a snapshot or revision, or only by the time."""
    if way == "time":
        at = quiet_second()
    elif ETCD_OPTIONS:
        at = os.readlink(world.root / ".quorumfs/at/-0s")
    else:
        at = f"mark{len(world.marks)}"
        must(QUORUMFS, "snapshot", "create", at, world.root)
    world.marks.insert(0, Mark(at, world.before, is_time=way == "time"))


def reasons_of_undo(world, old):
    """Returns the reasons for which either command may refuse to restore files of the tree `old`."""
    now = world.before
    return {
        "expiring-key": expiring(now),
        "would-expose": any(not agree(now.get(other), old[other], ATTRIBUTES + ("inode",)) for other in old),
        "untrusted-link": has_foreign_link(world, ROOT),
    }


# ---- restore ----


def check_untouched_files(world, old):
    """A file that equals its old version is not replaced, so programs that have it open can go on."""
    now, found = world.before, world.tree()
    for name, file in files(old).items():
        if agree(now.get(name), file, (*ATTRIBUTES, "mtime", "inode")):
            require(found[name].inode == file.inode, f"{world.label} replaces an untouched file", name)


def check_restored_tree(world, is_apply, old, top):
    now, found = world.before, world.tree()
    if is_apply:
        fields = CONTENT
    else:
        fields = ATTRIBUTES if top else EXACT
    skipped = expiring(old, now, found)
    require_same(f"the tree after {world.label}", part(found, top), part(old, top), fields, skipped)

    inodes = {file.inode for file in part(now, top).values()}
    other_links = [name for name, file in now.items() if file.inode in inodes]
    require_same(f"the rest after {world.label}", found, now, CONTENT, [top, *other_links])
    if not top:
        values = {file.text for file in found.values()}
        require(all(now[name].text in values for name in expiring(now)), f"{world.label} drops an expiring key")
    if not skipped:
        check_untouched_files(world, old)


def reasons_to_refuse_restore(world, mark, top):
    return reasons_of_undo(world, mark.tree) | {
        "hard-link": top in hard_linked(world.before),
        "several-versions": mark.is_time,
        "no-version": mark.is_time,
    }


@step("restore", "restore", "apply", "apply-view", arguments=lambda draw: [draw.mark(), draw.one("", draw.name())])
def restore(world, way, number, top):
    """Returns `top` to a mark. `apply` does that for the whole tree, with --at or from the mark's directory.

    The way "time", which only ends a history, is `restore` with a mark that is a time.
    """
    mark, now = world.mark(number, is_time=way == "time"), world.before
    if not mark or not mark.tree or not kind_of(mark.tree, top) or not is_direct(now, top):
        return
    is_apply = way.startswith("apply")
    if not is_apply:
        words = "restore", "--at", mark.at, world.top / top
        reasons = reasons_to_refuse_restore(world, mark, top)
    elif not top:
        source = ("--at", mark.at) if way == "apply" else ("--from", world.view_of(mark))
        words = "apply", "--force", *source, world.top
        reasons = reasons_to_refuse_apply(world, mark.tree, now, mark.tree)
        reasons |= {"several-versions": mark.is_time, "no-version": mark.is_time}
    else:
        return

    plan = world.run(*words, "--dry-run").json()
    require_same("the tree after a dry run", world.tree(), now, EXACT)
    with world.hindered():
        result = world.run(*words)
    require(public(world.tree()) <= public(now) | public(mark.tree), f"{world.label} publishes a value")
    if not has_succeeded(world, result, reasons, is_atomic=is_apply):
        return

    done = result.json()
    for member in "added", "changed", "removed", "renamed":
        expect(f"the dry run of {world.label}", plan.get(member), done.get(member))
    require(not done.get("kept"), "restore succeeds without a permanent file", done.get("kept"))
    check_restored_tree(world, is_apply, mark.tree, top)
    if is_apply:
        check_previous(world)
    if done.get("undo"):
        world.marks.insert(0, Mark(done["undo"], now))


# ---- undelete ----

UNDELETED = (*ATTRIBUTES, "expires", "mtime")  # A hard link may return as a copy (undo.md).
TRASH_VERSIONS = 3  # Of each name. `undelete` fails if a version that it has lost could be meant.


def right_choice(world, top, choices):
    """Returns the `at` of the offer that undoes the removal of `top` alone. It tries each in another directory."""
    gone = moved(world.before, top, os.path.basename(top))
    wanted = {name: file.text for name, file in gone.items() if not file.expires}
    for choice in choices:
        with new_directory() as into:
            world.run("undelete", "--at", choice["at"], "--into", into, world.top / top)
            found = {name: file.text for name, file in describe(into).items() if name not in expiring(gone)}
            if found == wanted:
                return choice["at"]
    raise Fault("undelete does not offer the last removal", choices)


@step(arguments=lambda draw: [draw.name()])
def undelete(world, top):
    """Removes a file or tree, and brings it back at once."""
    gone = part(world.before, top)
    if all(file.expires for file in files(gone).values()):
        return
    must("rm", "-r", world.top / top)
    result = world.run("undelete", world.top / top)
    if reason_of(result) == "several-versions":  # An earlier removal could be meant too.
        require_same("the tree after a refused undelete", world.tree(), without(world.before, top), UNDELETED)
        result = world.run("undelete", "--at", right_choice(world, top, result.errors[0]["choices"]), world.top / top)
    is_crowded = any(count >= TRASH_VERSIONS for name, count in world.replacements.items() if overlap(name, top))
    if has_succeeded(world, result, {"no-version": is_crowded}, is_atomic=False):
        require_same("the tree after undelete", world.tree(), world.before, UNDELETED, expiring(gone))


@step(arguments=lambda draw: [draw.mark(), draw.one("", draw.name())])
def undelete_at(world, number, top):
    """Adds the files of a snapshot that are missing at or below `top`."""
    mark, now = world.mark(number, is_time=False), world.before
    if ETCD_OPTIONS or not mark or not kind_of(mark.tree, top) or not is_direct(now, top):
        return
    old = part(mark.tree, top)
    missing = {name: file for name, file in old.items() if name not in now}
    taken = [name for name, file in old.items() if name in now and now[name].kind != file.kind]
    with world.hindered():
        result = world.run("undelete", "--at", mark.at, world.top / top)

    found = world.tree()
    require(public(found) <= public(now) | public(mark.tree), f"{world.label} publishes a value")
    require_same(f"the rest after {world.label}", {name: found[name] for name in now if name in found}, now, UNDELETED)
    reasons = reasons_of_undo(world, mark.tree) | {
        "nothing-missing": all(file.expires for file in missing.values()),
        "name-taken": taken,
        "wrong-type": taken,
    }
    if has_succeeded(world, result, reasons, is_atomic=False):
        require_same(f"the tree after {world.label}", found, now | missing, UNDELETED, expiring(missing))
