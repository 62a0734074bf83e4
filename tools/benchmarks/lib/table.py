"""Figures of several rounds, printed as a table of medians."""

from statistics import median


def _cell(values: list[float]) -> str:
    if not values:
        return "-"
    value = median(values)
    return f"{value:,.{0 if value >= 100 or isinstance(value, int) else 1 if value >= 10 else 2}f}"


class Table:
    """Rows, and columns behind `first_columns`, appear in the order of their first figure."""

    def __init__(self, *first_columns: str) -> None:
        self._first_columns = first_columns
        self._rows: dict[str, dict[str, list[float]]] = {}

    def add(self, row: str, column: str, value: float) -> None:
        self._rows.setdefault(row, {}).setdefault(column, []).append(value)

    def print(self, *divisors: str, also: tuple[str, ...] = ()) -> None:
        """The last columns divide grapevine, and `also`, by `divisors` round by round, which cancels drift."""
        used = (column for cells in self._rows.values() for column in cells)
        columns = list(dict.fromkeys((*self._first_columns, *used)))
        ratios = [(dividend, divisor) for dividend in ("grapevine", *also) for divisor in divisors]
        lines = [["", *columns, *(" / ".join(ratio).removeprefix("grapevine ") for ratio in ratios)]]
        for row, cells in self._rows.items():
            figures = [cells.get(column, []) for column in columns]
            for dividend, divisor in ratios:
                pairs = zip(cells.get(dividend, []), cells.get(divisor, []), strict=False)
                figures.append([ours / theirs for ours, theirs in pairs if theirs > 0])
            lines.append([row, *map(_cell, figures)])
        first, *widths = (max(map(len, column)) for column in zip(*lines, strict=True))
        print()
        for row, *texts in lines:
            print(row.ljust(first), *(text.rjust(width + 2) for text, width in zip(texts, widths, strict=True)))
