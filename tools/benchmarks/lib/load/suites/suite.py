"""A suite is a table of named loads of our own agents. This measures what a choice of them lacks, and reports it."""

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from ...run import BIN, BenchmarkError
from ...table import markdown
from .. import tuning
from ..contenders import RIVALS, Contender
from ..fleets.fleet import Fleet
from ..plan import Plan, Setup
from ..point import Pair, Point, Setting
from ..reports import manual
from ..reports.tables import Columns, Grid, row_for_each
from ..reports.text import duration, paragraph
from ..runner import Runner
from ..schedule import Schedule, site_of
from ..store import RESULTS, Records, Store
from ..workloads.own import OwnClients

LOGS = Path("build/load/logs")


@dataclass(frozen=True)
class Load:
    title: str
    workload: OwnClients
    agents: int
    fleet: Fleet
    rivals_fleet: Fleet | None = None  # another, if they would see no difference, so that they run only once
    seconds: float = 0  # in place of those of its suite

    def setups(self, seconds: float, flags: str = "") -> dict[Pair, Setup]:
        name, setups, seconds = self.workload.name, {}, self.seconds or seconds
        for fleet in filter(None, (self.fleet, self.rivals_fleet)):
            setting = Setting(fleet.title, fleet.scale(name), seconds=seconds, shape=self.workload.shape, flags=flags)
            setups[name, fleet.name] = Setup(self.workload, fleet, setting)
        return setups

    def point(self, contender: Contender, seed: int) -> Point:
        fleet = self.rivals_fleet if self.rivals_fleet and contender.name in RIVALS else self.fleet
        return Point(self.workload.name, self.agents, fleet.name, contender, seed)


@dataclass(frozen=True)
class Suite:
    file: str  # of its records, in any folder
    loads: Mapping[str, Load]
    columns: Columns  # of the table in the terminal
    seconds: float

    @property
    def published(self) -> Path:
        return RESULTS / self.file


@dataclass(frozen=True)
class Choice:
    """Each of these contenders under each load, with each seed."""

    suite: Suite
    loads: Sequence[Load]
    contenders: Sequence[Contender]
    seeds: range
    # A run that publishes nothing takes the flags of tuned rivals from the manual's data, as far as that has them.
    winners: Records = field(default_factory=dict)

    def _points(self) -> dict[tuple[str, Contender, int], Point]:
        """A load comes whole, so that kept engines start once. Within it, a whole seed comes before the next."""
        points = {
            (load.title, each, seed): load.point(each, seed)
            for load in self.loads
            for seed in self.seeds
            for each in self.contenders
        }
        won = Plan(list(points.values())).resolved(self.winners)
        return {key: won.get(point, point) for key, point in points.items()}

    def plan(self, seconds: float, flags: str = "", jobs: int = 1) -> Plan:
        setups: dict[Pair, Setup] = {}
        for load in (*self.suite.loads.values(), *self.loads):
            for pair, setup in load.setups(seconds, flags).items():
                if setups.setdefault(pair, setup).setting != setup.setting:
                    raise BenchmarkError(
                        f"two different workloads have the name {pair[0]}: rename that of {load.title}"
                    )
        return Plan(list(self._points().values()), setups, jobs)

    def grid(self, records: Records) -> Grid:
        """A rival whose defaults have won has the same runs in two cells."""
        points = self._points()
        resolved, grid = Plan(list(points.values())).resolved(records), {}
        for load in self.loads:
            for contender in self.contenders:
                own = (resolved.get(points[load.title, contender, seed]) for seed in self.seeds)
                if runs := [records[point] for point in own if point and point in records]:
                    grid[load.title, contender] = runs
        return grid


def note_on(grid: Grid) -> str:
    runs = max(grid.values(), key=len)
    origin = f"medians of {len(runs)} runs" if len(runs) > 1 else "from one run"
    failures = manual.failures_note(record for each in grid.values() for record in each)
    lengths = dict.fromkeys(f"{each[0].setting.seconds:g}" for each in grid.values())
    return f"Figures are {origin} of {' or '.join(lengths)} s. {failures}"


def print_report(choice: Choice, records: Records, more: Callable[[Grid], str] = lambda _: "") -> None:
    if grid := choice.grid(records):
        fleets = dict.fromkeys(runs[0].setting.engines for runs in grid.values())
        note = paragraph(f"{note_on(grid)} The engines are {'; '.join(fleets)}.")
        print(*filter(None, (markdown(*row_for_each(grid, choice.suite.columns)), more(grid), note)), sep="\n\n")


def measure(plan: Plan, store: Store, again: bool = False, logs: Path | None = None) -> None:
    """Measures what the store lacks. `again` first drops the plan's points, but no search for flags."""
    if any(point.seed in tuning.SEEDS for point in plan.points):
        raise BenchmarkError(f"the seeds {tuning.SEEDS} are those of the searches: give another --seed")
    for pair in {point.pair for point in plan.points}:
        store.check(pair, plan.setups[pair].setting)
    store.remove(plan.covered(store.records) if again else ())
    if points := plan.missing(store.records):
        print(f"{len(points)} points take about {duration(plan.estimate_s(points))}.", file=sys.stderr)
        with site_of(BIN) as site:
            flags = plan.setups[points[0].pair].setting.flags
            runner = Runner(plan.setups, site, logs or LOGS, logs is not None, flags)
            runner.prepare(points)
            Schedule(runner, store, plan).run()


def check_complete(missing: Iterable[Point]) -> None:
    if points := list(missing):
        first = f"{points[0].contender.title} at {points[0].load:g} agents with the seed {points[0].seed}"
        raise BenchmarkError(f"missing points: {len(points)}, such as {first}. With --keep, a run adds only those.")
