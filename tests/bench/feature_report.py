"""feature_report.py: turns the measurements of features.py into means, ratios and a table."""

import statistics
from dataclasses import dataclass, field

import report
from feature_cost import Cost
from feature_rows import ETCD_ITSELF, PASSTHROUGH

OURS, BEFORE = "quorumfs", "before"


@dataclass
class Result:
    """The measurements of one row on one engine at one size."""

    row: str
    engine: str
    size: int
    size_unit: str
    unit: str
    rounds: dict[str, list[Cost]] = field(default_factory=dict)  # The keys are OURS, BEFORE and the names of peers.

    def cpu_s(self, name: str = OURS) -> float:
        return statistics.fmean(cost.cpu_s for cost in self.rounds[name])

    def wall_s(self, name: str = OURS) -> float:
        return statistics.fmean(cost.wall_s for cost in self.rounds[name])

    def later_cpu_s(self) -> float | None:
        costs = [cost.later_cpu_s for cost in self.rounds[OURS] if cost.later_cpu_s is not None]
        return statistics.fmean(costs) if costs else None

    def fastest_peer(self) -> str:
        return min((name for name in self.rounds if name not in (OURS, BEFORE)), key=self.cpu_s)

    def ratio(self, name: str) -> float | None:
        return self.cpu_s() / self.cpu_s(name) if name in self.rounds else None

    def badness(self) -> float:
        """Returns the ratio to the other build if there is one, and otherwise that to the fastest peer."""
        return self.ratio(BEFORE) or self.ratio(self.fastest_peer()) or 0


def growth(result: Result, results: list[Result]) -> float | None:
    """Returns the cost of a unit as a multiple of its cost at the smaller size."""
    for other in results:
        if (other.row, other.engine) == (result.row, result.engine) and other.size < result.size:
            return result.cpu_s() / other.cpu_s()
    return None


def spread(result: Result) -> str:
    """Returns the lowest and highest ratio to the other build in a round."""
    ratios = [ours.cpu_s / other.cpu_s for ours, other in zip(result.rounds[OURS], result.rounds.get(BEFORE, []))]
    return f"{min(ratios):.2f}..{max(ratios):.2f}" if len(ratios) > 1 else ""


def cells(result: Result, results: list[Result]) -> dict[str, str]:
    peer, later_s = result.fastest_peer(), result.later_cpu_s()
    return {
        "row": result.row,
        "engine": result.engine,
        "size": f"{result.size:,} {result.size_unit}",
        "each": result.unit,
        "CPU µs": report.number(result.cpu_s() * 1e6),
        "later µs": report.number(later_s and later_s * 1e6),
        "wall µs": report.number(result.wall_s() * 1e6),
        "fastest peer": peer,
        "CPU ×": report.number(result.ratio(peer)),
        "wall ×": report.number(result.wall_s() / result.wall_s(peer)),
        "× passthrough": report.number(result.ratio(PASSTHROUGH)),
        "× etcd": report.number(result.ratio(ETCD_ITSELF)),
        "growth": report.number(growth(result, results)),
        "× before": report.number(result.ratio(BEFORE)),
        "range": spread(result),
    }


def print_results(results: list[Result], worst_first: bool) -> None:
    """Prints a table without the columns that would be empty."""
    ordered = sorted(results, key=Result.badness, reverse=True) if worst_first else results
    rows = [cells(result, results) for result in ordered]
    heads = [head for head in rows[0] if any(row[head] for row in rows)]
    print("Means for one unit. CPU includes the servers and their background work. Below 1×, quorumfs is faster.\n")
    report.print_table([[row[head] for head in heads] for row in rows], heads)
