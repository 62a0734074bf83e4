"""The result of a part as Markdown, for the terminal and for its place in docs/benchmarks.md."""

import re
import textwrap
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from ..run import BenchmarkError
from .figures import Figures

PAGE = Path("docs/benchmarks.md")
COLUMNS = 120


def seconds(value: float) -> str:
    return f"{value:.{2 if value < 1 else 1 if value < 10 else 0}f}"


def first_token(figures: Figures) -> str:
    return f"{seconds(figures.first_p50_s)} / {seconds(figures.first_p99_s)}"


def longest(figures: Figures) -> str:
    return ("> " if figures.is_longest_open else "") + seconds(figures.longest_s)


def paragraph(text: str, bullet: str = "") -> str:
    indent = " " * len(bullet)
    return textwrap.fill(text, COLUMNS, initial_indent=bullet, subsequent_indent=indent, break_on_hyphens=False)


@dataclass
class Report:
    blocks: list[str] = field(default_factory=list)
    goals: list[str] = field(default_factory=list)
    files: dict[str, str] = field(default_factory=dict)  # beside the page, by name

    def add_table(self, heads: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
        lines = [f"| {' | '.join(map(str, row))} |" for row in (heads, *rows)]
        if len(lines) > 1:
            self.blocks.append("\n".join([lines[0], "|---" * len(heads) + "|", *lines[1:]]))

    def add_goal(self, is_reached: bool, goal: str, measured: str) -> None:
        self.goals.append(paragraph(f"{'Reached:' if is_reached else '**Not reached:**'} {goal} ({measured}).", "- "))

    def text(self, footnote: str) -> str:
        return "\n\n".join(filter(None, [*self.blocks, "\n".join(self.goals), paragraph(footnote)]))

    def write_to_page(self, part: str, footnote: str) -> None:
        """Replace what stands between the two marks of the part."""
        begin, end = f"<!-- tools/bench overload {part} --docs -->\n", "<!-- end -->\n"
        place = re.compile(f"{re.escape(begin)}.*?{re.escape(end)}", re.DOTALL)
        page, count = place.subn(lambda _: f"{begin}\n{self.text(footnote)}\n\n{end}", PAGE.read_text())
        if count != 1:
            raise BenchmarkError(f"{PAGE} must have the line {begin.strip()} once, and {end.strip()} after it")
        PAGE.write_text(page)
        for name, content in self.files.items():
            PAGE.with_name(name).write_text(content)
