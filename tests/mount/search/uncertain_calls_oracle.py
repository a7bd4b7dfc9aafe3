"""The oracle of uncertain_calls.py. It follows the set of all states that one client's calls and their results allow.

- A call that succeeded took effect once, at that point.
- A refused call changed nothing (S59).
- A call that timed out or was killed takes effect at most once, at any later point. It does not do so after a later
  successful change of the same name or data (S66, S131), nor after the store has become idle.

An *entry* is (directory, name). A file or directory is identified by a string that names the call that has made it.
An *effect* is an atomic change: the name of a method of State, and its arguments.
"""

import typing

from verdict import Fault, Unjudged

REFUSED, UNCERTAIN = ("EHOSTDOWN",), ("ETIMEDOUT", "killed")
FAULT_ERRORS = REFUSED + UNCERTAIN
READS = "cat", "ls", "stat", "fd read", "tree"
REDIRECTIONS = ">", ">>", ": >", "w+"
ROOT = "root"
MAX_STATES = 20000


class Call(typing.NamedTuple):
    kind: str
    target: object  # A path, or the slot of a descriptor if the kind begins with "fd".
    argument: object = None
    result: object = None  # The name of an error is the only result that is a string.
    has_opened: bool = False  # The `open` of a redirection has succeeded.
    began: float = 0
    ended: float = 0
    is_disturbed: bool = False  # The store may have been unable to write during the call or just after it.
    is_embedded: bool = False


class File(typing.NamedTuple):
    data: bytes | None  # None for a directory.
    mode: int
    was_linked: bool = False
    lost_name_late: bool = False


class Pending(typing.NamedTuple):
    """An effect of an uncertain call that has not happened yet."""

    call: int
    position: int
    effect: tuple
    subjects: frozenset


class Impossible(Exception):
    """An effect fails with the error args[0]."""


def need(condition, error):
    if not condition:
        raise Impossible(error)


class State:
    def __init__(self, names=(), files=(), fds=(), stale_fds=(), pending=(), late_names=()):
        self.names, self.files, self.fds = dict(names), dict(files), dict(fds)
        self.stale_fds, self.pending = frozenset(stale_fds), frozenset(pending)
        self.late_names = frozenset(late_names)  # The entries that late renames have made.

    def copy(self, **changes):
        return State(**vars(self) | changes)

    def key(self):
        tables = (frozenset(table.items()) for table in (self.names, self.files, self.fds))
        return *tables, self.stale_fds, self.pending, self.late_names

    def entry(self, path):
        parent, _, name = path.rpartition("/")
        return self.names.get((ROOT, parent)) if parent else ROOT, name

    def find(self, target):
        if isinstance(target, int):
            return self.fds[target]
        return ROOT if target == "." else self.names.get(self.entry(target))

    def children(self, directory):
        return sorted(name for parent, name in self.names if parent == directory)

    def links(self, file):
        return list(self.names.values()).count(file)

    def may_lose_name(self, file):
        """Returns whether an uncertain call has taken a name from the file, or may still do so."""
        uncertain = (entry for late in self.pending for entry in entries_in(late.effect))
        return self.files[file].lost_name_late or file in map(self.names.get, uncertain)

    def update(self, file, **fields):
        self.files[file] = self.files[file]._replace(**fields)

    def read(self, kind, file):
        if file is None:
            return "ENOENT"
        if kind == "ls":
            return self.children(file)
        if kind == "tree" and (file == ROOT or self.files[file].data is None):
            return {name: self.read(kind, self.names[file, name]) for name in self.children(file)}
        data = self.files[file].data
        status = len(data), self.files[file].mode, self.links(file)
        return {"stat": status, "tree": (data, *status)}.get(kind, data)

    def after(self, effects):
        """Returns the resulting state and None, or None and the name of an error."""
        state = self.copy()
        try:
            for name, *arguments in effects:
                for directory, _ in entries_in(arguments):
                    need(directory == ROOT or state.links(directory), "ENOENT")
                need(entries_in(arguments) or arguments[0] in state.files, "ENOENT")
                getattr(state, name)(*arguments)
        except Impossible as error:
            return None, error.args[0]
        return state, None

    # ---- Effects ----

    def create(self, entry, file, data):
        need(entry not in self.names, "EEXIST")
        self.names[entry], self.files[file] = file, File(data, 0o644)

    def link(self, entry, file):
        need(self.links(file), "ENOENT")
        need(entry not in self.names, "EEXIST")
        self.names[entry] = file
        self.update(file, was_linked=True)

    def remove(self, entry):
        need(entry in self.names, "ENOENT")
        need(not self.children(self.names.pop(entry)), "ENOTEMPTY")

    def delete(self, entry):
        self.names.pop(entry, None)

    def rename(self, source, target):
        need(source in self.names, "ENOENT")
        if self.names[source] != self.names.get(target):
            need(not self.children(self.names.get(target)), "ENOTEMPTY")
            self.names[target] = self.names.pop(source)

    def put(self, entry, file, data):
        old = self.names.get(entry)
        if old and self.files[old].was_linked:  # S128
            self.update(old, data=data)
            self.stale_fds |= {slot for slot, opened in self.fds.items() if opened == old}
        else:  # S44
            self.names[entry], self.files[file] = file, File(data, self.files[old].mode if old else 0o644)

    def chmod(self, file, mode):
        self.update(file, mode=mode)

    def replace(self, file, data):
        self.update(file, data=data)

    def append(self, file, data):
        self.replace(file, self.files[file].data + data)

    def write(self, file, data):
        self.replace(file, data + self.files[file].data[len(data) :])

    def truncate(self, file, size):
        self.replace(file, self.files[file].data[:size].ljust(size, b"\0"))


