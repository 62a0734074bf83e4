"""Geometric means of paired ratios with their confidence intervals, and what counts as a regression."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from statistics import fmean, stdev

from .runs import TINY, Figures

# The 0.975 quantiles of Student's t, from one degree of freedom on.
T_QUANTILES = (12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262)
# Among dozens of loads some intervals miss by chance, so a single load has the wider tolerance.
LOAD_THROUGHPUT_MIN, GROUP_THROUGHPUT_MIN = 0.95, 0.97
# A gain of a tenth in throughput may cost TTFT.
TTFT_FACTOR, TTFT_SLACK_S, LITTLE_GAIN = 1.25, 1, 1.1

Pairs = list[list[tuple[Figures, Figures]]]  # by load and seed: our figures, and the other side's


@dataclass(frozen=True)
class Ratio:
    mean: float
    low: float
    high: float

    def __str__(self) -> str:
        return f"{self.mean:.2f} ({self.low:.2f}-{self.high:.2f})"


def t_quantile(degrees: int) -> float:
    return T_QUANTILES[degrees - 1] if degrees <= len(T_QUANTILES) else 1.96 + 2.373 / degrees + 3.1 / degrees**2


def _interval(samples: list[float]) -> tuple[float, float, float]:
    mean, margin = fmean(samples), t_quantile(len(samples) - 1) * stdev(samples) / math.sqrt(len(samples))
    return mean, mean - margin, mean + margin


def ratio(pairs: Pairs, figure: str, allowed: Callable[[float], float] = float) -> Ratio:
    """With its 95 % interval. Loads of one seed have the same sessions, so a seed is one sample of their mean."""

    def log_of(ours: Figures, other: Figures) -> float:
        return math.log(max(TINY, getattr(ours, figure)) / max(TINY, allowed(getattr(other, figure))))

    logs = [fmean(log_of(*pair) for pair in of_seed) for of_seed in zip(*pairs, strict=True)]
    return Ratio(*map(math.exp, _interval(logs)))


def speed(pairs: Pairs) -> Ratio:
    """The other side's time to finish a set, over ours."""
    return ratio([[(other, ours) for ours, other in of_load] for of_load in pairs], "whole_set_s")


def _least(pairs: Pairs) -> float:
    return LOAD_THROUGHPUT_MIN if len(pairs) == 1 else GROUP_THROUGHPUT_MIN


def set_regressions(pairs: Pairs) -> list[str]:
    """Those of fixed sets. TTFT is no measure there, since the right answer to overload is to let starts wait."""
    found = [f"speed {speed(pairs)}"] if speed(pairs).high < _least(pairs) else []
    more = [
        sum(ours.failed_begun_sessions - other.failed_begun_sessions for ours, other in of_seed)
        for of_seed in zip(*pairs, strict=True)
    ]
    mean, low, _ = _interval(list(map(float, more)))
    return [*found, f"failed begun sessions, {mean:.1f} more for each seed"] if low > 0 else found


def regressions(pairs: Pairs) -> list[str]:
    """The figures whose whole interval lies beyond their tolerance."""
    turns = ratio(pairs, "turns_per_minute")
    found = [f"throughput {turns}"] if turns.high < _least(pairs) else []
    for quantile in ("p50", "p99"):
        excess = ratio(pairs, f"ttft_s_{quantile}", lambda seconds: TTFT_FACTOR * seconds + TTFT_SLACK_S)
        if turns.mean < LITTLE_GAIN and excess.low > 1:
            found.append(f"TTFT {quantile} {ratio(pairs, f'ttft_s_{quantile}')}")
    return found
