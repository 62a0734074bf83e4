"""A sweep measures one load of another part, where Grapevine with each TTFT target is a contender of its own."""

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from launcher.process import Processes

from ..run import BenchmarkError
from . import kept, on_dynamo, on_mocks
from .figures import Figures, Players
from .part import Given, Part
from .points import Plan, Point, Results, measure_points

RESULTS = Path("tools/benchmarks/results")  # the points that the manual shows
OFF, DEFAULT = "off", "grapevine"


@dataclass(frozen=True)
class Record:
    """A measured point. Those of one report may come from different runs."""

    turns: Figures
    chats: Figures
    conditions: kept.Conditions
    lateness_p99_s: float


Records = Mapping[str, Record]  # by contender


def is_target(name: str) -> bool:
    """A target is named by its seconds, as 30s, or as a multiple of the TTFT p99 of `off`, as 2x."""
    return bool(re.fullmatch(r"[0-9]+(\.[0-9]+)?[sx]", name)) and float(name[:-1]) > 0


def is_relative(name: str) -> bool:
    return is_target(name) and name.endswith("x")


def target_of(name: str, known: Records) -> float | None:
    """The target of a contender in seconds."""
    if not is_relative(name):
        return float(name[:-1]) if is_target(name) else None
    if OFF not in known or math.isnan(known[OFF].turns.first_p99_s):
        raise BenchmarkError(f"the target {name} needs a TTFT p99 of `off`: add off to --routers, or raise --seconds")
    return round(float(name[:-1]) * known[OFF].turns.first_p99_s, 3)


def stages(names: Sequence[str]) -> list[list[str]]:
    """If `off` is measured, the targets that depend on it have to follow it."""
    later = [name for name in names if is_relative(name) and OFF in names]
    return [stage for stage in ([name for name in names if name not in later], later) if stage]


@dataclass(frozen=True)
class Sweep:
    name: str
    part: Part
    load: str
    contenders: tuple[str, ...]
    short_contenders: tuple[str, ...]
    chart: str = ""  # the name of its file

    def check_names(self, names: Sequence[str]) -> None:
        known = [name for name in self.contenders if not is_target(name)]
        if unknown := [name for name in names if name not in known and not is_target(name)]:
            raise BenchmarkError(f"--routers takes {', '.join(known)} and targets like 30s or 2x; not '{unknown[0]}'")

    def start(self, given: Given, name: str, target_s: float | None, group: Processes) -> Players:
        if target_s is None:
            return self.part.start(given, self.load, name, group)
        grapevine = replace(given.grapevine, flags=f"{given.grapevine.flags} --ttft-target-secs {target_s}")
        players = self.part.start(replace(given, grapevine=grapevine), self.load, DEFAULT, group)
        return {player: (load, replace(client, target_s=target_s)) for player, (load, client) in players.items()}

    def measure(self, names: Sequence[str], given: Given, plan: Plan, earlier: Records) -> dict[str, Record]:
        """Relative targets follow the `off` of `earlier`, unless `names` has it."""
        records: dict[str, Record] = {}
        conditions = kept.Conditions.here(plan.seconds, given.grapevine.flags)
        for stage in stages(names):
            targets = {name: target_of(name, {**earlier, **records}) for name in stage}
            points = [Point(self.load, name, partial(self.start, given, name, targets[name])) for name in stage]
            results = measure_points(points, plan)
            results.print_failures()
            records |= _records_of(results, conditions)
        return records

    def read(self, folder: Path, names: Sequence[str] = ()) -> dict[str, Record]:
        """Without names, this reads all that the folder has."""
        records: dict[str, Record] = {}
        for name in names or kept.contenders(folder, self.name, self.load):
            records |= _records_of(*kept.combine(folder, self.name, [(self.load, name)]))
        return records

    def write(self, folder: Path, records: Records) -> None:
        for name, record in records.items():
            figures = {(self.load, name): {"turns": record.turns, "chats": record.chats}}
            kept.keep(folder, self.name, Results(figures, record.lateness_p99_s), record.conditions)


def _records_of(results: Results, conditions: kept.Conditions) -> dict[str, Record]:
    return {
        name: Record(players["turns"], players["chats"], conditions, results.lateness_p99_s)
        for (_, name), players in results.figures.items()
    }


# No router can meet 1 s here, since an idle engine takes longer to prefill the first turn of a session.
TARGET = Sweep("target", on_mocks.PART, "60", (OFF, DEFAULT, "2x", "1.5x", "1.25x", "0.5x", "1s"), (OFF, "2x"))
# Dynamo's routers work only with its own engines. Other routers reach the same engines through a frontend each.
FRONTIER = Sweep(
    "frontier",
    on_dynamo.PART,
    "2.0",
    contenders=(OFF, DEFAULT, "60s", "50s", "40s", "35s", "30s", "25s", "20s", "15s", "smg", "kv", "thunderagent"),
    short_contenders=("40s", "smg", "kv", "thunderagent"),
    chart="frontier.svg",
)
