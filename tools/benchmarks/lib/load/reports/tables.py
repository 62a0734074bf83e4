"""Writes tables. A cell is a function of the runs of one point, which differ only in their seeds."""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from statistics import median

from ...table import markdown
from ..contenders import DEFAULT, RIVALS, Contender
from ..figures import Figures
from ..store import Record
from .spread import RUNS_FOR_A_SPREAD, Runs
from .text import seconds

Grid = Mapping[tuple[str, Contender], Sequence[Record]]  # the runs, by the title of their load and by contender


@dataclass(frozen=True)
class Column:
    title: str
    cell: Callable[[Sequence[Record]], str]


@dataclass(frozen=True)
class Measure:
    """One figure, which is shown as the median of the runs that have it."""

    title: str
    value: Callable[[Figures], float | None]
    text: Callable[[float], str] = seconds
    is_cost: bool = False  # less is better
    is_open: Callable[[Figures], bool] = lambda _: False  # its request still waited at the end
    player: str = ""  # in place of a record's first

    def of(self, player: str, title: str) -> "Measure":
        return replace(self, player=player, title=title)

    def _values(self, records: Sequence[Record]) -> list[tuple[float, bool]]:
        players = (each.players.get(self.player) if self.player else each.figures for each in records)
        return [(value, self.is_open(each)) for each in players if each and (value := self.value(each)) is not None]

    def runs(self, records: Sequence[Record]) -> Runs:
        return Runs.of(value for value, _ in self._values(records))

    def is_lower_bound(self, records: Sequence[Record]) -> bool:
        """A median is one if it would rise with the waits that were cut off."""
        raised = (math.inf if is_open else value for value, is_open in self._values(records))
        return median(raised) > self.runs(records).median

    def cell(self, records: Sequence[Record]) -> str:
        runs = self.runs(records)
        return "> " * self.is_lower_bound(records) + self.text(runs.median) if runs.values else "-"

    def spread(self, title: str = "its spread") -> Column:
        def cell(records: Sequence[Record]) -> str:
            runs = self.runs(records)
            return self.text(runs.spread) if len(runs.values) >= RUNS_FOR_A_SPREAD else "-"

        return Column(title, cell)

    def beats(self, records: Sequence[Record], others: Sequence[Record]) -> bool:
        """By more than the spread."""
        own, other = self.runs(records), self.runs(others)
        return other.exceeds(own) if self.is_cost else own.exceeds(other)


Columns = Sequence[Column | Measure]

PER_SECOND = Measure("turns/s", lambda each: each.per_s, "{:.2f}".format)
PER_MINUTE = Measure("turns/min", lambda each: each.per_s * 60, "{:.0f}".format)
TOKENS = Measure("output tokens/s", lambda each: each.output_tokens_per_s, "{:,.0f}".format)
CACHED = Measure("cache hit rate, %", lambda each: each.cached_share, lambda share: f"{share * 100:.0f}")
MEDIAN = Measure("TTFT p50, s", lambda each: each.first_p50_s, is_cost=True)
P90 = Measure("TTFT p90, s", lambda each: each.first_p90_s, is_cost=True)
TAIL = Measure("TTFT p99, s", lambda each: each.first_p99_s, is_cost=True, is_open=lambda each: each.is_p99_open)
LONGEST = Measure("max TTFT, s", lambda each: each.longest_s, is_cost=True, is_open=lambda each: each.is_longest_open)
STALL = Measure("longest stall, s", lambda each: each.longest_stall_s, is_cost=True)
START = Measure("longest start, s", lambda each: each.longest_start_s, is_cost=True)
# It is rounded down, so that a near miss of 99 % does not read as a success.
WITHIN = Measure(
    "within target, %", lambda each: each.within_share, lambda share: f"{math.floor(share * 1000) / 10:.1f}"
)
FAILED = Column("failed", lambda records: f"{sum(each.failed for each in records):,}")
RUNS = Column("runs", lambda records: str(len(records)))
CHATS = MEDIAN.of("chats", "chats' p50, s"), TAIL.of("chats", "chats' p99, s")


def _failed_begun(records: Sequence[Record]) -> str:
    """It is a sum, since a median would hide a run with a failure."""
    counts = [count for each in records if (count := each.figures.failed_begun_sessions) is not None]
    return str(sum(counts)) if counts else "-"


PACE = STALL, START, Column("failed begun sessions", _failed_begun)


def cell_of(column: Column | Measure, grid: Grid, load: str, contender: Contender) -> str:
    """Bold marks a rival that beats Grapevine's defaults."""
    records = grid.get((load, contender), [])
    ours = next((runs for (at, each), runs in grid.items() if (at, each.name) == (load, DEFAULT)), [])
    is_ahead = contender.name in RIVALS and isinstance(column, Measure) and column.beats(records, ours)
    return f"**{column.cell(records)}**" if is_ahead else column.cell(records)


def row_for_each(grid: Grid, columns: Columns) -> tuple[list[str], list[list[str]]]:
    """The heads, and a row for each load and contender."""
    rows = [[load, each.title, *(column.cell(runs) for column in columns)] for (load, each), runs in grid.items()]
    return ["load", "router", *(column.title for column in columns)], rows


def column_for_each(grid: Grid, measures: Iterable[tuple[str, Columns]]) -> str:
    """A table for a page, with a column for each contender, and the given measures of each load as its rows."""
    contenders = list(dict.fromkeys(contender for _, contender in grid))
    rows = [
        ("" if number else load, row.title, *(cell_of(row, grid, load, each) for each in contenders))
        for load, of_load in measures
        for number, row in enumerate(of_load)
    ]
    return markdown(("load", "measure", *(each.kind for each in contenders)), rows, is_aligned=False)
