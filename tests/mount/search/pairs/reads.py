"""The ways to read a tree, which must agree with system calls."""

import contextlib
import json
import os

from harness import ETCD_OPTIONS
from pairs.refusals import has_succeeded
from pairs.steps import NAMES, step
from pairs.trees import ATTRIBUTES, CONTENT, EXACT, File, Text, describe, files, require_same
from pairs.world import SECOND_USER, acting_as, mounted
from verdict import expect, outcome, require

LISTED = (*CONTENT, "expires")


def tree_of(entries):
    tree = {}
    for entry in entries:
        text = Text(entry["value"]) if "value" in entry else None
        tree[entry["key"]] = File(kind=entry.get("type", "file"), text=text, expires="expires" in entry)
    return tree


def printed_tree(result):
    return tree_of(map(json.loads, result.output.splitlines()))


def unreadable_names(world):
    rights = {"file": os.R_OK, "directory": os.R_OK | os.X_OK}
    with acting_as(world.user):
        return [
            name
            for name, file in world.before.items()
            if file.kind in rights and not os.access(world.top / name, rights[file.kind], effective_ids=True)
        ]


@step("get", "read-only", "session")
def read(world, way):
    """Reads the current tree. A user gets exactly the values that system calls give to that user."""
    if way == "session":
        result = world.ask_session({"get": ".", "recursive": True}, world.user)
        found = tree_of(result.json().get("entries", []))
    else:
        with mounted("--bind", "-o", "ro", world.root, world.root) if way == "read-only" else contextlib.nullcontext():
            result = world.run("get", "--recursive", world.top, user=world.user)
        found = printed_tree(result)
    hidden = unreadable_names(world)
    leaked = [name for name in hidden if found.get(name, File()).kind == "file"]
    require(not leaked, f"{world.label} shows a value without permission", leaked)
    if has_succeeded(world, result, is_possible=not hidden):
        require_same(world.label, found, world.before, LISTED)


@step(arguments=lambda draw: [draw.name("file")])
def read_replicas(world, name):
    """The highest timestamp of any node is that of the key's value."""
    file = world.before.get(name)
    if ETCD_OPTIONS or not file or file.kind != "file":
        return
    result = world.run("get", "--replicas", world.top / name)
    if has_succeeded(world, result):
        newest = max((int(node["timestamp"] or 0), node["holds"]) for node in result.json()["nodes"])
        expect("the newest replica", newest, (int(file.timestamp), "value"))


def readable_files(world, top):
    """Returns the files of the tree that the second user can read below `top`."""
    names = [name for name, file in world.before.items() if file.kind == "file"]
    with acting_as(SECOND_USER):
        return [name for name in names if os.access(top / name, os.R_OK, effective_ids=True)]


@step()
def sync(world):
    """The local copy has the tree's content, and its files have the same readers as their keys."""
    local = world.home / f"local-{world.user}"
    local.mkdir(0o755, exist_ok=True)
    os.chown(local, world.user, world.user)
    published = outcome(os.readlink, local / "current")
    with world.hindered():
        result = world.run("sync", "--once", world.top, local, user=world.user)
    hidden = unreadable_names(world)
    if result.status != 0:
        expect("the copy after a refusal", outcome(os.readlink, local / "current"), published)
    if has_succeeded(world, result, {"empty-source": not files(world.before)}, is_possible=not hidden):
        require(not hidden, "sync publishes a tree without permission", hidden)
        require_same(world.label, describe(local / "current"), world.before, CONTENT)
        expect("the readable copies", readable_files(world, local / "current"), readable_files(world, world.top))


def read_plainly(world, name):
    """Returns the value that system calls give to the user, None for an absent name, or else their error."""
    try:
        with acting_as(world.user):
            return Text((world.top / name).read_text())
    except FileNotFoundError:
        return None
    except OSError as error:
        return error


@step()
def read_ahead(world):
    """Sends a get for each name ahead. One that fails makes the session run all singly, so the first round has none."""
    expected = {name: read_plainly(world, name) for name in NAMES}
    readable = [name for name in NAMES if not isinstance(expected[name], OSError)]
    for names in readable, NAMES:
        for name, result in zip(names, world.send_ahead([{"get": name} for name in names], world.user)):
            world.result = result
            if has_succeeded(world, result, is_possible=name in readable):
                require(name in readable, f"{world.label} reads what a system call refuses", name)
                found = [(entry["key"], entry.get("value")) for entry in result.json()["entries"]]
                expect(f"a reply of {world.label}", found, [(name, expected[name])])


def check_get(world, mark):
    result = world.run("get", "--recursive", "--at", mark.at, world.top)
    if has_succeeded(world, result, {"several-versions": mark.is_time, "no-version": mark.is_time}):
        require_same(world.label, printed_tree(result), mark.tree, LISTED)


def check_view(world, mark):
    """The directory of a time may be absent, but it must not show another state."""
    view = world.view_of(mark)
    if not mark.is_time or view.parent.exists():
        require_same(world.label, describe(view) if view.exists() else {}, mark.tree, EXACT)


def check_before(world, mark):
    """before/TIME leads to the newest snapshot up to that time, and agrees with at/TIME wherever that exists."""
    control = world.root / ".quorumfs"
    before, at = control / "before" / mark.at, control / "at" / mark.at
    if at.exists():
        require(before.exists(), f"{world.label} lacks a time that at/ has", mark.at)
        require_same(world.label, describe(before / "top") if (before / "top").exists() else {}, mark.tree, EXACT)
    elif not ETCD_OPTIONS:
        found = before.resolve().name if before.exists() else None
        snapshots = json.loads((control / "status.json").read_text())["snapshots"]
        earlier = [snapshot["name"] or snapshot["time"] for snapshot in snapshots if snapshot["time"] <= mark.at]
        expect(f"the snapshot of {world.label}", found, earlier[-1] if earlier else None)


def check_diff(world, mark):
    """Every name that `diff` does not list is unchanged."""
    result = world.run("diff", mark.at, "--", world.top)
    if has_succeeded(world, result):
        paths = [change.get(member) for change in result.json()["changes"] for member in ("path", "old_path")]
        listed = {os.path.relpath(path, world.top) for path in paths if path} - {"."}
        require_same(world.label, world.before, mark.tree, ATTRIBUTES, listed)


@step("get", "view", "before", "diff", arguments=lambda draw: [draw.mark()])
def read_past(world, way, number):
    mark = world.mark(number, is_time=True if way == "before" else None)
    if not mark:
        return
    if way == "view":
        check_view(world, mark)
    elif way == "before":
        check_before(world, mark)
    elif way == "get":
        check_get(world, mark)
    elif way == "diff" and not mark.is_time:  # For a time, it takes the snapshot before.
        check_diff(world, mark)
