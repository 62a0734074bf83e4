"""Writes the figures of a run into the manual."""

from collections import Counter
from pathlib import Path

from ..overload.report import paragraph, replace_block
from ..table import markdown
from .analysis import RUNS_FOR_A_SPREAD
from .contenders import Contender
from .cpu import limited_by
from .report import Report

PAGE = Path("docs/performance/public-workloads.md")
CHART, CHART_WORKLOAD = Path("docs/images/public-workloads.svg"), "multi-round-qa"


def _losses(report: Report) -> str:
    losses = report.losses()
    return f"{paragraph(losses.note)}\n\n{markdown(losses.heads, losses.rows, is_aligned=False)}" if losses.rows else ""


def _failures(report: Report) -> str:
    failed = Counter[str]()
    for each in report.results:
        failed[Contender(each.point.contender.name).title] += each.figures.failed
    whose = ", ".join(f"{count:,} behind {name}" for name, count in failed.most_common() if count)
    sent = sum(each.figures.sent for each in report.results)
    return f"Of {sent:,} requests, " + (f"{failed.total():,} failed: {whose}." if whose else "none failed.")


def write_to_manual(report: Report, page: Path = PAGE, chart: Path = CHART) -> None:
    capacities, results = report.capacities(), report.results
    runs = min(len(each.knees(one)) for each in report.comparisons.values() for one in each.contenders)
    limited = sum(bool(limited_by(each.machine_busy, each.tool_busy)) for each in results)
    notes = f"The table shows the load within a TTFT p{report.goal.percentile:g} of {report.goal.ttft_s:g} s. "
    notes += f"{_failures(report)} CPU time was short in {limited} of {len(results)} points. "
    notes += f"The {results[-1].machine.rpartition('; load')[0]}."
    none = "Grapevine is nowhere behind by more than the spread."
    if runs < RUNS_FOR_A_SPREAD:
        none = "A single run has no spread, so these figures do not show which differences exceed the noise."
    table = markdown(capacities.heads, capacities.rows, is_aligned=False)
    replace_block(page, "public", "\n\n".join((table, paragraph(notes), _losses(report) or paragraph(none))))
    if CHART_WORKLOAD in report.comparisons and (charts := report.charts(CHART_WORKLOAD)):
        chart.write_text(charts[max(charts)], encoding="utf-8")
