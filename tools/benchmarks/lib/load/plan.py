"""Which points are missing: fixed ones, the trials of tuned rivals, and the steps of a search for each router's knee.

The records are a plan's whole state, so it resumes anywhere.
"""

import math
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from statistics import mean
from typing import NamedTuple

from .contenders import OFF, TUNED
from .cpu import BUSY_TO_START, CORES, START_GAP_S
from .fleets.fleet import Fleet
from .point import Pair, Point, Setting
from .reports.analysis import GOAL, Goal, Knee
from .store import Records
from .tuning import SEEDS, Tuning
from .workloads.workload import Workload

# By these factors the load changes until the limit is crossed; the last one repeats. Rising is the more careful, since
# a load far beyond the knee costs the tool minutes.
STRIDES_UP, STRIDES_DOWN = (2, 2, 2, 4), (2, 2, 4)
NEAR = 2  # a TTFT within this factor of the limit is near the knee, so the next step is half as long
USUAL_POINTS = 4  # of a search: two that enclose the knee, and two between them
POINT_CPU_S = 14  # on the mockers


class Setup(NamedTuple):
    """What the names in a point stand for."""

    workload: Workload
    fleet: Fleet
    setting: Setting


Setups = Mapping[Pair, Setup]


def next_load(ttfts_s: dict[float, float], limit_s: float, loads: list[float], is_walk: bool = False) -> float | None:
    """It lies between the highest load within the limit and the lowest beyond it. None ends the search."""
    knee = Knee.of(ttfts_s, limit_s)
    if knee.is_enclosed:
        aim = math.sqrt(knee.within * knee.beyond)
    else:
        last, strides = (knee.within, STRIDES_UP) if knee.within else (knee.beyond, STRIDES_DOWN)
        stride: float = 1 if is_walk else strides[min(len(ttfts_s), len(strides)) - 1]
        if limit_s / NEAR < ttfts_s[last] < limit_s * NEAR:
            stride = math.sqrt(stride)
        aim = last * stride if knee.within else last / stride
    between = (load for load in loads if knee.within < load < knee.beyond)
    return min(between, key=lambda load: abs(math.log(load / aim)), default=None)


def _with_flags(point: Point, flags: str) -> Point:
    return replace(point, contender=replace(point.contender, tuning=flags))


@dataclass(frozen=True)
class Plan:
    points: list[Point]  # in the order of measuring; a rival's flags may be TUNED
    setups: Setups = field(default_factory=dict)  # for estimates of time
    jobs: int = 1  # points at once; 0 is as many as the machine allows
    # The loads that a search may take, by workload. Its point is only the first, unless another has found a better one.
    grids: Mapping[str, list[float]] = field(default_factory=dict)
    goal: Goal = GOAL
    # With this, a search moves only to neighbouring loads, and later seeds begin at the first one's knee.
    is_walk: bool = False
    # With this, the points of one load run side by side, each on kept engines of its own, instead of taking turns.
    multiplies_fleets: bool = False

    def tunings(self, records: Records) -> list[Tuning]:
        trials = (Tuning.trial_of(point) for point in self.points if point.contender.tuning == TUNED)
        return [Tuning(trial, records) for trial in dict.fromkeys(trials)]

    def resolved(self, records: Records) -> dict[Point, Point]:
        """Each point with its winner in place of TUNED, which may be the defaults. One without a winner is left out."""
        winners = {each.trial: each.winner() for each in self.tunings(records)}
        flags = {
            point: winners[Tuning.trial_of(point)] if point.contender.tuning == TUNED else point.contender.tuning
            for point in self.points
        }
        return {point: _with_flags(point, won) for point, won in flags.items() if won is not None}

    def _line(self, point: Point) -> Point:
        """The points of one search have this in common."""
        return replace(point, load=0) if point.workload in self.grids else point

    def covered(self, records: Records) -> list[Point]:
        """The measured points, without the trials."""
        lines = set(map(self._line, self.resolved(records).values()))
        return [point for point in sorted(records) if self._line(point) in lines]

    def _unfinished(self, records: Records) -> dict[Point, dict[float, float]]:
        """The next point of each search, with its TTFTs so far. A fixed point is a search of one load."""
        firsts = {self._line(point): point for point in self.resolved(records).values()}
        measured: dict[Point, dict[float, float]] = {line: {} for line in firsts}
        for point, record in records.items():
            measured.get(self._line(point), {})[point.load] = record.figures.ttft_s(self.goal.percentile)
        unfinished = {}
        for line, first in firsts.items():
            load: float | None = first.load
            if ttfts_s := measured[line]:
                load = next_load(ttfts_s, self.goal.ttft_s, self.grids.get(first.workload, []), self.is_walk)
            elif first.workload in self.grids:
                begun = [each for each in measured if each.pair == first.pair and measured[each]]
                own = [each for each in begun if each.contender == first.contender]
                if guides := own if own or self.is_walk else begun:
                    knee = Knee.of(measured[guides[0]], self.goal.ttft_s)
                    load = knee.within or knee.beyond
            if load:
                unfinished[replace(first, load=load)] = ttfts_s
        return unfinished

    def _trials(self, records: Records) -> list[Point]:
        return [point for each in self.tunings(records) for point in each.missing()]

    def missing(self, records: Records) -> list[Point]:
        """A search's next point also stands for those that will follow it."""
        points = self._trials(records)
        for point, ttfts_s in self._unfinished(records).items():
            usual = 1 if point.workload not in self.grids else 2 if self.is_walk else USUAL_POINTS
            points += [point] * max(1, usual - len(ttfts_s))
        return points

    def _waits_for(self, point: Point, other: Point) -> bool:
        if point.contender.is_relative:
            return (other.pair, other.load, other.contender.name) == (point.pair, point.load, OFF)
        return self.is_walk and point.seed > 1 and self._line(other) == replace(self._line(point), seed=1)

    def ready(self, records: Records, taken: Collection[Point] = (), left_s: float = math.inf) -> Iterator[Point]:
        """The points that can start, in their order. `taken` are running or have failed, and their searches wait.

        The least known knee goes first. A point must leave time for routers without a result to try its load.
        """
        yield from (point for point in self._trials(records) if point not in taken)
        unfinished = self._unfinished(records)
        busy = {self._line(point) for point in taken if point.seed not in SEEDS}
        free = {point: each for point, each in unfinished.items() if self._line(point) not in busy}
        order = list(free)
        if self.grids:
            order.sort(key=lambda point: (point.seed, -Knee.of(free[point], self.goal.ttft_s).width))
        for point in order:
            if any(self._waits_for(point, other) for other in unfinished):
                continue
            rivals = (each for each in free if (each.pair, each.seed) == (point.pair, point.seed))
            owed = (replace(each, load=point.load) for each in rivals if not free[each])
            if not free[point] or math.isinf(left_s) or self.estimate_s([point, *owed]) <= left_s:
                yield point

    def estimate_s(self, points: list[Point]) -> float:
        """A repeated point stands for a search, whose points take turns."""
        each_s = []
        for point, count in Counter(points).items():
            workload, _, setting = self.setups[point.pair]
            each_s.append(workload.timing(point, setting).total_s * count)
        if self.jobs or not points:
            return max([sum(each_s) / max(1, self.jobs), *each_s])
        return max(POINT_CPU_S / (len(CORES) * BUSY_TO_START), START_GAP_S) * len(points) + mean(each_s)
