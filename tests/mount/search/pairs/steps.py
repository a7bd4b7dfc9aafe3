"""Declares the steps of a history, and draws their arguments.

To add a command, write a function in one of the modules that feature_pairs.py lists:

    @step("put", "delete", arguments=lambda draw: [draw.name("file")])
    def change(world, way, key):

The search then draws steps such as ("change", "put", "d/a") among all others. The function runs the command with
`world.run`, passes the result to `refusals.has_succeeded`, and compares `world.tree()` with the tree that it expects
from `world.before`. It returns early if it does not apply, because shrinking may remove any step before it.
"""

import dataclasses
from typing import Callable

from pairs.trees import is_within

NAMES = "a b d e d/a d/b d/f e/a e/b e/f d/f/a e/f/a".split()


@dataclasses.dataclass
class Step:
    perform: Callable
    ways: tuple  # The values of the first argument, if any. A repeated one is drawn more often.
    arguments: Callable  # Returns the other arguments, given a Draw.
    is_drawn: bool  # Otherwise it is on no menu, and feature_pairs.py places it.

    def draw(self, draw, way=None):
        first = [way or draw.one(*self.ways)] if self.ways else []
        return self.perform.__name__, *first, *self.arguments(draw)


def step(*ways, arguments=lambda draw: [], is_drawn=True):
    return lambda function: Step(function, ways, arguments, is_drawn)


def steps_of(*modules):
    return {name: value for module in modules for name, value in vars(module).items() if isinstance(value, Step)}


class Draw:
    """Random arguments that suit the current tree."""

    def __init__(self, chance, world):
        self.chance, self.world = chance, world

    def one(self, *choices):
        return self.chance.choice(choices)

    def name(self, kind=None):
        """Returns a name that has just changed, an existing one of this kind, or sometimes any."""
        near = [name for name in NAMES if any(is_within(name, other) for other in self.world.recent)]
        existing = [name for name, file in self.world.before.items() if kind in (None, file.kind)]
        return self.chance.choice(self.one(near, near, existing, existing, NAMES) or NAMES)

    def two_names(self, kind):
        return self.name(kind), self.name(kind)

    def mark(self):
        """Returns the number of a recent mark, for `World.mark`."""
        return self.one(0, 1, 2)
