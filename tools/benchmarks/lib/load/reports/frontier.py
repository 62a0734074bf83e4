"""The table and the chart of one load over TTFT targets."""

import math
from collections.abc import Sequence

from ...table import markdown
from ..contenders import DEFAULT, OFF, RIVALS, Contender
from ..store import Record
from .chart import Dot, Labels, dot_chart
from .tables import LONGEST, MEDIAN, PER_SECOND, TAIL, WITHIN, Columns, Grid, cell_of

LABELS = Labels(
    title="Throughput against TTFT p99, at twice what the KV caches hold",
    subtitle="Real routers, four mock engines. Up and left is better. An arrow marks a lower bound.",
    x="TTFT p99, s (logarithmic)",
    y="throughput, turns/s",
)
HIDDEN_TAIL_FACTOR = 2  # A dot names its maximum TTFT if that exceeds its p99 so many times.
DOT_TITLES = {DEFAULT: "Grapevine, default", OFF: "Grapevine, admission off"}


def _title(contender: Contender, runs: Sequence[Record], grid: Grid) -> str:
    if (target_s := runs[0].figures.target_s) is None:
        return contender.kind
    title = f"Grapevine, target {target_s:.3g} s"
    if contender.is_relative and (off := [each for (_, other), each in grid.items() if other.name == OFF]):
        # The multiple in the name no longer holds once `off` has been measured again.
        title += f" ({target_s / TAIL.runs(off[0]).median:.3g} times the p99 of `off`)"
    return title


def table(grid: Grid, is_aligned: bool = False) -> str:
    is_repeated = any(len(runs) > 1 for runs in grid.values())
    columns: Columns = [PER_SECOND, *[PER_SECOND.spread()] * is_repeated, MEDIAN, TAIL, LONGEST, WITHIN]
    rows = [
        (_title(contender, runs, grid), *(cell_of(each, grid, load, contender) for each in columns))
        for (load, contender), runs in grid.items()
    ]
    return markdown(("router", *(each.title for each in columns)), rows, is_aligned)


def chart(grid: Grid) -> str:
    """The curve goes through ever tighter targets."""
    curve, ours, rivals = list[Dot](), list[Dot](), list[Dot]()
    for (_, contender), runs in sorted(grid.items(), key=lambda cell: -(cell[1][0].figures.target_s or math.inf)):
        target_s, p99_s = runs[0].figures.target_s, TAIL.runs(runs).median
        title = DOT_TITLES.get(contender.name, contender.kind) if target_s is None else f"{target_s:.3g} s"
        group = rivals if contender.name in RIVALS else ours if target_s is None else curve
        if target_s is not None and p99_s > 2 * target_s:  # Such a run is like one without a target.
            title, group = f"{title}, given up", ours
        # A starved agent sends no further requests, so a few of them can hide above the percentile.
        if LONGEST.runs(runs).median > HIDDEN_TAIL_FACTOR * p99_s:
            title += f" (max {LONGEST.cell(runs)} s)"
        group.append(Dot(p99_s, PER_SECOND.runs(runs).median, title, TAIL.is_lower_bound(runs)))
    return dot_chart("Grapevine, by TTFT target", curve, (ours, rivals), LABELS)
