"""Tables in Markdown, and the medians of several rounds as such a table."""

from collections.abc import Iterable, Sequence
from math import isnan
from statistics import median, quantiles


def markdown(heads: Sequence[str], rows: Iterable[Sequence[object]], is_aligned: bool = True) -> str:
    """Aligned columns are for a terminal, and the others for a page."""
    lines = [list(map(str, cells)) for cells in (heads, *rows)]
    first, *others = widths = [max(map(len, column)) if is_aligned else 1 for column in zip(*lines, strict=True)]
    if is_aligned:
        lines = [[title.ljust(first), *map(str.rjust, cells, others)] for title, *cells in lines]
    head, *body = (f"| {' | '.join(cells)} |" for cells in lines)
    return "\n".join((head, "".join("|" + "-" * (width + 2) for width in widths) + "|", *body))


def print_table(heads: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    print(f"\n{markdown(heads, rows)}", flush=True)


def _cell(values: list[float]) -> str:
    if not values:
        return "-"
    value = median(values)
    return f"{value:,.{0 if value >= 100 or isinstance(value, int) else 1 if value >= 10 else 2}f}"


def _ratio_cell(values: list[float]) -> str:
    """With the quartiles, which show whether a difference exceeds the noise. Of three rounds, they are the range."""
    if len(values) < 3:
        return _cell(values)
    low, _, high = quantiles(values)
    return f"{_cell(values)} ({_cell([low])} to {_cell([high])})"


class Table:
    """Rows, and columns behind `first_columns`, appear in the order of their first figure."""

    def __init__(self, *first_columns: str) -> None:
        self._first_columns = first_columns
        self._rows: dict[str, dict[str, list[float]]] = {}

    def add(self, row: str, column: str, value: float) -> None:
        """A round without a result adds NaN, so that later rounds stay paired."""
        self._rows.setdefault(row, {}).setdefault(column, []).append(value)

    def print(self, *divisors: str, also: tuple[str, ...] = ()) -> None:
        """The last columns divide grapevine, and `also`, by `divisors` round by round, which cancels drift."""
        used = (column for cells in self._rows.values() for column in cells)
        columns = list(dict.fromkeys((*self._first_columns, *used)))
        ratios = [(dividend, divisor) for dividend in ("grapevine", *also) for divisor in divisors]
        rows = []
        for row, cells in self._rows.items():
            texts = [_cell([value for value in cells.get(column, []) if not isnan(value)]) for column in columns]
            for dividend, divisor in ratios:
                pairs = zip(cells.get(dividend, []), cells.get(divisor, []), strict=False)
                texts.append(_ratio_cell([ours / theirs for ours, theirs in pairs if theirs > 0 and not isnan(ours)]))
            rows.append([row, *texts])
        print_table(["", *columns, *(" / ".join(ratio).removeprefix("grapevine ") for ratio in ratios)], rows)
