"""The result of a part as Markdown: all of it for the terminal, and a summary for docs/performance/benchmarks.md."""

import re
import textwrap
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path

from ..run import BenchmarkError
from ..table import markdown
from .contenders import TITLES
from .figures import Figures
from .points import Results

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
class Row:
    """One measure of the agents' turns, under one load."""

    load: str
    title: str
    cell: Callable[[Figures], str]


def summary_of(results: Results, rows: Iterable[Row], load_title: Callable[[str], str]) -> str:
    """A table with a column for each contender. Rows of loads that were not run are left out."""
    names = results.contenders()
    cells = [
        (
            f"{load_title(row.load)}: {row.title}",
            *(row.cell(results.figures[row.load, name]["turns"]) for name in names),
        )
        for row in rows
        if row.load in results.loads()
    ]
    return markdown(("measure", *(TITLES[name] for name in names)), cells, is_aligned=False)


def replace_block(page: Path, command: str, text: str) -> None:
    """Replace what stands between the two marks of a command."""
    begin, end = f"<!-- tools/bench {command} --docs -->\n", "<!-- end -->\n"
    place = re.compile(f"{re.escape(begin)}.*?{re.escape(end)}", re.DOTALL)
    content, count = place.subn(lambda _: f"{begin}\n{text}\n\n{end}", page.read_text())
    if count != 1:
        raise BenchmarkError(f"{page} must have the line {begin.strip()} once, and {end.strip()} after it")
    page.write_text(content)


def paragraph(text: str) -> str:
    return textwrap.fill(text, COLUMNS, break_on_hyphens=False)


@dataclass(frozen=True)
class Report:
    details: str
    summary: str
    files: dict[str, str] = field(default_factory=dict)  # for IMAGES, by name

    def write_to_page(self, part: str, footnote: str, page: Path = PAGE) -> None:
        replace_block(page, f"overload {part}", f"{self.summary}\n\n{paragraph(footnote)}")
        for name, content in self.files.items():
            (IMAGES / name).write_text(content)
