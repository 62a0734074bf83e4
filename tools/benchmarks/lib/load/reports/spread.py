"""Tells whether a difference between repeated runs exceeds their noise."""

import math
from collections.abc import Iterable
from dataclasses import dataclass
from statistics import median

RUNS_FOR_A_SPREAD = 2


@dataclass(frozen=True)
class Runs:
    """One figure of repeated runs."""

    values: tuple[float, ...]

    @staticmethod
    def of(values: Iterable[float]) -> "Runs":
        return Runs(tuple(sorted(values)))

    @property
    def median(self) -> float:
        return median(self.values)

    @property
    def spread(self) -> float:
        return 0 if self.values[0] == self.values[-1] else self.values[-1] - self.values[0]

    def exceeds(self, other: "Runs") -> bool:
        """Whether its median is higher by more than the larger of the two spreads."""
        if min(len(self.values), len(other.values)) < RUNS_FOR_A_SPREAD:
            return False
        if math.isinf(self.median):
            return math.isfinite(other.values[-1])
        return self.median - other.median > max(self.spread, other.spread)
