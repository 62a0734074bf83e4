"""Figures and lists in words."""

import math
import textwrap

COLUMNS = 120


def number(value: float) -> str:
    return "failed" if math.isinf(value) else f"{value:,.0f}" if value >= 100 else f"{round(value, 3):.3g}"


def seconds(value: float) -> str:
    return "-" if math.isinf(value) else f"{value:.{2 if value < 1 else 1 if value < 10 else 0}f}"


def duration(total_s: float) -> str:
    minutes = max(1, round(total_s / 60))
    return f"{minutes // 60} h {minutes % 60} min" if minutes >= 60 else f"{minutes} min"


def listed(words: list[str], last: str = " and ") -> str:
    return last.join(filter(None, (", ".join(words[:-1]), words[-1])))


def paragraph(text: str) -> str:
    return textwrap.fill(text, COLUMNS, break_on_hyphens=False)


def printable(text: str) -> str:
    """Engines and users choose some of the text, and it must not control a terminal."""
    return "".join(each if each.isprintable() or each == "\n" else repr(each)[1:-1] for each in text)
