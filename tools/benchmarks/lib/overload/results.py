"""The runs of each contender under each load, and their medians."""

from collections import Counter
from dataclasses import dataclass
from functools import cached_property

from ..published import failures_note
from .contenders import title_of
from .figures import Figures
from .kept import Record


@dataclass(frozen=True)
class Results:
    runs: dict[tuple[str, str], list[Record]]  # by load and contender

    @cached_property
    def figures(self) -> dict[tuple[str, str], dict[str, Figures]]:
        """The medians of each player."""
        return {
            cell: {name: Figures.median([run.players[name] for run in runs]) for name in runs[0].players}
            for cell, runs in self.runs.items()
        }

    def loads(self) -> list[str]:
        return list(dict.fromkeys(load for load, _ in self.runs))

    def contenders(self) -> list[str]:
        return list(dict.fromkeys(contender for _, contender in self.runs))

    def of(self, contender: str, player: str) -> dict[str, Figures]:
        """By load."""
        return {load: players[player] for (load, name), players in self.figures.items() if name == contender}

    def lateness_p99_s(self) -> float:
        return max(run.lateness_p99_s for runs in self.runs.values() for run in runs)

    def note(self) -> str:
        # A run that stands in several cells counts once.
        distinct = {id(run): (name, run) for (_, name), runs in reversed(self.runs.items()) for run in runs}
        failed = Counter(title_of(name) for name, run in distinct.values() for _ in run.failures)
        runs = next(iter(self.runs.values()))
        origin = f"medians of {len(runs)} runs" if len(runs) > 1 else "from one run"
        return f"Figures are {origin} of {runs[0].conditions.seconds:g} s. {failures_note(failed)}"
