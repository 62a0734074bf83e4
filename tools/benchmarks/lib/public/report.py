"""The tables and charts of a run, for the terminal and as one HTML file that needs no other."""

import math
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from html import escape

from ..overload.chart import Labels, curve_chart
from ..table import markdown
from .analysis import RUNS_FOR_A_SPREAD, Comparison, Goal, Runs
from .contenders import TITLES
from .cpu import BUSY_MAX, limited_by
from .results import Result
from .workloads import WORKLOADS

STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; color: #222; max-width: 1160px; margin: 2em auto; padding: 0 1em }
h2 { margin-top: 2em; border-bottom: 1px solid #ddd } p { max-width: 50em } summary { cursor: pointer }
.table { overflow-x: auto } table { border-collapse: collapse; font-variant-numeric: tabular-nums }
th, td { padding: .3em .8em; border-bottom: 1px solid #e4e4e4; text-align: left; vertical-align: top }
th { background: #f4f5f7 } td:first-child { white-space: nowrap } svg { width: 570px; max-width: 100%; height: auto }
"""


def printable(text: str) -> str:
    """Engines and users choose some of the text, and it must not control a terminal."""
    return "".join(each if each.isprintable() or each == "\n" else repr(each)[1:-1] for each in text)


@dataclass(frozen=True)
class Section:
    title: str
    note: str
    heads: list[str]
    rows: list[list[str]]

    def text(self) -> str:
        rows = [[printable(cell).replace("\n", " ") for cell in row] for row in self.rows]
        return "\n".join([self.title, printable(self.note), *([markdown(self.heads, rows)] if rows else [])])

    def table(self) -> str:
        def row(tag: str, cells: list[str]) -> str:
            return "<tr>" + "".join(f"<{tag}>{escape(printable(cell))}</{tag}>" for cell in cells) + "</tr>\n"

        rows = row("th", self.heads) + "".join(row("td", cells) for cells in self.rows)
        return f'<div class="table"><table>{rows}</table></div>' if self.rows else ""

    def html(self) -> str:
        return f"<h2>{escape(self.title)}</h2><p>{escape(printable(self.note))}</p>{self.table()}"


def number(value: float) -> str:
    return "failed" if math.isinf(value) else f"{value:,.0f}" if value >= 100 else f"{round(value, 3):.3g}"


def _with_range(runs: Runs) -> str:
    low, high = number(runs.values[0]), number(runs.values[-1])
    return number(runs.median) + (f" ({low} to {high})" if low != high else "")


def _limits(results: Iterable[Result]) -> str:
    return ", ".join(sorted({limited_by(each.machine_busy, each.tool_busy) for each in results} - {""}))


class Report:
    def __init__(self, results: Iterable[Result], goal: Goal) -> None:
        self.results, self.goal = list(results), goal
        own = {name: [each for each in self.results if each.point.workload == name] for name in WORKLOADS}
        self.comparisons = {name: Comparison(results, goal) for name, results in own.items() if results}

    def capacities(self) -> Section:
        contenders = list(dict.fromkeys(one for each in self.comparisons.values() for one in each.contenders))

        def cell(comparison: Comparison, runs: Runs | None) -> str:
            if runs is None:
                return "-"
            if runs.values[-1] == 0:
                return f"< {comparison.loads[0]:g}"
            return ("\N{GREATER-THAN OR EQUAL TO} " if runs.median == comparison.loads[-1] else "") + _with_range(runs)

        rows = [
            [contender.title, *(cell(each, each.capacity(contender)) for each in self.comparisons.values())]
            for contender in sorted(contenders, key=lambda each: each.routers)
        ]
        return Section(
            f"Load within a TTFT p{self.goal.percentile:g} of {self.goal.ttft_s:g} s",
            "Higher is better. A cell has the median of the runs, and their range. Failed requests count as too slow.",
            ["router", *(f"{name}, {WORKLOADS[name].unit}" for name in self.comparisons)],
            rows,
        )

    def losses(self) -> Section:
        rows = []
        for name, comparison in self.comparisons.items():
            for loss in comparison.losses():
                load = "" if loss.load is None else f"{loss.load:g} {WORKLOADS[name].unit}"
                ours, theirs = _with_range(loss.our_runs), _with_range(loss.rival_runs)
                rows.append([name, load, loss.measure, ours, theirs, loss.rival.title])
        cells = [results for each in self.comparisons.values() for results in each.cells.values()]
        single = sum(len(results) < RUNS_FOR_A_SPREAD for results in cells)
        note = "A rival with as many routers is better by more than the spread of the runs"
        note += " in these places." if rows else " nowhere."
        if single == len(cells):
            note = "One run has no spread, so nothing was judged. Repeat the command with --runs 3."
        elif single:
            note += f" {single} of {len(cells)} points have only one run, and were not judged."
        heads = ["workload", "load", "measure", "Grapevine", "the rival", "which is"]
        return Section("Where Grapevine is behind", note, heads, rows)

    def problems(self) -> Section:
        rows = []
        for name, comparison in self.comparisons.items():
            for contender in comparison.contenders:
                own = [each.figures for load in comparison.loads for each in comparison.at(contender, load)]
                if failed := sum(each.failed for each in own):
                    error = sum((Counter(each.errors) for each in own), Counter[str]()).most_common(1)[0][0]
                    rows.append([name, contender.title, f"{failed} of {sum(each.sent for each in own)}", error])
        failed, sent = (sum(getattr(each.figures, name) for each in self.results) for name in ("failed", "sent"))
        note = f"{failed:,} of {sent:,} requests failed."
        for limit, count in Counter(_limits([each]) for each in self.results).items():
            if limit:
                note += f" In {count} of {len(self.results)} measurements the {limit} used over {BUSY_MAX:.0%} of its"
                note += " CPU time, so it may have been the limit rather than the fleet. --again limited repeats them."
        return Section("Failures and limits", note, ["workload", "router", "failed", "most frequent error"], rows)

    def points(self, name: str) -> Section:
        comparison, percentiles = self.comparisons[name], sorted({50, self.goal.percentile, 99})
        rows = []
        for load in comparison.loads:
            for contender in comparison.contenders:
                if results := comparison.at(contender, load):
                    figures = [each.figures for each in results]
                    cached = [each.cached_share for each in results if each.cached_share is not None]
                    row = [f"{load:g}", contender.title, _with_range(Runs.of(each.per_s for each in figures))]
                    row += [_with_range(Runs.of(each.ttft_s(p) for each in figures)) for p in percentiles]
                    row += [f"{Runs.of(cached).median:.0%}" if cached else "-"]
                    row += [f"{sum(each.failed for each in figures)} of {sum(each.sent for each in figures)}"]
                    rows.append([*row, str(len(results)), _limits(results)])
        setting, scale, package = comparison.setting, comparison.setting.scale, WORKLOADS[name].tool.package
        note = f"Sent by {package.name} {package.version} to {setting.engines}. Each engine holds {scale.kv_tokens:,} "
        note += f"tokens and prefills {scale.prefill_tps:,.0f} a second."
        if scale.shrink > 1:
            note += f" Prompts are 1/{scale.shrink} and outputs 1/{scale.output_shrink} of the published size."
        note += f" The trace is {setting.trace}." if setting.trace else ""
        note += f" Points have {setting.length:g} times their usual length." if setting.length != 1 else ""
        heads = [WORKLOADS[name].unit, "router", "responses/s", *(f"TTFT p{p:g}, s" for p in percentiles)]
        heads += ["cache hits", "failed", "runs", "limited by"]
        return Section(WORKLOADS[name].title, note, heads, rows)

    def charts(self, name: str) -> dict[int, str]:
        """By the number of routers. A point with too many failures to have the percentile is left out."""
        comparison, charts = self.comparisons[name], {}
        others = sorted({each.name for each in comparison.contenders} - set(TITLES))
        for routers in sorted({each.routers for each in comparison.contenders}):
            curves: dict[str, list[tuple[float, float]]] = {TITLES.get(one, one): [] for one in (*TITLES, *others)}
            for (contender, _), results in sorted(comparison.cells.items()):
                ttft_s = Runs.of(each.figures.ttft_s(self.goal.percentile) for each in results).median
                if contender.routers == routers and math.isfinite(ttft_s):
                    per_s = Runs.of(each.figures.per_s for each in results).median
                    curves[TITLES.get(contender.name, contender.name)].append((per_s, ttft_s))
            subtitle = f"{routers} router{'s' * (routers > 1)}, {printable(comparison.setting.engines)}"
            axes = "throughput, responses a second", f"TTFT p{self.goal.percentile:g}, seconds"
            if any(curves.values()):
                labels = Labels(WORKLOADS[name].title, subtitle, *axes, (self.goal.ttft_s, "limit"))
                charts[routers] = curve_chart(curves, labels)
        return charts

    def text(self, is_full: bool) -> str:
        points = map(self.points, self.comparisons) if is_full else ()
        return "\n\n".join(each.text() for each in (*points, self.capacities(), self.losses(), self.problems()))

    def html(self) -> str:
        parts = ["<h1>Routers on public workloads</h1>", self.capacities().html()]
        parts += [self.losses().html(), self.problems().html()]
        for name in self.comparisons:
            points = self.points(name)
            parts += [f"<h2>{escape(points.title)}</h2><p>{escape(printable(points.note))}</p>"]
            parts += [*self.charts(name).values(), f"<details><summary>Every load</summary>{points.table()}</details>"]
        machines = sorted({each.machine.rpartition("; load")[0] or each.machine for each in self.results})
        parts += ["<h2>Where the tools and routers ran</h2>", *(f"<p>{escape(each)}</p>" for each in machines)]
        head = '<meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">'
        head += (
            """<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">"""
        )
        head += f"<title>Routers on public workloads</title><style>{STYLE}</style>"
        return "\n".join([f'<!doctype html>\n<html lang="en"><head>{head}</head><body>', *parts, "</body></html>\n"])
