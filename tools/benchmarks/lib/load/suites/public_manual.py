"""The points of `tools/bench public --docs`, and the manual's tables and chart from them.

It searches each rival's flags, and then measures only the loads that enclose each knee.
"""

import math
from collections.abc import Callable, Collection
from pathlib import Path
from statistics import median

from ...table import markdown
from ..contenders import COMPARED, RIVALS, ROUND_ROBIN, TUNED, Contender
from ..fleets.mockers import ScaledMockers
from ..plan import Plan
from ..point import Point
from ..reports import manual
from ..reports.analysis import GOAL, Knee, Loss
from ..reports.evaluation import Report
from ..reports.manual import RUNS
from ..reports.spread import Runs
from ..reports.text import number, paragraph
from ..store import RESULTS, Records
from ..tuning import PUBLIC_LOADS
from ..workloads.public import WORKLOADS

DATA, PAGE = RESULTS / "public.jsonl", Path("docs/performance/public-workloads.md")
CHART, CHART_WORKLOAD = manual.IMAGES / "public-workloads.svg", "multi-round-qa"
LADDERS: dict[str, list[float]] = {
    "shared-prefix": [3, 4.2, 6, 8.5, 11.5, 14.4, 17, 20, 25],
    "mooncake": [2.2, 3, 4, 5.2, 6.8, 9],
    "agentx": [6, 9, 13, 18, 25, 34, 46],
    "generated-shared-prefix": [5, 7.2, 10.5, 15.5, 22, 31, 44, 62, 88],
    "multi-round-qa": [1.6, 2.2, 3, 4.2, 5.7, 7.4, 9.6, 12.5],
}
WITH_THREE_ROUTERS = ("shared-prefix", "mooncake")  # They have the most and the least reuse.


def _first_load(workload: str, name: str) -> float:
    ladder = LADDERS[workload]
    nearest = min(ladder, key=lambda load: abs(math.log(load / PUBLIC_LOADS[workload])))
    return ladder[1] if name == ROUND_ROBIN else nearest


def plan(
    workloads: Collection[str] = LADDERS, names: Collection[str] = COMPARED, routers: Collection[int] = (1, 3)
) -> Plan:
    """Round robin shares nothing between routers, so one is enough."""
    points = [
        Point(workload, _first_load(workload, name), ScaledMockers.name, Contender(name, count, flags), seed)
        for seed in range(1, RUNS + 1)
        for workload in workloads
        for count in routers
        for name in names
        for flags in (("", TUNED) if name in RIVALS else ("",))
        if count == 1 or (count == 3 and workload in WITH_THREE_ROUTERS and name != ROUND_ROBIN)
    ]
    return Plan(points, grids=LADDERS, is_walk=True)


def report_of(records: Records) -> Report:
    return Report((records[point] for point in plan().covered(records)), GOAL)


def _load(knees: list[Knee]) -> str:
    load, beyond = median(knee.load for knee in knees), median(knee.beyond for knee in knees)
    return "\N{GREATER-THAN OR EQUAL TO} " * math.isinf(beyond) + number(load) if load else f"< {number(beyond)}"


def _spread(knees: list[Knee]) -> str:
    return f"{Runs.of(knee.load for knee in knees).spread:.1f}"


def _table(report: Report, records: Records, corner: str, cell: Callable[[list[Knee]], str]) -> str:
    """Where a rival's defaults have won its search, both of its columns show the same runs."""
    rows: dict[tuple[str, int], dict[str, str]] = {}
    for point, resolved in plan().resolved(records).items():
        knees = report.comparisons[point.workload].knees(resolved.contender)
        rows.setdefault((point.workload, point.contender.routers), {})[point.contender.kind] = cell(knees)
    heads = list(next(iter(rows.values())))
    cells = [
        (f"{name}, {WORKLOADS[name].unit if count == 1 else f'{count} routers'}", *(row.get(h, "-") for h in heads))
        for (name, count), row in rows.items()
    ]
    return markdown((corner, *heads), cells, is_aligned=False)


def _gap(loss: Loss) -> float:
    return abs(loss.our_runs.median - loss.rival_runs.median)


def _losses(report: Report) -> str:
    rows = {}
    for name, comparison in report.comparisons.items():
        for loss in sorted((each for each in comparison.losses() if len(each.our_runs.values) == RUNS), key=_gap):
            load = "-" if loss.load is None else f"{loss.load:g}"
            figures = number(loss.our_runs.median), number(loss.rival_runs.median)
            rows[name, loss.ours, loss.measure] = (name, load, loss.measure, *figures, loss.rival.title)
    if not rows:
        return "Grapevine is behind no rival, tuned or not, by more than the spread."
    heads = ("workload", "load", "measure", "Grapevine", "rival", "which")
    table = markdown(heads, sorted(rows.values()), is_aligned=False)
    return f"Grapevine is behind by more than the spread in these measures, each shown with its largest gap:\n\n{table}"


def _note(report: Report) -> str:
    sent = sum(each.figures.sent or 0 for each in report.results)
    notes = [f"Each load is the median of {RUNS} runs, and its spread is their range."]
    notes += [f"The runs sent {sent:,} requests, and overloaded every router on purpose."]
    notes += [manual.failures_note(report.results)]
    if limited := sum(bool(each.limited_by) for each in report.results):
        notes += [f"CPU time was short in {limited} of {len(report.results)} measurements."]
    return paragraph(" ".join([*notes, manual.source_note(DATA)]))


def files(records: Records) -> dict[Path, str]:
    """The page and the chart as they should be, or nothing while points are missing."""
    if plan().missing(records):
        return {}
    report = report_of(records)
    blocks = (
        _table(report, records, f"load within a TTFT p{GOAL.percentile:g} of {GOAL.ttft_s:g} s", _load),
        _table(report, records, "spread", _spread),
        _note(report),
        _losses(report),
        manual.winners(plan().tunings(records)),
    )
    return {PAGE: manual.with_block(PAGE, "public", blocks), CHART: report.charts(CHART_WORKLOAD)[1]}
