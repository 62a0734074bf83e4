"""Line charts as SVG."""

import itertools
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from html import escape

WIDTH, HEIGHT = 720, 440
LEFT, RIGHT, TOP, BOTTOM = 64, 696, 104, 386  # of the plot
MARGIN, LEGEND_Y = 20, 80
# Colours of Okabe and Ito, which also the colour-blind tell apart, and a pattern of dashes.
STROKES = (("#0072b2", "none"), ("#009e73", "8 4"), ("#d55e00", "2 4"), ("#cc79a7", "10 3 2 3"), ("#000", "5 5"))
STEPS_MAX = 8

Curves = Mapping[str, Sequence[tuple[float, float]]]


@dataclass(frozen=True)
class Labels:
    """A chart is also shown away from its page, so it says itself what was measured."""

    title: str
    subtitle: str
    x: str
    y: str
    mark: tuple[float, str]  # where a dashed line crosses the plot, and what it means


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


def _draw(curves: Curves, labels: Labels, x_axis: Axis, y_axis: Axis, mark: list[str]) -> str:
    """An empty curve is not shown but keeps its colour, so that a name has the same one in every chart."""
    parts = [f"<title>{escape(labels.title)}</title>"]
    parts += [f'<rect width="{WIDTH}" height="{HEIGHT}" fill="#fff"/>']
    parts += [_text(MARGIN, 28, labels.title, "start", ' font-size="17" font-weight="bold"')]
    parts += [_text(MARGIN, 50, labels.subtitle, "start"), _text((LEFT + RIGHT) / 2, HEIGHT - 12, labels.x)]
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
            legend_x += 60 + 7 * len(name)
    size = f'width="{WIDTH}" height="{HEIGHT}" viewBox="0 0 {WIDTH} {HEIGHT}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13" fill="#222">'
    return "\n".join([head, *parts, "</svg>\n"])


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
    highest = max(x for curve in curves.values() for x, _ in curve) or 1
    step = min(step for step in _round_numbers(1, 2, 5) if step * STEPS_MAX >= highest)
    x_axis = Axis([step * count for count in range(math.floor(highest / step) + 2)])
    ys = [labels.mark[0], *(y for curve in curves.values() for _, y in curve)]
    ticks = _round_numbers(1, 3)
    low, high = max(tick for tick in ticks if tick <= min(ys)), min(tick for tick in ticks if tick > max(ys))
    y_axis = Axis([tick for tick in ticks if low <= tick <= high], is_logarithmic=True)
    y = _up(y_axis, labels.mark[0])
    mark = [f'<path d="M{LEFT} {y:.0f}H{RIGHT}" stroke="#888" stroke-dasharray="3 3"/>']
    mark += [_text(LEFT + 6, y - 6, labels.mark[1], "start", ' fill="#555"')]
    return _draw(curves, labels, x_axis, y_axis, mark)


def _round_numbers(*digits: int) -> list[float]:
    return [float(f"{digit}e{power}") for power in range(-9, 10) for digit in digits]