def entries_in(effect):
    return [argument for argument in effect if isinstance(argument, tuple)]


def effects_of(state, number, call):
    """Returns the effects of a change, with its paths resolved in `state`."""
    kind, target, argument = call[:3]
    file, new = state.find(target), f"file {number}"
    entry = None if kind.startswith("fd") else state.entry(target)
    if kind in REDIRECTIONS:
        creation = [] if file else [("create", entry, new, b"")]
        truncation = [] if kind == ">>" else [("replace", file or new, b"")]
        write = [] if kind == ": >" else [("append" if kind == ">>" else "replace", file or new, argument)]
        return creation + truncation + write
    match kind:
        case "create" | "mkdir":
            return [("create", entry, new, b"" if kind == "create" else None)]
        case "put" if entry[0] is None:
            parent = f"directory {number}"
            return [("create", (ROOT, target.split("/")[0]), parent, None), ("put", (parent, entry[1]), new, argument)]
        case "put":
            return [("put", entry, new, argument)]
        case "rm" | "rmdir" | "delete":
            return [("delete" if kind == "delete" else "remove", entry)]
        case "mv":
            return [("rename", entry, state.entry(argument))]
        case "ln":
            return [("link", state.entry(argument), file)]
    return [(kind.removeprefix("fd "), file, argument)]


def subjects_of(state, effect):
    """Returns what an effect changes: entries, the data of a file, or its mode."""
    name, first = effect[:2]
    if name == "put" and first in state.names:
        return frozenset([first, ("data", state.names[first])])
    return frozenset(entries_in(effect) or [("mode" if name == "chmod" else "data", first)])


def with_pending(state, number, effects):
    added = {Pending(number, i, effect, subjects_of(state, effect)) for i, effect in enumerate(effects)}
    return state.copy(pending=state.pending | added)


def closure(states):
    """Adds the states that result if uncertain calls take effect now."""
    seen = {state.key(): state for state in states}
    unexplored = list(seen.values())
    while unexplored:
        state = unexplored.pop()
        for late in state.pending:
            later, error = state.after([late.effect])
            if error:
                continue
            for entry in state.names.keys() & entries_in(late.effect):
                later.update(state.names[entry], lost_name_late=True)
            if late.effect[0] == "rename" and late.effect[2] not in state.names:
                later.late_names |= {late.effect[2]}
            later.pending -= {other for other in state.pending if other.call == late.call and other[:2] <= late[:2]}
            if seen.setdefault(later.key(), later) is later:
                unexplored.append(later)
        if len(seen) > MAX_STATES:
            raise Unjudged
    return seen.values()


# Each of the following functions yields the states that can follow `state`, given the call and its result.


def after_read(state, call):
    file = state.find(call.target)
    expected = state.read(call.kind, file)
    if call.kind == "tree":  # The store is idle.
        if call.result == expected:
            yield state.copy(pending=())
    elif call.result == expected or call.result in FAULT_ERRORS:
        yield state
    else:
        is_emptied = any(late.effect == ("replace", file, b"") for late in state.pending)
        if call.kind == "stat" and is_emptied and call.result == (0, *expected[1:]):
            yield state  # S49: a deferred truncation shows as size 0.
        # As on ext4, another call can take effect between the lookup and the read.
        yield from (later for later in closure([state]) if later.read(call.kind, file) == call.result)


