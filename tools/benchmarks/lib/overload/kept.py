"""Points in files, one each, so that points of separate runs can make one report."""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from ..run import BenchmarkError, machine
from .figures import Figures
from .points import Results


@dataclass(frozen=True)
class Conditions:
    """How points were measured."""

    seconds: float
    flags: str  # of Grapevine, beyond its defaults
    where: str  # the machine, the day and the commit

    @staticmethod
    def here(seconds: float, flags: str) -> "Conditions":
        return Conditions(seconds, flags, machine().rpartition("; load")[0])


def _path(folder: Path, part: str, load: str, contender: str) -> Path:
    return folder / f"{part}-{load}-{contender}.json"


def keep(folder: Path, part: str, results: Results, conditions: Conditions) -> None:
    """A point replaces an earlier one of the same load and contender."""
    folder.mkdir(parents=True, exist_ok=True)
    for (load, contender), players in results.figures.items():
        point = {
            "conditions": asdict(conditions),
            "lateness_p99_s": results.lateness_p99_s,
            "players": {name: asdict(figures) for name, figures in players.items()},
        }
        _path(folder, part, load, contender).write_text(json.dumps(point, indent=1) + "\n")


def contenders(folder: Path, part: str, load: str) -> list[str]:
    """Those that have a point under this load."""
    pattern = _path(folder, part, load, "*")
    return sorted(path.stem.removeprefix(pattern.stem.removesuffix("*")) for path in folder.glob(pattern.name))


def combine(folder: Path, part: str, wanted: Sequence[tuple[str, str]]) -> tuple[Results, Conditions]:
    """`wanted` has loads and contenders. The machine and the commit are those of the first of these points."""
    paths = {(load, contender): _path(folder, part, load, contender) for load, contender in wanted}
    if missing := [path.name for path in paths.values() if not path.is_file()]:
        raise BenchmarkError(f"{folder} lacks {', '.join(missing)}: measure them, or narrow --routers and --loads")
    points = {key: json.loads(path.read_text()) for key, path in paths.items()}
    conditions = [Conditions(**point["conditions"]) for point in points.values()]
    if len({(each.seconds, each.flags) for each in conditions}) > 1:
        raise BenchmarkError(f"the points in {folder} differ in --seconds or --flags")
    figures = {
        key: {name: Figures(**of | {"failures": tuple(of["failures"])}) for name, of in point["players"].items()}
        for key, point in points.items()
    }
    return Results(figures, max(point["lateness_p99_s"] for point in points.values())), conditions[0]
