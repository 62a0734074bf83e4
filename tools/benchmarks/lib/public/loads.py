"""Chooses the points to measure: the fixed steps of a ladder, or a search for each router's knee."""

import math
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Protocol

from .analysis import Goal, Knee
from .results import Point, Result, Setting
from .timing import estimate_s
from .workloads import WORKLOADS

LOADS_PER_DOUBLING = 4  # neighbouring loads differ by 19 %
DOUBLINGS_MAX = 6  # above and below the first load
# By these factors the load changes until the limit is crossed; the last one repeats. Rising is the more careful, since
# a load far beyond the knee costs the tool minutes.
STRIDES_UP, STRIDES_DOWN = (2, 2, 2, 4), (2, 2, 4)
NEAR = 2  # a TTFT within this factor of the limit is near the knee, so the next step is half as long
USUAL_POINTS = 4  # of a search: two that enclose the knee, and two between them

Results = Mapping[Point, Result]


class Loads(Protocol):
    def covers(self, point: Point) -> bool: ...

    def expected(self, results: Results) -> list[Point]: ...

    def choose(self, results: Results, taken: Collection[Point], left_s: float) -> Point | None: ...


def grid(workload: str, setting: Setting, factor: float) -> list[float]:
    """The loads that a search may take. All routers draw on the same, so that they meet at some."""
    reach, each = DOUBLINGS_MAX * LOADS_PER_DOUBLING, WORKLOADS[workload]
    steps = (each.ladder[1] * factor * 2 ** (rung / LOADS_PER_DOUBLING) for rung in range(-reach, reach + 1))
    return sorted({each.load(setting.scale, step) for step in steps})


def next_load(ttfts_s: dict[float, float], limit_s: float, loads: list[float]) -> float | None:
    """It lies between the highest load within the limit and the lowest beyond it. None ends the search."""
    knee = Knee.of(ttfts_s, limit_s)
    if knee.is_enclosed:
        aim = math.sqrt(knee.within * knee.beyond)
    else:
        last, strides = (knee.within, STRIDES_UP) if knee.within else (knee.beyond, STRIDES_DOWN)
        stride: float = strides[min(len(ttfts_s), len(strides)) - 1]
        if limit_s / NEAR < ttfts_s[last] < limit_s * NEAR:
            stride = math.sqrt(stride)
        aim = last * stride if knee.within else last / stride
    between = (load for load in loads if knee.within < load < knee.beyond)
    return min(between, key=lambda load: abs(math.log(load / aim)), default=None)


@dataclass(frozen=True)
class Ladder:
    points: list[Point]

    def covers(self, point: Point) -> bool:
        return point in self.points

    def expected(self, results: Results) -> list[Point]:
        return [point for point in self.points if point not in results]

    def choose(self, results: Results, taken: Collection[Point], left_s: float) -> Point | None:
        return next((point for point in self.expected(results) if point not in taken), None)


def _search_of(point: Point) -> Point:
    return replace(point, load=0)


@dataclass(frozen=True)
class Search:
    """One search for each workload, contender and run. The results are its whole state, so it resumes anywhere."""

    points: list[Point]  # the first of each search, unless another has already found a better load to begin with
    settings: dict[str, Setting]
    grids: dict[str, list[float]]
    goal: Goal
    jobs: int

    def covers(self, point: Point) -> bool:
        return _search_of(point) in map(_search_of, self.points)

    def _unfinished(self, results: Results) -> dict[Point, dict[float, float]]:
        """The next point of each search, with its TTFTs so far."""
        measured: dict[Point, dict[float, float]] = {_search_of(point): {} for point in self.points}
        for point, result in results.items():
            measured.get(_search_of(point), {})[point.load] = result.figures.ttft_s(self.goal.percentile)
        unfinished = {}
        for first in self.points:
            load: float | None = first.load
            if ttfts_s := measured[_search_of(first)]:
                load = next_load(ttfts_s, self.goal.ttft_s, self.grids[first.workload])
            elif begun := [each for each in measured if each.workload == first.workload and measured[each]]:
                own = [each for each in begun if each.contender == first.contender]
                knee = Knee.of(measured[(own or begun)[0]], self.goal.ttft_s)
                load = knee.within or knee.beyond
            if load:
                unfinished[replace(first, load=load)] = ttfts_s
        return unfinished

    def expected(self, results: Results) -> list[Point]:
        """A search's next point also stands for those that will follow it."""
        unfinished = self._unfinished(results)
        return [point for point, ttfts_s in unfinished.items() for _ in range(max(1, USUAL_POINTS - len(ttfts_s)))]

    def choose(self, results: Results, taken: Collection[Point], left_s: float) -> Point | None:
        """The least known knee goes first. A point must leave time for routers without a result to try its load.

        `taken` are running or have failed, and their searches wait.
        """
        busy = set(map(_search_of, taken))
        free = {point: each for point, each in self._unfinished(results).items() if _search_of(point) not in busy}
        for point in sorted(free, key=lambda point: (point.run, -Knee.of(free[point], self.goal.ttft_s).width)):
            rivals = (each for each in free if (each.workload, each.run) == (point.workload, point.run))
            owed = [replace(each, load=point.load) for each in rivals if not free[each]]
            if not free[point] or estimate_s([point, *owed], self.settings, self.jobs) <= left_s:
                return point
        return None
