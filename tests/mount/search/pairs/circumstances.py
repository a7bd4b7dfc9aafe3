"""The steps that set up a store, or change the circumstances of later commands."""

import json
import os

from harness import ETCD_OPTIONS, QUORUMFS, make_twins, must, new_directory
from pairs.plain import TOP_MODE
from pairs.refusals import has_succeeded
from pairs.steps import step
from pairs.trees import EXACT, EXPIRES, kind_of, require_same, without
from pairs.world import ROOT, SECOND_USER, eventually
from verdict import expect, outcome, require

FIRST_FILES = "a", "d/a", "d/b", "e/a", "d/f/a"
# How often a value repeats its six bytes. A large one has chunks, and `put` uploads a huge one in pieces.
REPEATS = {"small": 1, "large": 12_000, "huge": 170_000}


def require_unchanged(world):
    require_same(f"the tree after {world.label}", world.tree(), world.before, EXACT)


@step("write", "import", "twins", is_drawn=False)
def begin(world, way):
    """Creates the first tree. Twins share their timestamp and all their times."""
    world.home = world.cleanup.enter_context(new_directory())
    world.hosts = world.mount_new_store("store", hosts=2 if ETCD_OPTIONS else 1)
    if way == "twins":
        make_twins(world.root, [f"top/{name}" for name in FIRST_FILES])
        world.given_timestamps |= {file.timestamp for file in world.tree().values()}
    elif way == "import":
        lines = [json.dumps({"key": name, "value": world.fresh()}) for name in FIRST_FILES]
        has_succeeded(world, world.run("import", world.top, given="\n".join(lines)))
    else:
        for name in FIRST_FILES:
            (world.top / name).parent.mkdir(parents=True, exist_ok=True)
            world.write(world.top / name)

    # The second user owns `d` and its file `a`, and may replace the files of root there and at the top.
    world.top.chmod(TOP_MODE)
    for name in ["d"] if way == "twins" else ["d", "d/a"]:  # A new owner would give a twin its own times.
        os.chown(world.top / name, SECOND_USER, SECOND_USER)
    world.seen = None


@step("second", "second", "root", is_drawn=False)
def become(world, way):
    """Selects the user for system calls and for the commands that every user may run."""
    world.user = ROOT if way == "root" else SECOND_USER
    world.seen = world.before


@step(*["small"] * 4, *["large"] * 5, "huge", is_drawn=False)
def use_values(world, way):
    world.value_repeats = REPEATS[way]
    world.seen = world.before


@step("bind", "cover", "open", arguments=lambda draw: [draw.name()], is_drawn=False)
def hinder(world, way, name):
    """During the next command, the name is mounted read-only, covered by another filesystem, or open for writing."""
    world.obstacle = way, name
    world.seen = world.before


@step(is_drawn=False)
def other_host(world):
    world.hosts.reverse()
    require_unchanged(world)


@step("unmount", "kill")
def restart(world, way):
    host = world.hosts[0]
    if way == "kill" and not ETCD_OPTIONS:  # Over etcd, the other host would wait for the end of the lease.
        host.crash()
        world.was_killed = True
    else:
        host.unmount()
    host.start()
    world.events_read = 0
    require_unchanged(world)


@step()
def gc(world):
    world.mirror = None  # Without the tombstones, `copy` refuses an older mirror.
    must(QUORUMFS, "gc", world.root)
    require_unchanged(world)


@step(arguments=lambda draw: [draw.name("file")])
def expire(world, name):
    """Gives a key a deadline that has passed. It may stay for two more seconds, as a copy does (scripting.md)."""
    if kind_of(world.before, name) == "file" and world.before[name].inode not in world.once_linked:
        expect("the error of an expiry", outcome(os.setxattr, world.top / name, EXPIRES, b"1000000000"), None)
        require(eventually(lambda: not os.path.lexists(world.top / name)), "a key outlives its deadline", name)
        require_same("the tree after an expiry", world.tree(), without(world.before, name), EXACT)
