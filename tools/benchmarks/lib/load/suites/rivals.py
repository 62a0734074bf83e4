"""The loads of `tools/bench load rivals`, and the engines that each rival gets. rivals.md has the method."""

import math
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass

from ...table import markdown
from ..contenders import (
    ADMISSION,
    DEFAULT,
    DYNAMO_BY_WEIGHT,
    NATIVE_THUNDERAGENT,
    PROGRAMS,
    RIVALS,
    ROUND_ROBIN,
    TUNED,
    TWO_TIER,
    Contender,
)
from ..fleets.simulated_gpus import TELLING, WINDOW, SimulatedGpus
from ..plan import Plan, Setup
from ..point import Pair, Point
from ..reports.spread import Runs
from ..reports.tables import (
    CACHED,
    FAILED,
    LONGEST,
    MEDIAN,
    PER_MINUTE,
    RUNS,
    TAIL,
    TOKENS,
    Column,
    Columns,
    row_for_each,
)
from ..store import Record, Records
from ..tuning import SEATS, SEEDS, THUNDERAGENT_FULL
from ..workloads.own import Crowd, Skewed
from .h100 import AGENTS, SECONDS
from .suite import Choice, Load, Suite

# The variant of the engines, by contender. Those that need nothing get vLLM's defaults.
VARIANTS = {
    DEFAULT: "",
    ROUND_ROBIN: "",
    "smg": "",
    ADMISSION: WINDOW,
    PROGRAMS: TELLING,
    TWO_TIER: TELLING,
    NATIVE_THUNDERAGENT: TELLING,
}
PROFILES = ("dense", "dense")


@dataclass(frozen=True)
class Contest(Load):
    """Each contender has its own variant of the engines."""

    length: float = 1  # multiplies the seconds

    def _for(self, name: str) -> Load:
        fleet = SimulatedGpus(PROFILES, variant=VARIANTS[name])
        return Load(self.title, self.workload, self.agents, fleet)

    def setups(self, seconds: float, flags: str = "") -> dict[Pair, Setup]:
        loads = map(self._for, VARIANTS)
        return {pair: each for load in loads for pair, each in load.setups(seconds * self.length, flags).items()}

    def point(self, contender: Contender, seed: int) -> Point:
        return self._for(contender.name).point(contender, seed)


FLEET = SimulatedGpus(PROFILES)
LOADS = {
    # Below the caches nothing queues, so a run settles soon.
    "dense-15": Contest("dense-15", Crowd("h100-agents-brief", AGENTS), 15, FLEET, length=0.5),
    "dense-42": Contest("dense-42", Crowd("h100-agents", AGENTS), 42, FLEET),
    "skewed-42": Contest("skewed-42", Skewed("h100-skewed", AGENTS), 42, FLEET),
}
SUITE = Suite("rivals.jsonl", LOADS, (), SECONDS)
# A search seeks throughput, for which these two let half of the agents wait for the whole run. So they also run with
# about the longest wait of Grapevine as their limit.
BOUNDED = (
    Contender(PROGRAMS, 1, f"{SEATS.format(9)} force_resume_timeout_seconds=90"),
    Contender(NATIVE_THUNDERAGENT, 1, f"{THUNDERAGENT_FULL} resume_timeout_seconds=90"),
)
ALONE = [Contender(name, 1, TUNED if name in RIVALS else "") for name in VARIANTS]
LINEUPS = {
    "dense-15": [*ALONE, Contender(PROGRAMS)],  # Its best limit of programs under overload makes some wait here.
    "dense-42": [*ALONE, *BOUNDED],
    "skewed-42": [
        Contender(DEFAULT, 3),
        Contender("smg", 3),  # Its defaults have won the search for one router.
        *(Contender(name, 3, TUNED) for name in (PROGRAMS, NATIVE_THUNDERAGENT)),
        Contender(TWO_TIER, 3, f"{DYNAMO_BY_WEIGHT}=819"),  # The threshold is that of its best queue for one router.
    ],
}


def choices(loads: Iterable[str], names: Collection[str], runs: int) -> list[Choice]:
    lineups = {load: [each for each in LINEUPS[load] if each.name in names] for load in loads}
    return [Choice(SUITE, [LOADS[load]], lineup, range(1, 1 + runs)) for load, lineup in lineups.items()]


def plan(chosen: Sequence[Choice], seconds: float, jobs: int) -> Plan:
    """The points of one fleet follow each other, since no point runs while engines start."""
    plans = [each.plan(seconds) for each in chosen]
    points = sorted((point for each in plans for point in each.points), key=lambda point: point.fleet)
    return Plan(points, plans[0].setups, jobs, multiplies_fleets=True)


def _with_range(title: str, value: Callable[[Record], float]) -> Column:
    def cell(records: Sequence[Record]) -> str:
        runs = Runs.of(map(value, records))
        return f"{runs.median:.0f}" + (f" ({runs.values[0]:.0f}-{runs.values[-1]:.0f})" if len(records) > 1 else "")

    return Column(title, cell)


def _of_phase(phase: str) -> list[Column]:
    def tokens(record: Record, tenants: str) -> float:
        return sum(record.players[f"{each} {phase}"].output_tokens_per_s or 0 for each in tenants)

    return [
        _with_range(f"tokens/s {phase}", lambda each: tokens(each, "ab")),
        _with_range(f"a's share {phase}, %", lambda each: 100 * tokens(each, "a") / (tokens(each, "ab") or math.inf)),
    ]


def report(chosen: Sequence[Choice], whole: Plan, records: Records) -> str:
    """A table for each load, and one of all trials."""
    rate = _with_range(TOKENS.title, lambda each: each.figures.output_tokens_per_s or 0)
    turns = _with_range(PER_MINUTE.title, lambda each: each.figures.per_s * 60)
    hits = _with_range(CACHED.title, lambda each: (each.figures.cached_share or 0) * 100)
    flags = Column("tuning", lambda runs: runs[0].point.contender.tuning or "-")
    columns: Columns = [rate, turns, hits, MEDIAN, TAIL, LONGEST, FAILED, RUNS]
    tables = []
    for choice in chosen:
        phases = [*_of_phase("before"), *_of_phase("after")] if isinstance(choice.loads[0].workload, Skewed) else []
        tables.append(row_for_each(choice.grid(records), [*columns, *phases, flags]))
    trials = (each.point(tuning, SEEDS[0]) for each in whole.tunings(records) for tuning in each.candidates)
    grid = {("trial", point.contender): [records[point]] for point in trials if point in records}
    tables.append(row_for_each(grid, [*columns, flags]))
    note = "Figures are medians of the runs, with their range. The engines are real vLLM on simulated H100s."
    return "\n\n".join([*(markdown(heads, rows) for heads, rows in tables if rows), note])
