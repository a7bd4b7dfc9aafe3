"""The ways to copy a directory or the whole store. A copy must equal its source."""

import os
import shutil
import time

from harness import QUORUMFS, must
from pairs.changes import check_previous
from pairs.refusals import has_foreign_link, has_succeeded
from pairs.steps import NAMES, step
from pairs.trees import CONTENT, EXACT, below, describe, expiring, files, hard_linked, is_direct, kind_of, moved
from pairs.trees import overlap, part, public, require_same, without
from pairs.world import ROOT, acting_as, wait_until
from verdict import expect, require

TAR = 'mkdir "$2" && tar --xattrs -cC "$1" . | tar --xattrs --xattrs-include="*" -xC "$2"'


# ---- A directory ----


def run_clone(world, way, source, target, user):
    if way == "cp":
        return world.run_program("cp", "-a", source, target, user=user)
    if way == "tar":
        return world.run_program("bash", "-o", "pipefail", "-c", TAR, "tar", source, target, user=user)
    if way == "apply":
        return world.run("apply", "--force", "--from", source, target, user=user)
    listing = world.run("get", "--recursive", source, user=user)
    if listing.status != 0:
        return listing
    flags = ["--timestamps=keep"] if way == "keep" else []
    return world.run("import", *flags, target, given=listing.output, user=user)


def may_copy(world, user, source, target):
    """Returns whether the permissions allow the copy."""
    if user == ROOT:
        return True
    top = world.new_plain()
    try:
        with acting_as(user):
            shutil.copytree(top / source, top / target, symlinks=True, copy_function=shutil.copyfile)
    except OSError:
        return False
    return True


def reasons_to_refuse_apply(world, source, target, tree):
    """`source` and `target` are the trees below the two directories, and `tree` is the one around the source."""
    return {
        "empty-source": all(file.expires for file in source.values()) or world.mounted_on,
        "expiring-key": expiring(target),
        "wrong-type": expiring(target),
        "hard-link": any(file.inode in world.once_linked for file in target.values()),
        "would-expose": bool({file.text for file in source.values() if file.kind == "file"} - public(tree)),
    }


def superseded(world, copy):
    """Returns the missing names of a copy with timestamps that have later tombstones. No other name may be missing."""
    names = []
    for name in sorted(files(copy).keys() - world.tree().keys()):
        file = copy[name]
        if file.kind == "symlink":  # Its timestamp cannot be read.
            names.append(name)
            continue
        result = world.run("put", "--timestamp", int(file.timestamp), world.top / name, "-", given=file.text)
        if result.json().get("outcome") == "superseded":
            names.append(name)
    return names


def draw_directories(draw):
    tree = draw.world.before
    directories = [name for name in tree if kind_of(tree, name) == "directory"]
    unused = [name for name in [*NAMES, "g"] if name not in tree and is_direct(tree, name)]
    reused = [name for name in unused if draw.world.replacements[name]]
    return draw.one(*directories or NAMES), draw.one(*draw.one(directories, unused, unused, reused or unused) or NAMES)


@step("import", "keep", "cp", "tar", "apply", arguments=draw_directories)
def clone(world, way, source, target):
    """Copies a directory to a new name. `apply` may also replace a directory, which root then does."""
    tree = world.before
    replaces = way == "apply" and kind_of(tree, target) == "directory"
    has_directories = kind_of(tree, source) == kind_of(tree, os.path.dirname(target)) == "directory"
    if not has_directories or overlap(source, target) or (target in tree and not replaces):
        return
    user = ROOT if replaces else world.user
    copy = moved(tree, source, target)
    if way in ("cp", "tar"):  # These know nothing of inner mounts, and have no reasons.
        result = run_clone(world, way, world.top / source, world.top / target, user)
    else:
        with world.hindered():
            result = run_clone(world, way, world.top / source, world.top / target, user)

    reasons = {"later-deletion": way == "keep", "untrusted-link": has_foreign_link(world, user)}
    if way == "apply":
        reasons |= reasons_to_refuse_apply(world, below(tree, source), below(tree, target), tree)
    is_possible = may_copy(world, user, source, target)
    if not has_succeeded(world, result, reasons, is_possible, is_atomic=False) or not files(copy):
        return
    require(is_possible, f"{world.label} does what a system call refuses")
    found, expected, ignored = world.tree(), without(tree, target) | copy, []
    if way == "apply":
        ignored = expiring(copy, part(tree, target))
    elif way == "keep":
        ignored = superseded(world, copy)
    require_same(f"the tree after {world.label}", found, expected, (*CONTENT, "expires"), ignored)
    require(public(found) <= public(tree if replaces else expected), f"{world.label} publishes a value")
    if replaces:
        check_previous(world)


# ---- The store ----


def mirror_of(world):
    """Returns the mount of the store into which `copy` copies. It is empty at first."""
    if not world.mirror:
        (world.mirror,) = world.mount_new_store(f"mirror{next(world.serial)}")
    return world.mirror


def write_later(world, path):
    """Writes a value in a later millisecond than any before, which is how two stores order their changes."""
    wait_until(time.time() + 0.002)
    return world.write(path)


def check_merge(world, name):
    """Changes the key in both stores. The later change must win, unless a crash has put a clock ahead."""
    mirrored = world.mirror.path / "top" / name
    write_later(world, world.top / name)
    later = write_later(world, mirrored)
    result = world.run("copy", "--merge", world.root, world.mirror.path)
    if has_succeeded(world, result, {"target-differs": world.was_killed}, is_atomic=False):
        require(mirrored.read_text() == later, "the earlier change wins a merge", name)
    write_later(world, world.top / name)  # The next copy finds no change of the mirror's own.


@step(arguments=lambda draw: [draw.one("", "", draw.name("file"))])
def copy(world, name):
    """Updates a mirror of the store. If `name` is a file, both stores then change it."""
    mirror = mirror_of(world)
    has_succeeded(world, world.run("copy", world.root, mirror.path))
    require_same("the mirror", describe(mirror.path / "top"), world.before, EXACT)
    if kind_of(world.before, name) == "file" and name not in hard_linked(world.before):
        check_merge(world, name)


@step()
def move(world):
    """Moves the store into its mirror, and revives it. Later steps need the history that it had before."""
    source, mirror = world.hosts[0], mirror_of(world)
    must(QUORUMFS, "config", mirror.path, "tombstone_grace=2d")
    settings = must(QUORUMFS, "config", world.root)
    for mount in [*world.hosts, mirror]:
        mount.unmount()
    # The world's copy of the program has no etcd engine.
    result = world.run_program(QUORUMFS, "copy", "--json", "--move", source.options, mirror.options)
    require(result.status == 0, "a move fails", result.errors)
    mirror.start()
    require_same("the successor", describe(mirror.path / "top"), world.before, EXACT)
    expect("the settings of the successor", must(QUORUMFS, "config", mirror.path), settings)

    require(not source.try_start(), "a retired store can be mounted")
    source.kill()
    require(f"was moved to {result.json()['moved_to']}" in source.log.read_text(), "a mount names no successor")
    search_path = os.pathsep.join([os.path.dirname(QUORUMFS), os.environ["PATH"]])
    must("sh", "-c", result.json()["undo_command"], env=os.environ | {"PATH": search_path})
    for host in world.hosts:
        host.start()
    world.events_read = 0
    require_same("the revived store", world.tree(), world.before, EXACT)
