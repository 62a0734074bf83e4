"""The points of the manual: the search of each rival's flags, and then only the loads that enclose each knee."""

import math
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from .. import tuning
from ..published import RUNS
from .analysis import GOAL, Knee
from .contenders import TITLES, Contender
from .loads import Results
from .results import Point, Result

CANDIDATES = {"smg": tuning.SMG, "dynamo": tuning.DYNAMO}
BASELINE = "round-robin"  # It shares nothing between routers, so one is enough.


@dataclass(frozen=True)
class Course:
    """Of one workload on the mockers."""

    ladder: tuple[float, ...]
    tuning_load: float  # near the knee of the best routers
    routers: tuple[int, ...] = (1,)


# Three routers run on the workloads with the most and the least reuse.
COURSES = {
    "shared-prefix": Course((3, 4.2, 6, 8.5, 11.5, 14.4, 17, 20, 25), 14.4, (1, 3)),
    "mooncake": Course((2.2, 3, 4, 5.2, 6.8, 9), 4.6, (1, 3)),
    "agentx": Course((6, 9, 13, 18, 25, 34, 46), 25),
    "generated-shared-prefix": Course((5, 7.2, 10.5, 15.5, 22, 31, 44, 62, 88), 36),
    "multi-round-qa": Course((1.6, 2.2, 3, 4.2, 5.7, 7.4, 9.6, 12.5), 6.6),
}


def tuning_of(workload: str, rival: Contender, results: Results) -> tuning.Tuning:
    """The lowest TTFT wins. Several routers have a search of their own, since other flags may suit them."""
    searched = workload, COURSES[workload].tuning_load, rival.name, rival.routers
    costs = {
        (point.contender.tuning, point.run): result.figures.ttft_s(GOAL.percentile)
        for point, result in results.items()
        if (point.workload, point.load, point.contender.name, point.contender.routers) == searched
    }
    title = workload if rival.routers == 1 else f"{workload} ({rival.routers} routers)"
    return tuning.Tuning(rival.kind, title, CANDIDATES[rival.name], costs)


def _walks(workload: str, contender: Contender, results: Results) -> Iterator[tuple[Point, bool]]:
    """The points that its runs still need at the least, and whether each can start now.

    A run moves along the ladder until two neighbours enclose its knee. Later runs begin at the knee of the first.
    """
    course, is_ready = COURSES[workload], True
    aim = course.ladder[1] if contender.name == BASELINE else course.tuning_load
    for run in range(1, RUNS + 1):
        points = {load: Point(workload, load, contender, run) for load in course.ladder}
        ttfts_s = {
            load: results[each].figures.ttft_s(GOAL.percentile) for load, each in points.items() if each in results
        }
        knee = Knee.of(ttfts_s, GOAL.ttft_s)
        near = (knee.load or knee.beyond) if ttfts_s else aim
        between = sorted((abs(math.log(load / near)), load) for load in points if knee.within < load < knee.beyond)
        for number, (_, load) in enumerate(between[: 1 if ttfts_s else 2]):
            yield points[load], is_ready and number == 0
        if run == 1:
            aim, is_ready = near, not between


@dataclass(frozen=True)
class Publication:
    """The results are its whole state, so it resumes anywhere."""

    entries: list[tuple[str, Contender]]  # workloads, and contenders with their defaults

    @staticmethod
    def of(
        workloads: Collection[str] = COURSES, names: Collection[str] = TITLES, routers: Collection[int] = (1, 3)
    ) -> "Publication":
        return Publication(
            [
                (workload, Contender(name, count))
                for workload in workloads
                for count in COURSES[workload].routers
                for name in names
                if count in routers and (count == 1 or name != BASELINE)
            ]
        )

    def tunings(self, results: Results) -> list[tuning.Tuning]:
        return [tuning_of(workload, each, results) for workload, each in self.entries if each.name in CANDIDATES]

    def _contenders(self, results: Results) -> Iterator[tuple[str, Contender]]:
        for workload, each in self.entries:
            yield workload, each
            if each.name in CANDIDATES and (flags := tuning_of(workload, each, results).winner()):
                yield workload, replace(each, tuning=flags)

    def reported(self, results: Results) -> list[Result]:
        shown = set(self._contenders(results))
        return [
            results[each] for each in sorted(results) if each.run <= RUNS and (each.workload, each.contender) in shown
        ]

    def _missing(self, results: Results) -> Iterator[tuple[Point, bool]]:
        for workload, each in self.entries:
            for flags, seed in tuning_of(workload, each, results).missing() if each.name in CANDIDATES else ():
                yield Point(workload, COURSES[workload].tuning_load, replace(each, tuning=flags), seed), True
        walks = (step for workload, each in self._contenders(results) for step in _walks(workload, each, results))
        yield from sorted(walks, key=lambda step: step[0].run)

    def covers(self, point: Point) -> bool:
        """--again keeps the searches, since another winner would need all of its runs."""
        return point.run <= RUNS and (point.workload, replace(point.contender, tuning="")) in self.entries

    def expected(self, results: Results) -> list[Point]:
        return [point for point, _ in self._missing(results)]

    def choose(self, results: Results, taken: Collection[Point], left_s: float) -> Point | None:
        return next((point for point, is_ready in self._missing(results) if is_ready and point not in taken), None)
