"""Line charts, scatter plots and bar charts as SVG."""

import itertools
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from html import escape
from typing import NamedTuple

from .spread import Runs

WIDTH, HEIGHT = 720, 440
LEFT, RIGHT, TOP, BOTTOM = 64, 696, 104, 386  # of the plot
MARGIN, LEGEND_Y = 20, 80
# Colours of Okabe and Ito, which also the colour-blind tell apart, and a pattern of dashes.
STROKES = (("#0072b2", "none"), ("#009e73", "8 4"), ("#d55e00", "2 4"), ("#cc79a7", "10 3 2 3"), ("#000", "5 5"))
STEPS_MAX = 8
LETTER_WIDTH, LINE_HEIGHT, DOT_RADIUS = 7, 16, 5

Curves = Mapping[str, Sequence[tuple[float, float]]]


@dataclass(frozen=True)
class Labels:
    """A chart is also shown away from its page, so it says itself what was measured."""

    title: str
    subtitle: str
    x: str
    y: str
    mark: tuple[float, str] = (0, "")  # where a dashed line crosses the plot, and what it means


def _text(x: float, y: float, text: str, anchor: str = "middle", more: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}"{more}>{escape(text)}</text>'


@dataclass(frozen=True)
class Axis:
    ticks: Sequence[float]  # the first and the last are its ends
    is_logarithmic: bool = False

    def share(self, value: float) -> float:
        low, high, at = (math.log(x) if self.is_logarithmic else x for x in (self.ticks[0], self.ticks[-1], value))
        return (at - low) / (high - low)


def _across(axis: Axis, x: float) -> float:
    return LEFT + (RIGHT - LEFT) * axis.share(x)


def _up(axis: Axis, y: float) -> float:
    return BOTTOM - (BOTTOM - TOP) * axis.share(y)


