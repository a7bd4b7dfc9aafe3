"""What must hold after every step."""

from harness import ETCD_OPTIONS
from pairs.trees import CONTENT, agree, hard_linked, is_within
from pairs.world import eventually
from verdict import require


def timestamps_identify_values(world):
    """Otherwise a condition on a timestamp that was read with one value would pass for another."""
    shared = []
    for name, file in world.tree().items():
        if file.kind == "file" and file.timestamp not in world.given_timestamps:
            values = world.values[file.timestamp]
            if values and file.text not in values:
                shared.append(name)
            values.add(file.text)
    require(not shared, f"{world.label} gives one timestamp to two values", shared)


def mounts_protect_their_files(world):
    """A file beneath another mount may move with its parent, or change through another hard link."""
    linked = hard_linked(world.before)
    for name, file in world.beneath_mount().items():
        survives = any(agree(file, other, (*CONTENT, "mode")) for other in world.tree().values())
        require(survives or name in linked, f"{world.label} ignores a mount", name)


def changed_names(world):
    names = sorted(world.before.keys() | world.tree().keys())
    return [name for name in names if not agree(world.before.get(name), world.tree().get(name), CONTENT)]


def keys_of_event(line):
    paths = line.split(" ", 3)[3].split("\t")
    return [path.removeprefix("top/") for path in paths if path.startswith("top/")]


def changes_have_events(world):
    silent = set(changed_names(world))

    def all_are_reported():
        lines = (world.root / ".quorumfs/events").read_text().splitlines()
        keys = [key for line in lines[world.events_read :] for key in keys_of_event(line)]
        world.events_read = len(lines)
        silent.difference_update([name for name in silent if any(is_within(name, key) for key in keys)])
        return not silent

    require(eventually(all_are_reported), f"{world.label} gives no event", sorted(silent))


def check(world):
    timestamps_identify_values(world)
    mounts_protect_their_files(world)
    if not ETCD_OPTIONS:  # Each host has its own list of events.
        changes_have_events(world)
