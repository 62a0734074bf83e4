"""Measured points, and their file, so that points of separate runs can make one report."""

import json
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from pathlib import Path

from ..published import Json, read_lines, rounded, write_lines
from ..run import machine
from .figures import Figures

FAILURE_CHARS_MAX = 80


@dataclass(frozen=True, order=True)
class Point:
    load: str
    router: str
    tuning: str = ""  # the flags of a rival, beyond its defaults
    seed: int = 1


@dataclass(frozen=True)
class Conditions:
    """How points were measured."""

    seconds: float
    flags: str  # of Grapevine, beyond its defaults
    where: str  # the machine, the day and the commit

    @staticmethod
    def here(seconds: float, flags: str) -> "Conditions":
        return Conditions(seconds, flags, machine().rpartition("; load")[0])


@dataclass(frozen=True)
class Record:
    players: dict[str, Figures]
    conditions: Conditions
    lateness_p99_s: float  # of the clients' timers; it shows whether the machine had enough CPU time

    @property
    def failures(self) -> list[str]:
        return [failure for figures in self.players.values() for failure in figures.failures]


Records = Mapping[Point, Record]


def _line(point: Point, record: Record) -> Json:
    line = {"point": asdict(point)} | asdict(record)
    for figures in line["players"].values():
        figures["failures"] = Counter(failure[:FAILURE_CHARS_MAX] for failure in figures["failures"])
    return rounded(line)


def _parse(line: Json) -> tuple[Point, Record]:
    players = {
        name: Figures(**of | {"failures": tuple(Counter(of["failures"]).elements())})
        for name, of in line["players"].items()
    }
    return Point(**line["point"]), Record(players, Conditions(**line["conditions"]), line["lateness_p99_s"])


def file_of(folder: Path, part: str) -> Path:
    return folder / f"overload-{part}.jsonl"


def read(folder: Path, part: str) -> dict[Point, Record]:
    lines = []
    for file in folder.glob(f"{part}-*.json"):  # Up to 0.5.0, --keep wrote a file for each point.
        load, _, router = file.stem.removeprefix(f"{part}-").rpartition("-")
        lines.append(json.loads(file.read_text()) | {"point": {"load": load, "router": router}})
    return dict([*map(_parse, lines), *read_lines(file_of(folder, part), _parse)])


def update(folder: Path, part: str, new: Records, dropped: Iterable[Point] = ()) -> dict[Point, Record]:
    """A point replaces its earlier record. Returns all that the file then has."""
    records = {**read(folder, part), **new}
    write_lines(file_of(folder, part), (_line(point, records[point]) for point in sorted(records.keys() - dropped)))
    return read(folder, part)
