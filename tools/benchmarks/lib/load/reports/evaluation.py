"""The report on public workloads, for the terminal and as one HTML file that needs no other."""

import math
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from html import escape

from ...table import markdown
from ..contenders import COMPARED, Contender
from ..cpu import BUSY_MAX
from ..store import Record
from ..workloads.public import WORKLOADS
from . import tables, verdict
from .analysis import Comparison, Goal
from .chart import Labels, curve_chart
from .spread import RUNS_FOR_A_SPREAD, Runs
from .tables import Column, Measure
from .text import number, paragraph, printable

STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; color: #222; max-width: 1160px; margin: 2em auto; padding: 0 1em }
h2 { margin-top: 2em; border-bottom: 1px solid #ddd } p { max-width: 50em } summary { cursor: pointer }
.table { overflow-x: auto } table { border-collapse: collapse; font-variant-numeric: tabular-nums }
th, td { padding: .3em .8em; border-bottom: 1px solid #e4e4e4; text-align: left; vertical-align: top }
th { background: #f4f5f7 } td:first-child { white-space: nowrap } svg { width: 570px; max-width: 100%; height: auto }
.verdict { font-size: 1.3em; font-weight: 600; margin-bottom: 0 } ul { max-width: 48em; color: #555 }
"""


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


def _limits(results: Iterable[Record]) -> str:
    return ", ".join(sorted({each.limited_by for each in results} - {""}))


class Report:
    def __init__(self, results: Iterable[Record], goal: Goal) -> None:
        self.results, self.goal = list(results), goal
        own = {name: [each for each in self.results if each.point.workload == name] for name in WORKLOADS}
        self.comparisons = {name: Comparison(results, goal) for name, results in own.items() if results}

    def capacities(self) -> Section:
        def cells(comparison: Comparison, contender: Contender) -> list[str]:
            if not (knees := comparison.knees(contender)):
                return ["-", "-", "-", "0"]
            runs, beyond = Runs.of(knee.load for knee in knees), Runs.of(knee.beyond for knee in knees).median
            load = "\N{GREATER-THAN OR EQUAL TO} " * math.isinf(beyond) + number(runs.median)
            ends = runs.values[0], runs.values[-1]
            if not is_repeated:
                ends = knees[0].within or math.inf, beyond
            bounds = (number(end) if math.isfinite(end) else "-" for end in ends)
            return [load if runs.median else f"< {number(beyond)}", *bounds, str(len(knees))]

        is_repeated = any(len(each.knees(one)) > 1 for each in self.comparisons.values() for one in each.contenders)
        rows = [
            [f"{name}, {WORKLOADS[name].unit}", contender.title, *cells(each, contender)]
            for name, each in self.comparisons.items()
            for contender in each.contenders
        ]
        heads = ["median", "lowest run", "highest run"] if is_repeated else ["load", "limit met at", "missed at"]
        return Section(
            f"Load within a TTFT p{self.goal.percentile:g} of {self.goal.ttft_s:g} s",
            "Higher is better. It is interpolated between two measured loads. Failed requests count as too slow.",
            ["workload", "router", *heads, "runs"],
            rows,
        )

    def engines(self) -> Section:
        """Every point has new nodes, and those that saw the most responses know the most."""
        title = "What the nodes learned about the engines"
        told = (each for each in self.results if each.estimates)
        if not (result := max(told, key=lambda each: (each.figures.sent or 0) - each.figures.failed, default=None)):
            return Section(title, "No node reported estimates. Grapevine does so from version 0.6.", [], [])
        rows = []
        for url, estimates in sorted(result.estimates.items()):
            cache, batch, speed = (estimates[name] for name in ("cache_size", "batch_limit", "speed"))
            row = [url, number(cache["tokens"]), cache["source"]]
            row += [number(batch["requests"]), batch["source"]] if batch["requests"] else ["not seen", "-"]
            rows.append(
                [*row, number(speed["prefill_tokens_per_s"]), number(speed["output_token_ms"]), speed["source"]]
            )
        point = result.point
        note = (
            f"Routing used these estimates after {point.workload} at {point.load:g} {WORKLOADS[point.workload].unit}. "
        )
        note += 'The source "engine" is what an engine states, and "default" means that nothing was learned. '
        note += "A measured batch limit is where requests began to queue, which can be below the engine's setting."
        heads = [
            "engine",
            "cache, tokens",
            "source",
            "batch limit",
            "source",
            "prefill, tokens/s",
            "TPOT, ms",
            "source",
        ]
        return Section(title, note, heads, rows)

    def losses(self) -> Section:
        rows = []
        for name, comparison in self.comparisons.items():
            for loss in comparison.losses():
                load = "" if loss.load is None else f"{loss.load:g} {WORKLOADS[name].unit}"
                ours, theirs = loss.our_runs, loss.rival_runs
                figures = map(number, (ours.median, theirs.median, max(ours.spread, theirs.spread)))
                rows.append([name, load, loss.measure, loss.rival.title, *figures])
        cells = [results for each in self.comparisons.values() for results in each.cells.values()]
        single = sum(len(results) < RUNS_FOR_A_SPREAD for results in cells)
        note = f"{'Here a' if rows else 'No'} rival with as many routers is better by more than the spread of the runs."
        if single == len(cells) and not rows:
            note = "One run has no spread, so single loads were not compared. Repeat the command with --runs 3."
        elif single:
            note += f" {single} of {len(cells)} points have only one run, and were not judged."
        heads = ["workload", "load", "measure", "rival", "with Grapevine", "with the rival", "spread"]
        return Section("Where Grapevine is behind", note, heads, rows)

    def problems(self) -> Section:
        rows = []
        for name, comparison in self.comparisons.items():
            for contender in comparison.contenders:
                own = [each.figures for load in comparison.loads for each in comparison.at(contender, load)]
                if failed := sum(each.failed for each in own):
                    error = sum((Counter(each.errors) for each in own), Counter[str]()).most_common(1)[0][0]
                    rows.append(
                        [name, contender.title, f"{failed:,}", f"{sum(each.sent or 0 for each in own):,}", error]
                    )
        failed, sent = (sum(getattr(each.figures, name) or 0 for each in self.results) for name in ("failed", "sent"))
        note = f"{failed:,} of {sent:,} requests failed."
        if failed and any(each.is_searched for each in self.results):
            note += " The search overloads every router on purpose, so timeouts are expected."
        for limit, count in Counter(_limits([each]) for each in self.results).items():
            if limit:
                note += f" In {count} of {len(self.results)} measurements the {limit} used over {BUSY_MAX:.0%} of its"
                note += " CPU time, so it may have been the limit rather than the fleet. --again limited repeats them."
        return Section(
            "Failures and limits", note, ["workload", "router", "failed", "sent", "most frequent error"], rows
        )

    def points(self, name: str) -> Section:
        def ttft(percentile: float) -> Measure:
            return Measure(f"TTFT p{percentile:g}, s", lambda each: each.ttft_s(percentile), number)

        comparison, goal = self.comparisons[name], self.goal.percentile
        columns: tables.Columns = [
            Measure("responses/s", lambda each: each.per_s, number),
            tables.TOKENS,
            *map(ttft, sorted({50, goal, 99})),
            ttft(goal).spread(f"spread of p{goal:g}, s"),
            tables.CACHED,
            tables.FAILED,
            Column("sent", lambda runs: f"{sum(each.figures.sent or 0 for each in runs):,}"),
            tables.RUNS,
            Column("limited by", _limits),
        ]
        cells = ((load, each) for load in comparison.loads for each in comparison.contenders)
        grid = {(f"{load:g}", each): runs for load, each in cells if (runs := comparison.at(each, load))}
        (_, *heads), rows = tables.row_for_each(grid, columns)
        setting, scale, package = comparison.setting, comparison.setting.scale, WORKLOADS[name].tool.package
        note = f"Sent by {package.name} {package.version} to {setting.engines}. Each engine holds {scale.kv_tokens:,} "
        note += f"tokens and prefills {scale.prefill_tps:,.0f} a second."
        for what, shrink in (("Prompts", scale.shrink), ("Outputs", scale.output_shrink)):
            note += f" {what} are 1/{shrink} of the published size." if shrink > 1 else ""
        note += f" The trace is {setting.trace}." if setting.trace else ""
        note += f" Points have {setting.length:g} times their usual length." if setting.length != 1 else ""
        return Section(WORKLOADS[name].title, note, [WORKLOADS[name].unit, *heads], rows)

    def charts(self, name: str) -> dict[int, str]:
        """By the number of routers. A tuned rival stands for its defaults.

        A point with too many failures to have the percentile is left out.
        """
        comparison, charts = self.comparisons[name], {}
        others = sorted({each.name for each in comparison.contenders} - set(COMPARED))
        for routers in sorted({each.routers for each in comparison.contenders}):
            shown = {one: Contender(one, routers) for one in (*COMPARED, *others)}
            shown |= {one.name: one for one in comparison.contenders if one.routers == routers and one.tuning}
            curves: dict[str, list[tuple[float, float]]] = {one.kind: [] for one in shown.values()}
            for (contender, _), results in sorted(comparison.cells.items()):
                ttft_s = Runs.of(each.figures.ttft_s(self.goal.percentile) for each in results).median
                if contender in shown.values() and math.isfinite(ttft_s):
                    per_s = Runs.of(each.figures.per_s for each in results).median
                    curves[contender.kind].append((per_s, ttft_s))
            subtitle = f"{routers} router{'s' * (routers > 1)}, {printable(comparison.setting.engines)}"
            axes = "throughput, responses a second", f"TTFT p{self.goal.percentile:g}, seconds"
            if any(curves.values()):
                labels = Labels(WORKLOADS[name].title, subtitle, *axes, (self.goal.ttft_s, "limit"))
                charts[routers] = curve_chart(curves, labels)
        return charts

    def _summary(self) -> list[Section]:
        return [self.capacities(), self.engines(), self.losses(), self.problems()]

    def text(self, is_full: bool) -> str:
        lines = [line for finding in verdict.findings(self.comparisons) for line in finding]
        lines += [f"- {caveat}" for caveat in verdict.caveats(self.comparisons)]
        opening = "\n".join(paragraph(printable(line)) for line in lines)
        points = map(self.points, self.comparisons) if is_full else ()
        return "\n\n".join([opening, *(each.text() for each in (*self._summary(), *points))])

    def html(self) -> str:
        parts = ["<h1>Routers on public workloads</h1>"]
        for headline, evidence in verdict.findings(self.comparisons):
            parts += [f'<p class="verdict">{escape(printable(headline))}</p><p>{escape(printable(evidence))}</p>']
        parts += ["<ul>", *(f"<li>{escape(caveat)}</li>" for caveat in verdict.caveats(self.comparisons)), "</ul>"]
        parts += [each.html() for each in self._summary()]
        for name in self.comparisons:
            points = self.points(name)
            parts += [f"<h2>{escape(points.title)}</h2><p>{escape(printable(points.note))}</p>"]
            parts += [*self.charts(name).values(), "<p>Charts omit loads at which too many requests failed.</p>"]
            is_open = len(self.comparisons) == 1
            parts += [f"<details{' open' * is_open}><summary>Every load</summary>{points.table()}</details>"]
        machines = sorted({each.machine.rpartition("; load")[0] or each.machine for each in self.results})
        machines += sorted({each.version for each in self.results} - {""})
        parts += ["<h2>Where the tools and routers ran</h2>", *(f"<p>{escape(each)}</p>" for each in machines)]
        head = '<meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">'
        head += (
            """<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">"""
        )
        head += f"<title>Routers on public workloads</title><style>{STYLE}</style>"
        return "\n".join([f'<!doctype html>\n<html lang="en"><head>{head}</head><body>', *parts, "</body></html>\n"])
