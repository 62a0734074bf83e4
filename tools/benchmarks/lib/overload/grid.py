"""The points that a table needs: each contender under each load with each seed, and the searches of tuned rivals."""

import itertools
from dataclasses import dataclass

from ..run import BenchmarkError
from ..tuning import Tuning
from .contenders import OFF, TITLES, TUNED, VARIANTS
from .kept import Point, Records
from .part import Part
from .results import Results
from .targets import is_relative


@dataclass(frozen=True)
class Grid:
    part: Part
    loads: tuple[str, ...]
    contenders: tuple[str, ...]
    seeds: range

    def tunings(self, records: Records) -> dict[str, Tuning]:
        """By router. The highest throughput wins, and a run with failures has none."""
        tunings, load = {}, self.part.tuning_load
        for router in (name.removesuffix(TUNED) for name in self.contenders if name.endswith(TUNED)):
            costs = {
                (point.tuning, point.seed): 0 if record.failures else -record.players["turns"].per_s
                for point, record in records.items()
                if (point.load, point.router) == (load, router)
            }
            tunings[router] = Tuning(TITLES[router], self.part.title(load), self.part.candidates[router], costs)
        return tunings

    def trials(self, records: Records) -> list[Point]:
        tunings = self.tunings(records).items()
        return [Point(self.part.tuning_load, router, *trial) for router, each in tunings for trial in each.missing()]

    def _cells(self, records: Records) -> dict[tuple[str, str], list[Point]]:
        """A rival whose defaults have won has the same points in two cells. One that is still searched has none."""
        tuned = {router + TUNED: (router, each.winner()) for router, each in self.tunings(records).items()}
        cells = {}
        for load, name in itertools.product(self.loads, self.contenders):
            router, flags = tuned.get(name) or VARIANTS.get(name, (name, ""))
            if flags is not None:
                cells[load, name] = [Point(self.part.same_as(load, router), router, flags, seed) for seed in self.seeds]
        return cells

    def points(self, records: Records) -> list[Point]:
        return list(dict.fromkeys(point for points in self._cells(records).values() for point in points))

    def missing(self, records: Records) -> list[Point]:
        """Those that can be measured now. Searches go first, and targets wait for the `off` that they depend on."""
        points = [point for point in self.points(records) if point not in records]
        if any(point.router == OFF for point in points):
            points = [point for point in points if not is_relative(point.router)]
        return self.trials(records) + sorted(points, key=lambda point: point.seed)

    def results(self, records: Records) -> Results:
        if missing := self.missing(records):
            raise BenchmarkError(
                f"there is no run of {missing[0].router} at {missing[0].load} with the seed {missing[0].seed}: "
                "measure it, or narrow --routers, --loads and --runs"
            )
        conditions = [records[point].conditions for point in self.points(records)]
        if len({(each.seconds, each.flags) for each in conditions}) > 1:
            raise BenchmarkError("these points differ in --seconds or --flags: measure all in the same way")
        return Results({cell: [records[point] for point in points] for cell, points in self._cells(records).items()})
