"""The table and the chart of a sweep over TTFT targets."""

import math
from collections.abc import Mapping
from pathlib import Path

from ..table import markdown
from .chart import Dot, Labels, dot_chart
from .contenders import DEFAULT, OFF, TITLES, title_of
from .figures import Figures
from .report import LONGEST, MEDIAN, PER_SECOND, TAIL, Measure, Report, Spread, longest
from .results import Results
from .targets import is_relative, is_target

PAGE = Path("docs/performance/throughput-and-ttft.md")
LABELS = Labels(
    title="Throughput against TTFT p99, at twice what the KV caches hold",
    subtitle="Real routers, four mock engines. Up and left is better. An arrow marks a lower bound.",
    x="TTFT p99, s (logarithmic)",
    y="throughput, turns/s",
)
HIDDEN_TAIL_FACTOR = 2  # A dot names its maximum TTFT if that exceeds its p99 so many times.
DOT_TITLES = {DEFAULT: "Grapevine, default", OFF: "Grapevine, admission off"}

Medians = Mapping[str, Figures]  # of the turns, by contender


def _in_order(medians: Medians) -> list[str]:
    """Grapevine comes first, with ever tighter targets."""
    targets = sorted(filter(is_target, medians), key=lambda name: -(medians[name].target_s or 0))
    return [name for name in dict.fromkeys((OFF, DEFAULT, *targets, *TITLES)) if name in medians]


def _title(name: str, medians: Medians) -> str:
    target_s = medians[name].target_s
    if target_s is None:
        return title_of(name)
    title = f"Grapevine, target {target_s:.3g} s"
    if is_relative(name) and OFF in medians:
        # The multiple in the name no longer holds once `off` has been measured again.
        title += f" ({target_s / medians[OFF].first_p99_s:.3g} times the p99 of `off`)"
    return title


def within_percent(figures: Figures) -> str:
    """It is rounded down, so that a near miss of 99 % does not read as a success."""
    return "-" if figures.within_share is None else f"{math.floor(figures.within_share * 1000) / 10:.1f}"


def _medians(results: Results) -> Medians:
    return {name: players["turns"] for (_, name), players in results.figures.items()}


def table(results: Results, is_aligned: bool = True) -> str:
    medians, load = _medians(results), results.loads()[0]
    columns: list[Measure | Spread] = [PER_SECOND, MEDIAN, TAIL, LONGEST]
    if any(len(runs) > 1 for runs in results.runs.values()):
        columns.insert(1, Spread(PER_SECOND))
    rows = [
        (_title(name, medians), *(each.cell(results, load, name) for each in columns), within_percent(medians[name]))
        for name in _in_order(medians)
    ]
    return markdown(("router", *(each.title for each in columns), "within target, %"), rows, is_aligned)


def _is_given_up(turns: Figures) -> bool:
    """Such a run is like one without a target, so it is no point of the curve."""
    return turns.target_s is not None and turns.first_p99_s > 2 * turns.target_s


def _dot(name: str, turns: Figures) -> Dot:
    title = DOT_TITLES.get(name, title_of(name)) if turns.target_s is None else f"{turns.target_s:.3g} s"
    if _is_given_up(turns):
        title += ", given up"
    # A starved agent sends no further requests, so a few of them can hide above the percentile.
    if turns.longest_s > HIDDEN_TAIL_FACTOR * turns.first_p99_s:
        title += f" (max {longest(turns)} s)"
    return Dot(turns.first_p99_s, turns.per_s, title, turns.is_p99_open)


def chart(medians: Medians) -> str:
    dots = {name: _dot(name, medians[name]) for name in _in_order(medians)}
    curve = [dots.pop(name) for name in list(dots) if is_target(name) and not _is_given_up(medians[name])]
    ours = [dots.pop(name) for name in list(dots) if name in DOT_TITLES or is_target(name)]
    return dot_chart("Grapevine, by TTFT target", curve, (ours, list(dots.values())), LABELS)


def report_of(results: Results, chart_file: str = "") -> Report:
    # A contender that served nothing has no place in the chart.
    drawn = {name: turns for name, turns in _medians(results).items() if turns.first_p99_s > 0}
    files = {chart_file: chart(drawn)} if chart_file and drawn else {}
    return Report(table(results), table(results, is_aligned=False), files)
