"""The table and the chart of a sweep over TTFT targets."""

import math
from pathlib import Path

from ..run import BenchmarkError
from ..table import markdown
from .chart import Dot, Labels, dot_chart
from .contenders import TITLES
from .figures import Figures
from .report import Report, longest, median, tail
from .sweep import DEFAULT, OFF, RESULTS, Records, Sweep, is_relative, is_target

PAGE = Path("docs/performance/throughput-and-ttft.md")
LABELS = Labels(
    title="Throughput against TTFT p99, at twice what the KV caches hold",
    subtitle="Real, untuned routers, four mock engines. Up and left is better. An arrow marks a lower bound.",
    x="TTFT p99, s (logarithmic)",
    y="throughput, turns/s",
)
HIDDEN_TAIL_FACTOR = 2  # A dot names its maximum TTFT if that exceeds its p99 so many times.
DOT_TITLES = {DEFAULT: "Grapevine, default", OFF: "Grapevine, admission off"}


def _in_order(records: Records) -> list[str]:
    """Grapevine comes first, with ever tighter targets."""
    targets = sorted(filter(is_target, records), key=lambda name: -(records[name].turns.target_s or 0))
    return [name for name in dict.fromkeys((OFF, DEFAULT, *targets, *TITLES)) if name in records]


def _title(name: str, records: Records) -> str:
    target_s = records[name].turns.target_s
    if target_s is None:
        return TITLES[name]
    title = f"Grapevine, target {target_s:.3g} s"
    if is_relative(name) and OFF in records:
        # The multiple in the name no longer holds once `off` has been measured again.
        title += f" ({target_s / records[OFF].turns.first_p99_s:.3g} times the p99 of `off`)"
    return title


def within_percent(figures: Figures) -> str:
    """It is rounded down, so that a near miss of 99 % does not read as a success."""
    return "-" if figures.within_share is None else f"{math.floor(figures.within_share * 1000) / 10:.1f}"


def table(records: Records, is_aligned: bool = True) -> str:
    heads = ("router", "turns/s", "TTFT p50, s", "TTFT p99, s", "max TTFT, s", "within target, %")
    rows = []
    for name in _in_order(records):
        turns = records[name].turns
        cells = (cell(turns) for cell in (median, tail, longest, within_percent))
        rows.append((_title(name, records), f"{turns.per_s:.2f}", *cells))
    return markdown(heads, rows, is_aligned)


def footnote(records: Records) -> str:
    """Says which rows were measured where and when, if they differ."""
    runs: dict[str, list[str]] = {}
    for name in _in_order(records):
        runs.setdefault(records[name].conditions.where, []).append(name)
    lengths = " or ".join(dict.fromkeys(f"{record.conditions.seconds:g}" for record in records.values()))
    failure_count = sum(len(record.turns.failures + record.chats.failures) for record in records.values())
    head = f"One {lengths} s run each, {failure_count} failures"
    if len(runs) == 1:
        return f"{head}; {next(iter(runs))}."
    return " ".join((f"{head}.", *(f"For `{','.join(names)}`, {where}." for where, names in runs.items())))


def _is_given_up(turns: Figures) -> bool:
    """Such a run is like one without a target, so it is no point of the curve."""
    return turns.target_s is not None and turns.first_p99_s > 2 * turns.target_s


def _dot(name: str, turns: Figures) -> Dot:
    title = DOT_TITLES.get(name, TITLES[name]) if turns.target_s is None else f"{turns.target_s:.3g} s"
    if _is_given_up(turns):
        title += ", given up"
    # A starved agent sends no further requests, so a few of them can hide above the percentile.
    if turns.longest_s > HIDDEN_TAIL_FACTOR * turns.first_p99_s:
        title += f" (max {longest(turns)} s)"
    return Dot(turns.first_p99_s, turns.per_s, title, turns.is_p99_open)


def chart(records: Records) -> str:
    dots = {name: _dot(name, records[name].turns) for name in _in_order(records)}
    curve = [dots.pop(name) for name in list(dots) if is_target(name) and not _is_given_up(records[name].turns)]
    ours = [dots.pop(name) for name in list(dots) if name in DOT_TITLES or is_target(name)]
    return dot_chart("Grapevine, by TTFT target", curve, (ours, list(dots.values())), LABELS)


def publish(sweep: Sweep, new: Records) -> None:
    """Adds points to those of the manual, and writes its table and chart from all of them."""
    records = {**sweep.read(RESULTS), **new}
    for name, record in records.items():
        if record.conditions.flags:
            raise BenchmarkError(f"--docs takes the defaults, but {name} had --flags='{record.conditions.flags}'")
        if math.isnan(record.turns.first_p99_s):
            raise BenchmarkError(f"{name} served no request: measure it again with --logs, and read them")
    if len({record.conditions.seconds for record in records.values()}) > 1:
        raise BenchmarkError(f"these points and those in {RESULTS} differ in --seconds: measure all for the same time")
    sweep.write(RESULTS, new)
    files = {sweep.chart: chart(records)} if sweep.chart else {}
    Report(table(records), table(records, is_aligned=False), files).write_to_page(sweep.name, footnote(records), PAGE)
