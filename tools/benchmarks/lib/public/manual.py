"""Writes the figures of a run into the manual."""

from collections import defaultdict
from pathlib import Path

from ..overload.report import paragraph, replace_block
from ..table import markdown
from .analysis import RUNS_FOR_A_SPREAD
from .cpu import limited_by
from .report import Report, number
from .workloads import WORKLOADS

PAGE = Path("docs/performance/public-workloads.md")
CHART, CHART_WORKLOAD = Path("docs/images/public-workloads.svg"), "multi-round-qa"


def _losses(report: Report) -> str:
    """One line for each workload, with its largest loss. The report has all."""
    found = defaultdict(list)
    for name, comparison in report.comparisons.items():
        for loss in comparison.losses():
            low, high = sorted((loss.our_runs.median, loss.rival_runs.median))
            found[name].append((low / high, loss))
    lines = []
    for name, losses in found.items():
        loss = min(losses, key=lambda each: each[0])[1]
        load = "" if loss.load is None else f" at {loss.load:g} {WORKLOADS[name].unit}"
        figures = f"{number(loss.our_runs.median)} against {number(loss.rival_runs.median)} ({loss.rival.title})"
        lines.append(f"- `{name}`, {len(losses)} in all; the largest is {loss.measure}{load}: {figures}.")
    return "\n".join(["Grapevine is behind by more than the spread in these comparisons:", "", *lines]) if lines else ""


def write_to_manual(report: Report, page: Path = PAGE, chart: Path = CHART) -> None:
    capacities, results = report.capacities(), report.results
    counts = sorted({len(cell) for each in report.comparisons.values() for cell in each.cells.values()})
    failed, sent = (sum(getattr(each.figures, name) for each in results) for name in ("failed", "sent"))
    limited = sum(bool(limited_by(each.machine_busy, each.tool_busy)) for each in results)
    runs = str(counts[0]) if len(counts) == 1 else f"{counts[0]} to {counts[-1]}"
    notes = f"{capacities.title}, with the range of the runs. Runs of each point: {runs}. "
    notes += f"{failed:,} of {sent:,} requests failed, and CPU time was short in {limited} of {len(results)} points. "
    notes += f"The {results[-1].machine.rpartition('; load')[0]}."
    none = "Grapevine is nowhere behind by more than the spread."
    if counts[0] < RUNS_FOR_A_SPREAD:
        none = "A single run has no spread, so these figures do not show which differences exceed the noise."
    table = markdown(capacities.heads, capacities.rows, is_aligned=False)
    replace_block(page, "public", "\n\n".join((table, paragraph(notes), _losses(report) or paragraph(none))))
    if CHART_WORKLOAD in report.comparisons and (charts := report.charts(CHART_WORKLOAD)):
        chart.write_text(charts[max(charts)], encoding="utf-8")
