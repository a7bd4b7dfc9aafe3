"""The oracle of restarts.py: the states in which a restart may leave the files and the times of their directories."""

import itertools
import os

from verdict import require


class Model:
    """A state maps each path to its content."""

    def __init__(self):
        self.states = [{}]  # The last synced state, and all later ones.
        self.identities = [{}]  # For each state, a token per path, which a file keeps through writes and renames.
        self.has_lost_power = False
        self.dates = {}  # The second that the times of each directory have reached.
        self.dates_after_power_failure = {}

    @property
    def files(self):
        return self.states[-1]

    def change(self, changes, identities=()):
        """Records an acknowledged atomic change. A content of None removes the path."""
        self.states.append({path: data for path, data in (self.files | changes).items() if data is not None})
        known = self.identities[-1] | dict(identities)
        self.identities.append({path: known.get(path, object()) for path in self.files})

    def put(self, path, data):
        self.change({path: data}, {path: object()})

    def rename(self, old, new):
        self.change({old: None, new: self.files[old]}, {new: self.identities[-1][old]})

    def write(self, path, offset, data):
        old = self.files[path]
        self.change({path: old[:offset].ljust(offset, b"\0") + data + old[offset + len(data) :]})  # S23

    def name_changed(self, path, second):
        self.dates[os.path.dirname(path)] = second  # S107 and S136

    def synced(self):
        del self.states[:-1], self.identities[:-1]  # S3
        self.dates_after_power_failure = dict(self.dates)

    def lost_power(self):
        self.has_lost_power = True
        self.dates = dict(self.dates_after_power_failure)

    def check_files(self, found):
        allowed = self.states if self.has_lost_power else [self.files]  # S4 and S1
        for path in sorted(set(found).union(*allowed)):
            size, *sizes = (len(state[path]) if path in state else None for state in (found, *allowed))
            details = f"{path} has size {size}, and the allowed versions have {sizes}"
            require(any(found.get(path) == state.get(path) for state in allowed), "a file is wrong", details)
        if self.has_lost_power:
            self.check_moves(found)
        self.states.append(found)
        self.identities.append({path: object() for path in found})
        self.has_lost_power = False

    def check_moves(self, found):
        """S4: "After an unsynced move, the file has its old or its new path", so it has neither none nor both."""
        never_removed = set.intersection(*(set(tokens.values()) for tokens in self.identities))
        history = list(zip(self.states, self.identities))
        candidates = [{tokens[path] for state, tokens in history if state.get(path) == found[path]} for path in found]
        choices = map(set, itertools.product(*candidates))
        is_possible = any(len(choice) == len(found) and never_removed <= choice for choice in choices)
        require(is_possible, "a moved file has no path or several", f"the files are {sorted(found)}")

    def check_times(self, directory, status):
        lag = self.dates.get(directory, 0) - min(status.st_mtime, status.st_ctime)
        require(lag <= 0, "a directory has an old mtime or ctime", f"'{directory}' is at least {lag:.3f} s behind")
