"""feature_cost.py: measures one task on one side, including the background work that it causes."""

import resource
import time
from collections.abc import Sequence
from dataclasses import dataclass

from feature_sides import Failed, Side, Step

SYNC_ROUNDS_S = 0.7  # Two sync rounds follow the last write.
IDLE_PERIOD_S = 0.06
IDLE_SHARE = 0.03
BUSY_LIMIT_S = 120


@dataclass(frozen=True)
class Task:
    """The steps of a measurement. Only `run` and its background work are measured."""

    run: Sequence[Step]
    check: Sequence[Step]  # These steps fail unless `run` has had its effect.
    prepare: Sequence[Step] = ()
    # These steps follow `prepare` and set the state of the caches. They must write nothing.
    caches: Sequence[Step] = ()
    has_tree: bool = True  # The side starts with $N small files in $M/t.
    pause_s: float = SYNC_ROUNDS_S  # The time within which the daemon starts its background work.
    unmounts: bool = False  # An unmount counts as background work. It stores access times, for example.
    later: Sequence[Step] = ()  # These steps do at once what the store would do days later. They are measured apart.


@dataclass(frozen=True)
class Cost:
    cpu_s: float  # The processor time of the clients and servers, with the background work.
    wall_s: float  # The time that the caller waits.
    later_cpu_s: float | None = None  # The processor time of the steps in Task.later.


def cpu_so_far(side: Side) -> float:
    """Returns the processor time of the running servers of `side`, and of all child processes that have ended."""
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    # This is the clock of clock_getcpuclockid(3), which Python lacks. The times in /proc have steps of 10 ms.
    running = sum(time.clock_gettime(~pid << 3 | 2) for pid in side.server_pids())
    return ended.ru_utime + ended.ru_stime + running


def await_idle(side: Side, pause_s: float) -> None:
    if side.defers_work:
        time.sleep(pause_s)
    deadline = time.monotonic() + BUSY_LIMIT_S
    while side.server_pids():
        before = cpu_so_far(side)
        time.sleep(IDLE_PERIOD_S)
        if cpu_so_far(side) - before < IDLE_PERIOD_S * IDLE_SHARE:
            return
        if time.monotonic() > deadline:
            raise Failed(f"the servers are still busy after {BUSY_LIMIT_S} s")


def later_cost_of(task: Task, side: Side) -> float:
    await_idle(side, SYNC_ROUNDS_S)
    before = cpu_so_far(side)
    side.perform(task.later)
    await_idle(side, SYNC_ROUNDS_S)
    return cpu_so_far(side) - before


def cost_of(task: Task, side: Side, units: float) -> Cost:
    """Starts `side`, and returns the mean cost of one of the `units` of `task`. No other side may be running."""
    side.start(task.has_tree)
    side.perform([*task.prepare, *task.caches, "sync --file-system ."])
    await_idle(side, SYNC_ROUNDS_S if task.prepare and Side.unmount not in task.caches else 0)

    cpu_before, began = cpu_so_far(side), time.perf_counter()
    side.perform(task.run)
    wall_s = time.perf_counter() - began
    await_idle(side, task.pause_s)
    if task.unmounts:
        side.unmount()
    cpu_s = cpu_so_far(side) - cpu_before

    if task.unmounts and (task.check or task.later):
        side.mount()
    side.perform(task.check)
    return Cost(cpu_s / units, wall_s / units, later_cost_of(task, side) / units if task.later else None)
