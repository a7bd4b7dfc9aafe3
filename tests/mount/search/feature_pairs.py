"""Crosses every command with every feature: links, renames, deadlines, ACLs, undo, inner mounts, restarts, large
values, equal timestamps, a second user and, over etcd, a second host.

Each step is judged by itself, from the trees before and after it. A system call or a change of keys must act as the
same system calls do in a plain directory. Any other command must give a tree that the store has shown before. A refusal
must state a reason that applies, and all ways to read must agree. pairs/steps.py says how a new command joins.

$WITHOUT leaves out the steps that contain one of its words, as in WITHOUT='session twins'.
"""

import os

from harness import ETCD_OPTIONS, Trial, search
from pairs import calls, changes, circumstances, clones, invariants, reads, undo
from pairs.steps import Draw, steps_of
from pairs.world import World, program_for_all_users

STEPS = steps_of(calls, changes, circumstances, clones, reads, undo)
LENGTH = 24
WITHOUT = set(os.environ.get("WITHOUT", "").split())


def choose_menu(draw):
    """Returns the few kinds of step that one history uses, so that these meet often ("swarm testing").

    Each is a pair of a step and its way, or None for any way.
    """
    system_calls = [(STEPS["call"], way) for way in calls.CALLS]
    others = [(step, None) for name, step in STEPS.items() if step.is_drawn and name != "call"]
    menu = draw.chance.sample(system_calls, 4) + draw.chance.sample(others, 3)
    menu.append((STEPS["call"], draw.one("rename", "swap", "link", "symlink", "remove")))
    menu += [(STEPS[name], None) for name in draw.chance.sample(["change", "clone", "restore"], 2)]
    return menu


class Pairs(Trial):
    shrinks = True
    fixture = program_for_all_users

    def __init__(self, program):
        super().__init__()
        self.world = World(self, program)

    def choose(self, chance):
        draw = Draw(chance, self.world)
        menu = choose_menu(draw)
        yield "begin", draw.one(*(way for way in STEPS["begin"].ways if way not in WITHOUT))
        settings = [STEPS[name] for name in ("become", "use_values", "hinder") if chance.random() < 0.35]
        for number in range(LENGTH):
            if number == 3:
                yield "mark", "name"
            for setting in settings:
                if chance.random() < 0.3:
                    yield setting.draw(draw)
            step, way = draw.one(*menu)
            yield step.draw(draw, way)
            if ETCD_OPTIONS and chance.random() < 0.3:
                yield ("other_host",)

    def perform(self, name, *arguments):
        if WITHOUT & {name, *arguments}:
            return
        step, world = STEPS[name], self.world
        world.begin_step(f"{name} {arguments[0]}" if step.ways else name)
        step.perform(world, *arguments)
        invariants.check(world)
        world.end_step(arguments)

    def finish(self):
        # Whether a time can be restored depends on the automatic snapshots, so no random step follows that.
        self.perform("read_past", "before", 0)
        self.perform("restore", "time", 0, "")
        self.perform("restore", "restore", -1, "")


if __name__ == "__main__":
    search(Pairs, "each command is right together with each feature", histories=4 if ETCD_OPTIONS else 64, jobs=2)