def _svg(labels: Labels, parts: Sequence[str]) -> str:
    size = f'width="{WIDTH}" height="{HEIGHT}" viewBox="0 0 {WIDTH} {HEIGHT}"'
    head = [f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13" fill="#222">']
    head += [f"<title>{escape(labels.title)}</title>", f'<rect width="{WIDTH}" height="{HEIGHT}" fill="#fff"/>']
    head += [_text(MARGIN, 28, labels.title, "start", ' font-size="17" font-weight="bold"')]
    return "\n".join([*head, _text(MARGIN, 50, labels.subtitle, "start"), *parts, "</svg>\n"])


def _draw(curves: Curves, labels: Labels, x_axis: Axis, y_axis: Axis, mark: list[str]) -> str:
    """An empty curve is not shown but keeps its colour, so that a name has the same one in every chart."""
    parts = [_text((LEFT + RIGHT) / 2, HEIGHT - 12, labels.x)]
    parts += [_text(-(TOP + BOTTOM) / 2, MARGIN + 4, labels.y, more=' transform="rotate(-90)"')]
    parts += [_text(_across(x_axis, x), BOTTOM + 20, f"{x:g}") for x in x_axis.ticks]
    for value in y_axis.ticks:
        y = _up(y_axis, value)
        parts += [f'<path d="M{LEFT} {y:.0f}H{RIGHT}" stroke="#ddd"/>', _text(LEFT - 12, y + 4, f"{value:g}", "end")]
    parts += mark
    legend_x = MARGIN
    for (name, curve), (colour, dashes) in zip(curves.items(), itertools.cycle(STROKES)):
        if points := [(_across(x_axis, x), _up(y_axis, y)) for x, y in curve]:
            path = "L".join(f"{x:.0f} {y:.0f}" for x, y in points)
            stroke = f'fill="none" stroke="{colour}" stroke-width="2.5" stroke-dasharray="{dashes}"'
            parts += [f'<path d="M{path}" {stroke}/>', f'<path d="M{legend_x} {LEGEND_Y - 4}h28" {stroke}/>']
            parts += [f'<circle cx="{x:.0f}" cy="{y:.0f}" r="3.5" fill="{colour}"/>' for x, y in points]
            parts += [_text(legend_x + 34, LEGEND_Y, name, "start")]
            legend_x += 60 + LETTER_WIDTH * len(name)
    return _svg(labels, parts)


def line_chart(lines: Mapping[str, Mapping[int, float]], labels: Labels) -> str:
    """`lines` has y by x for each name, at two or more x. The y axis begins at 0, and the mark is an x."""
    x_axis = Axis(sorted({x for line in lines.values() for x in line}))
    highest = max(y for line in lines.values() for y in line.values())
    step = max(1, math.ceil(highest / STEPS_MAX))
    y_axis = Axis(range(0, step * (math.floor(highest / step) + 1) + 1, step))
    mark = []
    if x_axis.ticks[0] <= labels.mark[0] <= x_axis.ticks[-1]:
        x = _across(x_axis, labels.mark[0])
        mark += [f'<path d="M{x:.0f} {TOP}V{BOTTOM}" stroke="#888" stroke-dasharray="3 3"/>']
        mark += [_text(x + 6, BOTTOM - 8, f"\N{LEFTWARDS ARROW} {labels.mark[1]}", "start", ' fill="#555"')]
    return _draw({name: sorted(line.items()) for name, line in lines.items()}, labels, x_axis, y_axis, mark)


def curve_chart(curves: Curves, labels: Labels) -> str:
    """Joins the points of each curve in their order. The y axis is logarithmic, and the mark is a y."""
    x_axis = _axis_from_zero(max(x for curve in curves.values() for x, _ in curve))
    ys = [labels.mark[0], *(y for curve in curves.values() for _, y in curve)]
    ticks = _round_numbers(1, 3)
    low, high = max(tick for tick in ticks if tick <= min(ys)), min(tick for tick in ticks if tick > max(ys))
    y_axis = Axis([tick for tick in ticks if low <= tick <= high], is_logarithmic=True)
    y = _up(y_axis, labels.mark[0])
    mark = [f'<path d="M{LEFT} {y:.0f}H{RIGHT}" stroke="#888" stroke-dasharray="3 3"/>']
    mark += [_text(LEFT + 6, y - 6, labels.mark[1], "start", ' fill="#555"')]
    return _draw(curves, labels, x_axis, y_axis, mark)


@dataclass(frozen=True)
class Dot:
    x: float
    y: float
    name: str
    is_lower_bound: bool = False  # of x


class Box(NamedTuple):
    """The room that a dot or its name takes, around its centre. It is one line high."""

    x: float
    y: float
    width: float

    def overlaps(self, other: "Box") -> bool:
        return abs(self.x - other.x) < (self.width + other.width) / 2 and abs(self.y - other.y) < LINE_HEIGHT


def place_name(name: str, dot: Box, taken: Sequence[Box]) -> Box:
    """The nearest room inside the plot that covers the least. Measured points can be anywhere, also on each other."""
    width = LETTER_WIDTH * len(name)
    aside = (dot.width + width) / 2 + DOT_RADIUS
    rooms = [
        Box(min(dot.x + right, WIDTH - DOT_RADIUS - width / 2), dot.y + lines * (LINE_HEIGHT + 3), width)
        for lines in (0, -1, 1, -2, 2, -3, 3)
        for right in (0, aside, -aside)
    ]
    inside = [room for room in rooms if room.x - width / 2 >= LEFT and TOP <= room.y < BOTTOM]
    return min(inside, key=lambda room: sum(map(room.overlaps, taken)))


def _leader_line(dot: Box, name: Box, colour: str) -> str:
    """Where dots are close together, a name may stand nearer to another one than to its own."""
    x = min(max(dot.x, name.x - name.width / 2), name.x + name.width / 2)
    y = min(max(dot.y, name.y - LINE_HEIGHT / 2), name.y + LINE_HEIGHT / 2)
    return f'<line x1="{dot.x:.0f}" y1="{dot.y:.0f}" x2="{x:.0f}" y2="{y:.0f}" stroke="{colour}" stroke-width="0.6"/>'


def dot_chart(curve_name: str, curve: Sequence[Dot], groups: Sequence[Sequence[Dot]], labels: Labels) -> str:
    """Named dots on a logarithmic x axis. A line joins those of the curve, and each further group has a colour."""
    groups = [sorted(group, key=lambda dot: -dot.y) for group in groups]  # Names take the room above a dot first.
    dots = [(dot, STROKES[number][0]) for number, group in enumerate((curve, *groups)) for dot in group]
    xs, ticks = [dot.x for dot, _ in dots], _round_numbers(1, 2, 3, 5)
    low, high = max(tick for tick in ticks if tick <= min(xs)), min(tick for tick in ticks if tick > max(xs))
    x_axis = Axis([tick for tick in ticks if low <= tick <= high], is_logarithmic=True)
    y_axis = _axis_from_zero(max(dot.y for dot, _ in dots))
    boxes = {
        dot: Box(_across(x_axis, dot.x), _up(y_axis, dot.y), DOT_RADIUS * (8 if dot.is_lower_bound else 2))
        for dot, _ in dots
    }
    taken, parts = list(boxes.values()), []
    for start, end in itertools.pairwise(boxes[dot] for dot in curve):
        taken += [
            Box(start.x + (end.x - start.x) * at / 10, start.y + (end.y - start.y) * at / 10, 0) for at in range(10)
        ]
    for dot, colour in dots:
        x, y, _ = boxes[dot]
        parts += [f'<circle cx="{x:.0f}" cy="{y:.0f}" r="{DOT_RADIUS}" fill="{colour}"/>']
        if dot.is_lower_bound:
            parts += [f'<path d="M{x:.0f} {y:.0f}h20m-6 -5l6 5l-6 5" fill="none" stroke="{colour}" stroke-width="2"/>']
        taken.append(room := place_name(dot.name, boxes[dot], taken))
        parts += [_leader_line(boxes[dot], room, colour)]
        parts += [_text(room.x, room.y + 4, dot.name, more=f' fill="{colour}"')]
    return _draw({curve_name: [(dot.x, dot.y) for dot in curve]}, labels, x_axis, y_axis, parts)


@dataclass(frozen=True)
class Bar:
    name: str
    runs: Runs
    note: str  # stands in a column at the right
    is_ours: bool


def bar_chart(bars: Sequence[Bar], labels: Labels) -> str:
    """The longest bar is at the top. It ends at the median, and a line spans the runs. `labels.y` heads the notes."""
    left = MARGIN + LETTER_WIDTH * max(len(bar.name) for bar in bars)
    right = RIGHT - LETTER_WIDTH * (len(labels.y) + len(" 1,000 "))
    scale = (right - left) / (max(bar.runs.values[-1] for bar in bars) or 1)
    top = LEGEND_Y + LINE_HEIGHT / 2
    pitch = (HEIGHT - MARGIN - top) / len(bars)
    bold = ' font-weight="bold"'
    parts = [_text(left, LEGEND_Y, labels.x, "start", bold), _text(RIGHT, LEGEND_Y, labels.y, "end", bold)]
    for row, bar in enumerate(sorted(bars, key=lambda bar: -bar.runs.median)):
        y, weight = top + pitch * (row + 0.5), bold if bar.is_ours else ""
        low, middle, high = (left + scale * x for x in (bar.runs.values[0], bar.runs.median, bar.runs.values[-1]))
        colour = STROKES[0][0] if bar.is_ours else "#bbb"
        parts += [f'<path d="M{left} {y:.0f}H{middle:.0f}" stroke="{colour}" stroke-width="{pitch * 0.65:.0f}"/>']
        parts += [f'<path d="M{low:.0f} {y - 4:.0f}v8m0 -4H{high:.0f}m0 -4v8" fill="none" stroke="#222"/>']
        parts += [_text(left - 8, y + 4, bar.name, "end", weight), _text(RIGHT, y + 4, bar.note, "end", weight)]
        parts += [_text(high + 6, y + 4, f"{bar.runs.median:,.0f}", "start", weight)]
    return _svg(labels, parts)


def _axis_from_zero(highest: float) -> Axis:
    highest = highest or 1
    step = min(step for step in _round_numbers(1, 2, 5) if step * STEPS_MAX >= highest)
    return Axis([step * count for count in range(math.floor(highest / step) + 2)])


def _round_numbers(*digits: int) -> list[float]:
    return [float(f"{digit}e{power}") for power in range(-9, 10) for digit in digits]
