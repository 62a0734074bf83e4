"""From the results of runs: medians and spreads, the load within a TTFT limit, and where the default is behind."""

import math
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from ..contenders import DEFAULT, Contender
from ..store import Record
from .spread import Runs


@dataclass(frozen=True)
class Goal:
    percentile: float
    ttft_s: float


GOAL = Goal(90.0, 5.0)  # the default, and that of the manual


@dataclass(frozen=True)
class Loss:
    load: float | None  # None is the load within the limit
    measure: str
    ours: Contender
    our_runs: Runs
    rival: Contender
    rival_runs: Runs


def capacity(ttfts_s: dict[float, float], limit_s: float) -> float:
    """The load at which the TTFT first crosses the limit, with its logarithm interpolated between two loads.

    It is 0 if the lowest load is above the limit, and the highest load if none is.
    """
    within_load, within_s = 0.0, 0.0
    for load, ttft_s in sorted(ttfts_s.items()):
        if ttft_s > limit_s:
            if not within_s:
                return within_load
            return within_load + (load - within_load) * math.log(limit_s / within_s) / math.log(ttft_s / within_s)
        within_load, within_s = load, ttft_s
    return within_load


@dataclass(frozen=True)
class Knee:
    """Where the TTFT of one run first crosses the limit."""

    within: float  # the measured load below it, or 0
    beyond: float  # the measured load above it, or infinity
    load: float

    @staticmethod
    def of(ttfts_s: dict[float, float], limit_s: float) -> "Knee":
        beyond = min((load for load, ttft_s in ttfts_s.items() if ttft_s > limit_s), default=math.inf)
        return Knee(max((load for load in ttfts_s if load < beyond), default=0), beyond, capacity(ttfts_s, limit_s))

    @property
    def width(self) -> float:
        return self.beyond / self.within if self.within else math.inf

    @property
    def is_enclosed(self) -> bool:
        return math.isfinite(self.width)


class Comparison:
    """The results of one workload."""

    def __init__(self, results: list[Record], goal: Goal) -> None:
        self.goal = goal
        self.setting = results[0].setting
        self.is_searched = any(result.is_searched for result in results)
        self.loads = sorted({result.point.load for result in results})
        self.cells: dict[tuple[Contender, float], list[Record]] = defaultdict(list)
        for result in results:
            self.cells[result.point.contender, result.point.load].append(result)
        self.cells = dict(self.cells)
        named = {result.point.contender for result in results}
        self.contenders = sorted(named, key=lambda each: (each.routers, each.name != DEFAULT, each))

    def at(self, contender: Contender, load: float) -> list[Record]:
        return self.cells.get((contender, load), [])

    def knees(self, contender: Contender) -> list[Knee]:
        """On a fixed ladder, only runs that have all of it count, since a gap could hide the crossing."""
        by_run: dict[int, dict[float, float]] = defaultdict(dict)
        for load in self.loads:
            for result in self.at(contender, load):
                by_run[result.point.seed][load] = result.figures.ttft_s(self.goal.percentile)
        whole = [each for each in by_run.values() if self.is_searched or len(each) == len(self.loads)]
        return [Knee.of(each, self.goal.ttft_s) for each in whole]

    def capacity(self, contender: Contender) -> Runs | None:
        knees = self.knees(contender)
        return Runs.of(knee.load for knee in knees) if knees else None

    def _losses_at(self, ours: Contender, rival: Contender, load: float) -> Iterator[Loss]:
        """Only runs that both have at this load count, since seeds differ more than routers do."""
        common = {each.point.seed for each in self.at(ours, load)} & {each.point.seed for each in self.at(rival, load)}
        both = [[each for each in self.at(one, load) if each.point.seed in common] for one in (ours, rival)]
        for percentile in sorted({self.goal.percentile, 99}):
            mine, theirs = (Runs.of(each.figures.ttft_s(percentile) for each in results) for results in both)
            if mine.exceeds(theirs):
                yield Loss(load, f"TTFT p{percentile:g}, s", ours, mine, rival, theirs)
        mine, theirs = (Runs.of(each.figures.per_s for each in results) for results in both)
        if theirs.exceeds(mine):
            yield Loss(load, "responses/s", ours, mine, rival, theirs)
        mine, theirs = (Runs.of(each.figures.failed for each in results) for results in both)
        if mine.exceeds(theirs):
            yield Loss(load, "failed requests", ours, mine, rival, theirs)

    def losses(self) -> Iterator[Loss]:
        """The default is compared with the rivals that have as many routers."""
        for ours in (each for each in self.contenders if each.name == DEFAULT):
            for rival in (each for each in self.contenders if each != ours and each.routers == ours.routers):
                mine, theirs = self.capacity(ours), self.capacity(rival)
                if mine and theirs and theirs.exceeds(mine):
                    yield Loss(None, "load within the limit", ours, mine, rival, theirs)
                for load in self.loads:
                    yield from self._losses_at(ours, rival, load)
