"""Makes the manual's tables and chart from the results."""

import math
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from statistics import median

from .. import tuning
from ..overload.report import paragraph, with_block
from ..published import RESULTS, RUNS, failures_note, source_note
from ..spread import Runs
from ..table import markdown
from .analysis import GOAL, Knee, Loss, number
from .cpu import limited_by
from .loads import Results
from .publication import CANDIDATES, Publication, tuning_of
from .report import Report
from .workloads import WORKLOADS

PAGE = Path("docs/performance/public-workloads.md")
CHART, CHART_WORKLOAD = Path("docs/images/public-workloads.svg"), "multi-round-qa"


def _load(knees: list[Knee]) -> str:
    load, beyond = median(knee.load for knee in knees), median(knee.beyond for knee in knees)
    return "\N{GREATER-THAN OR EQUAL TO} " * math.isinf(beyond) + number(load) if load else f"< {number(beyond)}"


def _spread(knees: list[Knee]) -> str:
    return f"{Runs.of(knee.load for knee in knees).spread:.1f}"


def _table(report: Report, results: Results, corner: str, cell: Callable[[list[Knee]], str]) -> str:
    """Where a rival's defaults have won its search, both of its columns show the same runs."""
    rows: dict[tuple[str, int], dict[str, str]] = {}
    for workload, contender in Publication.of().entries:
        row, knees = rows.setdefault((workload, contender.routers), {}), report.comparisons[workload].knees
        row[contender.kind] = cell(knees(contender))
        if contender.name in CANDIDATES:
            flags = tuning_of(workload, contender, results).winner() or tuning.DEFAULTS
            row[f"tuned {contender.kind}"] = cell(knees(replace(contender, tuning=flags)))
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
    failed = Counter[str]()
    for each in report.results:
        failed[each.point.contender.kind] += each.figures.failed
    sent = sum(each.figures.sent for each in report.results)
    notes = [f"Each load is the median of {RUNS} runs, and its spread is their range."]
    notes += [f"The runs sent {sent:,} requests, and overloaded every router on purpose.", failures_note(failed)]
    if limited := sum(bool(limited_by(each.machine_busy, each.tool_busy)) for each in report.results):
        notes += [f"CPU time was short in {limited} of {len(report.results)} measurements."]
    return paragraph(" ".join([*notes, source_note(RESULTS)]))


def files(results: Results) -> dict[Path, str]:
    """The page and the chart as they should be, or nothing while points are missing."""
    publication = Publication.of()
    if publication.expected(results):
        return {}
    report = Report(publication.reported(results), GOAL)
    blocks = (
        _table(report, results, f"load within a TTFT p{GOAL.percentile:g} of {GOAL.ttft_s:g} s", _load),
        _table(report, results, "spread", _spread),
        _note(report),
        _losses(report),
        tuning.winners(publication.tunings(results)),
    )
    return {PAGE: with_block(PAGE, "public", "\n\n".join(blocks)), CHART: report.charts(CHART_WORKLOAD)[1]}
