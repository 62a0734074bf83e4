"""What `tools/bench load rivals` prints, and what it writes into rivals.md and the README's chart."""

import math
from collections.abc import Callable, Sequence
from pathlib import Path

from ...table import markdown
from ..contenders import ADMISSION, DEFAULT, NATIVE_THUNDERAGENT, PROGRAMS, ROUND_ROBIN, TWO_TIER, Contender
from ..plan import Plan
from ..reports import manual
from ..reports.chart import Bar, Labels, bar_chart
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
    Grid,
    row_for_each,
)
from ..store import Record, Records, Store
from ..tuning import SEEDS
from ..workloads.own import Skewed
from . import rivals
from .h100 import SECONDS
from .suite import Choice

PAGE = Path("tools/benchmarks/rivals.md")
CHART, CHART_LOAD = manual.IMAGES / "rivals.svg", "dense-42"
LABELS = Labels(
    title="42 agents whose contexts need twice the KV caches",
    subtitle="Real vLLM on simulated H100s. Rivals are tuned. Bars are medians of three runs, with their range.",
    x="output tokens/s",
    y="max TTFT",
)
TITLES = {
    DEFAULT: "Grapevine",
    ROUND_ROBIN: "round robin",
    "smg": "SMG",
    ADMISSION: "vLLM's admission",
    PROGRAMS: "vllm-router, program scheduling",
    TWO_TIER: "Dynamo, two-tier",
    NATIVE_THUNDERAGENT: "Dynamo, ThunderAgent",
}


def _title(contender: Contender) -> str:
    variant = ", 90 s limit" if contender in rivals.BOUNDED else ", untuned" if contender == Contender(PROGRAMS) else ""
    return TITLES[contender.name] + variant


def _with_range(title: str, value: Callable[[Record], float]) -> Column:
    def cell(records: Sequence[Record]) -> str:
        runs = Runs.of(map(value, records))
        return f"{runs.median:.0f}" + (f" ({runs.values[0]:.0f}-{runs.values[-1]:.0f})" if len(records) > 1 else "")

    return Column(title, cell)


def _of_phase(phase: str) -> tuple[Column, Column]:
    def tokens(record: Record, tenants: str) -> float:
        return sum(record.players[f"{each} {phase}"].output_tokens_per_s or 0 for each in tenants)

    return (
        _with_range(f"tokens/s {phase}", lambda each: tokens(each, "ab")),
        _with_range(f"a's share {phase}, %", lambda each: 100 * tokens(each, "a") / (tokens(each, "ab") or math.inf)),
    )


RATE = _with_range(TOKENS.title, lambda each: each.figures.output_tokens_per_s or 0)
TURNS = _with_range(PER_MINUTE.title, lambda each: each.figures.per_s * 60)
HITS = _with_range(CACHED.title, lambda each: (each.figures.cached_share or 0) * 100)
PHASES = (*_of_phase("before"), *_of_phase("after"))


def _is_skewed(choice: Choice) -> bool:
    return isinstance(choice.loads[0].workload, Skewed)


def report(chosen: Sequence[Choice], whole: Plan, records: Records) -> str:
    """A table for each load, and one of all trials."""
    flags = Column("tuning", lambda runs: runs[0].point.contender.tuning or "-")
    columns: Columns = [RATE, TURNS, HITS, MEDIAN, TAIL, LONGEST, FAILED, RUNS]
    tables = [row_for_each(each.grid(records), [*columns, *PHASES * _is_skewed(each), flags]) for each in chosen]
    trials = (each.point(tuning, SEEDS[0]) for each in whole.tunings(records) for tuning in each.candidates)
    grid = {("trial", point.contender): [records[point]] for point in trials if point in records}
    tables.append(row_for_each(grid, [*columns, flags]))
    note = "Figures are medians of the runs, with their range. The engines are real vLLM on simulated H100s."
    return "\n\n".join([*(markdown(heads, rows) for heads, rows in tables if rows), note])


def _table(choice: Choice, records: Records) -> str:
    columns: Columns = [RATE, TURNS, HITS, MEDIAN, TAIL, LONGEST, FAILED]
    if _is_skewed(choice):
        columns = [RATE, HITS, MEDIAN, TAIL, FAILED, *PHASES]
    grid = choice.grid(records)
    rows = [(_title(each), *(column.cell(runs) for column in columns)) for (_, each), runs in grid.items()]
    return markdown(("router", *(each.title for each in columns)), rows, is_aligned=False)


def _chart(grid: Grid) -> str:
    bars = [
        Bar(_title(each), TOKENS.runs(runs), f"{LONGEST.cell(runs)} s", each.name == DEFAULT)
        for (_, each), runs in grid.items()
    ]
    return bar_chart(bars, LABELS)


def files() -> dict[Path, str]:
    """The page and the chart as they should be, or nothing while points are missing."""
    choices = {load: rivals.choices([load], rivals.VARIANTS, manual.RUNS)[0] for load in rivals.LOADS}
    records = Store(rivals.SUITE.published).records
    if rivals.plan(list(choices.values()), SECONDS, 1).missing(records):
        return {}
    page = PAGE.read_text()
    for load, choice in choices.items():
        page = manual.with_block(PAGE, f"load rivals --loads {load}", [_table(choice, records)], page)
    return {PAGE: page, CHART: _chart(choices[CHART_LOAD].grid(records))}