def after_open(state, call):
    file = state.find(call.target)
    if call.result is None and file:
        yield state.copy(fds=state.fds | {call.argument: file})
    elif call.result in FAULT_ERRORS or (call.result == "ENOENT" and not file):
        yield state


def after_failure(state, number, call):
    effects = effects_of(state, number, call)
    if call.has_opened:  # `open` has stored a new file (S52), and the truncation of a read-write open (S55).
        done = (effects[0][0] == "create") + (call.kind == "w+")
        state, error = state.after(effects[:done])
        effects = effects[done:]
        if error:
            return
    elif call.kind in (">", ">>", "w+") and call.result != "killed":
        effects.pop()  # The client has not tried to write.
    if call.result in UNCERTAIN:
        yield with_pending(state, number, effects)
    elif call.result in REFUSED:
        # Only the last step was refused. A truncation (S53), or a directory that `put` has made, may remain.
        yield with_pending(state, number, effects[:-1] if call.has_opened or call.kind == "put" else [])
    elif not call.has_opened and state.after(effects[:1])[1] == call.result:
        yield state
    elif call.result == "ENOENT" and not call.has_opened:
        # As on ext4, a rename can replace the directory after its lookup.
        directories = {directory for effect in effects[:1] for directory, _ in entries_in(effect)} - {ROOT, None}
        # Like `mkdir -p` and `>` on ext4, a put also fails if its directory is moved away in between.
        had_parent = call.kind == "put" and state.entry(call.target)[0]
        for later in closure([state]):
            if not all(map(later.links, directories)) or (had_parent and later.entry(call.target)[0] is None):
                yield later


def after_success(state, number, call):
    effects = effects_of(state, number, call)
    if call.kind == "delete" and state.entry(call.target)[0] is None:
        yield state
    if call.kind == ": >" and call.is_disturbed and state.find(call.target):
        yield with_pending(state, number, effects)  # S48: a failure at `close` is only logged.
    later, error = state.after(effects)
    if error:
        return
    subjects = {subject for effect in effects for subject in subjects_of(state, effect)}
    if call.kind in (*REDIRECTIONS, "truncate"):
        subjects.add(state.entry(call.target))
    elif call.kind == "mv" and state.find(call.target) == state.find(call.argument):
        subjects.clear()  # A rename between two links of a file does nothing.
    overtaken = {late for late in later.pending if late.subjects & subjects}
    yield later.copy(pending=later.pending - overtaken)


def successors(state, number, call):
    if call.kind.startswith("fd"):
        is_stale = call.target in state.stale_fds
        if call.result in ("ESTALE", "ENOENT") and (is_stale or state.may_lose_name(state.find(call.target))):
            yield state  # S128 and S66
        if is_stale and call.kind in ("fd read", "fd chmod"):
            yield state  # S128: the descriptor keeps the old value, which this model does not follow.
        if is_stale and call.result is None and call.kind != "fd chmod":
            return
    elif call.result == "ENOENT" and call.is_embedded and call.is_disturbed and not call.has_opened:
        if state.entry(call.target) in state.late_names:
            yield state  # S137: "the kernel can miss the new name for a moment".
    if call.kind in READS:
        yield from after_read(state, call)
    elif call.kind.startswith("open"):
        yield from after_open(state, call)
    else:
        yield from (after_failure if call.result else after_success)(state, number, call)


def describe(call):
    result = (
        f"{'ok' if call.result is None else call.result}{' after the open' * bool(call.has_opened and call.result)}"
    )
    words = " ".join(str(word) for word in call[:3] if word is not None)
    return f"{call.began:6.2f} to {call.ended:6.2f} s: {words} -> {result}"


def possible_states(history):
    """Returns the states that can follow the calls, or raises a Fault at the first call that no state explains."""
    states = [State()]
    for number, call in enumerate(history):
        states = [later for state in closure(states) for later in successors(state, number, call)]
        if not states:
            uncertain = next((earlier.kind for earlier in history if earlier.result in UNCERTAIN), None)
            kind = f"no state explains `{call.kind}`" + (f" after an uncertain `{uncertain}`" if uncertain else "")
            raise Fault(kind, "".join(f"\n{'!' if other is call else ' '} {describe(other)}" for other in history))
    return states
