"""The result of a part as Markdown: all of it for the terminal, and a summary for docs/performance/benchmarks.md."""

import re
import textwrap
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from ..run import BenchmarkError
from ..spread import Runs
from ..table import markdown
from .contenders import DEFAULT, RIVALS, TITLES
from .figures import Figures
from .results import Results

PAGE = Path("docs/performance/benchmarks.md")
IMAGES = Path("docs/images")
COLUMNS = 120


def seconds(value: float) -> str:
    return f"{value:.{2 if value < 1 else 1 if value < 10 else 0}f}"


def first_token(figures: Figures) -> str:
    return f"{seconds(figures.first_p50_s)} / {seconds(figures.first_p99_s)}"


def longest(figures: Figures) -> str:
    return ("> " if figures.is_longest_open else "") + seconds(figures.longest_s)


def tail(figures: Figures) -> str:
    return ("> " if figures.is_p99_open else "") + seconds(figures.first_p99_s)


def cached_percent(figures: Figures) -> str:
    return f"{figures.cached_share * 100:.0f}"


def median(figures: Figures) -> str:
    return seconds(figures.first_p50_s)


@dataclass(frozen=True)
class Measure:
    """Of the agents' turns."""

    title: str
    text: Callable[[Figures], str]
    merit: Callable[[Figures], float]  # higher is better

    def runs(self, results: Results, load: str, name: str) -> Runs:
        return Runs.of(self.merit(run.players["turns"]) for run in results.runs.get((load, name), []))

    def cell(self, results: Results, load: str, name: str) -> str:
        text = self.text(results.figures[load, name]["turns"])
        is_ahead = name in RIVALS and self.runs(results, load, name).exceeds(self.runs(results, load, DEFAULT))
        return f"**{text}**" if is_ahead else text


@dataclass(frozen=True)
class Spread:
    """The range of the runs' throughputs."""

    of: Measure
    title: str = "its spread"

    def cell(self, results: Results, load: str, name: str) -> str:
        spread = self.of.runs(results, load, name).spread
        return self.of.text(replace(results.figures[load, name]["turns"], per_s=spread))


PER_SECOND = Measure("turns/s", lambda turns: f"{turns.per_s:.2f}", lambda turns: turns.per_s)
PER_MINUTE = Measure("turns/min", lambda turns: f"{turns.per_s * 60:.0f}", lambda turns: turns.per_s)
CACHED = Measure("cache hit rate, %", cached_percent, lambda turns: turns.cached_share)
MEDIAN = Measure("TTFT p50, s", median, lambda turns: -turns.first_p50_s)
TAIL = Measure("TTFT p99, s", tail, lambda turns: -turns.first_p99_s)
LONGEST = Measure("max TTFT, s", longest, lambda turns: -turns.longest_s)

Summary = Mapping[str, Sequence[Measure | Spread]]  # by load


def summary_of(results: Results, summary: Summary, load_title: Callable[[str], str]) -> str:
    """A table with a column for each contender. Rows of loads that were not run are left out."""
    names = results.contenders()
    cells = [
        ("" if number else load_title(load), row.title, *(row.cell(results, load, name) for name in names))
        for load in results.loads()
        for number, row in enumerate(summary.get(load, ()))
    ]
    return markdown(("load", "measure", *(TITLES[name] for name in names)), cells, is_aligned=False)


def details_of(results: Results, throughput: Measure, load_title: Callable[[str], str]) -> str:
    measures, rows = (throughput, CACHED, MEDIAN, TAIL, LONGEST), []
    for (load, name), players in results.figures.items():
        turns = (each.text(players["turns"]) for each in measures)
        chats = (cell(players["chats"]) if "chats" in players else "" for cell in (median, tail))
        rows.append(
            (load_title(load), TITLES[name], *turns, *chats, sum(len(each.failures) for each in players.values()))
        )
    return markdown(
        ("load", "router", *(each.title for each in measures), "chats' p50, s", "chats' p99, s", "failed"), rows
    )


def with_block(page: Path, command: str, text: str) -> str:
    """The page with this text between the two marks of a command."""
    begin, end = f"<!-- tools/bench {command} --docs -->\n", "<!-- end -->\n"
    place = re.compile(f"{re.escape(begin)}.*?{re.escape(end)}", re.DOTALL)
    content, count = place.subn(lambda _: f"{begin}\n{text}\n\n{end}", page.read_text())
    if count != 1:
        raise BenchmarkError(f"{page} must have the line {begin.strip()} once, and {end.strip()} after it")
    return content


def paragraph(text: str) -> str:
    return textwrap.fill(text, COLUMNS, break_on_hyphens=False)


@dataclass(frozen=True)
class Report:
    details: str
    summary: str
    files: dict[str, str] = field(default_factory=dict)  # for IMAGES, by name
