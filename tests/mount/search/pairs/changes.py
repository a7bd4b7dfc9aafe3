"""`put`, `delete`, `txn`, `import` and `session`, which must act as system calls do in a plain directory."""

import json
import os

from pairs import plain
from pairs.invariants import changed_names
from pairs.refusals import has_foreign_link, has_succeeded
from pairs.steps import NAMES, step
from pairs.trees import PLAIN, TIMESTAMP, describe, files, kind_of, overlap, parents, require_same
from pairs.world import acting_as
from verdict import outcome, require

OPTIONS = {"value": {}, "ttl": {"ttl": "1d"}, "mode": {"mode": "0600"}, "delete": {"delete": True}}
TRANSACTION_VALUE_MAX = 64 << 10


def new_timestamp(world):
    """Returns a timestamp that is higher than that of every key."""
    (world.root / "clock").write_text("now")
    timestamp = os.getxattr(world.root / "clock", TIMESTAMP)
    world.given_timestamps.add(timestamp)
    return int(timestamp)


def new_line(world, key, option, timestamp):
    line = {"key": key} | OPTIONS[option]
    if option != "delete":
        line["value"] = world.fresh()
    if timestamp:
        line["timestamp"] = str(timestamp)
    return line


def send(world, way, lines):
    """Runs the command that carries out the lines."""
    first = lines[0]
    if way == "session":
        return world.ask_session({"txn": lines}, world.user)
    if way != "put":
        flags = ["--timestamps=keep"] if "timestamp" in first else []
        return world.run(way, *flags, world.top, given="\n".join(map(json.dumps, lines)), user=world.user)
    flags = [f"--{name}={first[name]}" for name in ("ttl", "mode", "timestamp") if name in first]
    if "delete" in first:
        return world.run("delete", *flags, world.top / first["key"], user=world.user)
    return world.run("put", *flags, world.top / first["key"], "-", given=first["value"], user=world.user)


def reasons_to_refuse(world, way, lines, places):
    """`places` has the name to which each line's key leads through symbolic links."""
    tree, keys = world.before, [line["key"] for line in lines]
    inodes = {tree[name].inode for name in keys + places if name in tree}
    has_other_type = any(kind_of(tree, key) in ("directory", "symlink") for key in keys)
    is_below_file = any(kind_of(tree, parent) in ("file", "symlink") for key in keys for parent in parents(key))
    is_large = len(lines[0].get("value", "")) > TRANSACTION_VALUE_MAX
    return {
        "hard-link": inodes & world.once_linked and (way != "put" or "ttl" in lines[0]),
        "wrong-type": way != "put" and (has_other_type or is_below_file),
        "later-deletion": "timestamp" in lines[0],
        "transaction-limit": is_large and way in ("txn", "session"),
        "untrusted-link": has_foreign_link(world, world.user),
    }


def check_previous(world):
    """`previous` gives the value that the step has replaced, or nothing."""
    for name in changed_names(world)[:2]:
        old, found = world.before.get(name), world.tree()
        if old and old.kind == "file" and not old.expires and name in files(found):
            result = world.run("get", "--at", "previous", world.top / name)
            world.seen = found
            is_right = result.status != 0 or result.json()["value"] == old.text
            require(is_right, f"`previous` is wrong after {world.label}", name)


def check_tombstone(world, key, timestamp):
    world.run("put", "--timestamp", timestamp - 1, world.top / key, "<late>")
    require(not os.path.lexists(world.top / key), f"an older put undoes {world.label}", key)


def places_of(top, keys):
    return [os.path.relpath(os.path.realpath(top / key), top) for key in keys]


def draw_arguments(draw):
    first, second = draw.two_names("file")
    second = draw.one(second, second, "g/h/a")  # Its parents are usually missing.
    return draw.one(*OPTIONS, "delete"), draw.one("clock", "timestamp"), *draw.chance.sample([first, second], 2)


@step("put", "txn", "import", "session", arguments=draw_arguments)
def change(world, way, option, timing, *keys):
    keys = keys[:1] if way == "put" else sorted(set(keys))
    # In a session, a timestamp would be a condition.
    timestamp = new_timestamp(world) if timing == "timestamp" and way != "session" else None
    lines = [new_line(world, key, option, timestamp) for key in keys]
    with world.hindered():
        result = send(world, way, lines)

    top = world.new_plain()
    places = places_of(top, keys)
    keys_overlap = len(keys) > 1 and (overlap(*keys) or overlap(*places))
    with acting_as(world.user):
        errors = [error for line in lines if (error := outcome(plain.change, top, line))]
    reasons = reasons_to_refuse(world, way, lines, places)
    if not has_succeeded(world, result, reasons, is_possible=not errors and not keys_overlap):
        return

    if option != "delete":
        require(not errors, f"{world.label} does what a system call refuses", errors)
        for line in lines:
            require((world.top / line["key"]).read_text() == line["value"], f"{world.label} loses a value", line["key"])
        require_same(f"the tree after {world.label}", world.tree(), describe(top), PLAIN)
        check_previous(world)
    elif not keys_overlap:
        # The store may keep a tombstone without its missing parents.
        require_same(f"the tree after {world.label}", files(world.tree()), files(describe(top)), PLAIN)
        if timestamp:
            for key in keys:
                check_tombstone(world, key, timestamp)


def draw_ahead(draw):
    """A session joins lines only while their keys ascend within one directory, so most draws have such keys."""
    first, other = draw.two_names("file")
    siblings = [name for name in NAMES if os.path.dirname(name) == os.path.dirname(first)]
    run = sorted({first, *draw.chance.sample(siblings, min(3, len(siblings)))})
    return draw.one(*OPTIONS, "value"), *draw.one(run, run, [*run, other], [other, *run], run[::-1])


def replay(world, lines):
    """Returns a plain directory in which the lines have run, and the error of each."""
    top = world.new_plain()
    with acting_as(world.user):
        return top, [outcome(plain.change, top, line) for line in lines]


@step(arguments=draw_ahead)
def change_ahead(world, option, *keys):
    """Each line that is sent ahead to a session succeeds or fails by itself, in its turn."""
    lines = [new_line(world, key, option, None) for key in keys]
    with world.hindered():
        results = world.send_ahead([{"txn": [line]} for line in lines], world.user)

    applied = []
    for line, result in zip(lines, results):
        world.result = result
        top, errors = replay(world, [*applied, line])
        reasons = reasons_to_refuse(world, "session", [line], places_of(top, [line["key"]]))
        if has_succeeded(world, result, reasons, is_possible=not errors[-1], is_atomic=False):
            require(option == "delete" or not errors[-1], f"{world.label} does what a system call refuses", errors)
            applied.append(line)
    if not world.mounted_on:
        top, _ = replay(world, applied)
        # A tombstone may lack its parents, and a refused line may have created some.
        require_same(f"the tree after {world.label}", files(world.tree()), files(describe(top)), PLAIN)
