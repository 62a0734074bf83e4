"""The records of points. A store is a file with a line of JSON for each, from which a run resumes."""

import json
import math
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from ..run import BenchmarkError
from ..simulated_gpu.validity import Validity
from .contenders import Contender
from .cpu import lateness_problem, limited_by
from .engine_times import Times
from .figures import PERCENTILES, Figures
from .point import Pair, Point, Setting
from .scale import Scale

FORMAT = 2  # older.py reads the earlier ones
RESULTS = Path("tools/benchmarks/results")  # the manual's data
DIGITS = 5  # of its figures

Json = dict[str, Any]


class InvalidRunError(BenchmarkError):
    """The figures of a run are those of this machine rather than of the fleet."""


@dataclass(frozen=True)
class Record:
    point: Point
    setting: Setting
    players: dict[str, Figures]  # by who sent the requests; the first is the one that the point is about
    machine: str = ""  # with the day and the commit
    version: str = ""  # of grapevine
    lateness_p99_s: float | None = None  # of the timers of our own clients
    machine_busy: float = 0  # the shares of CPU time in use while a load tool ran
    tool_busy: float = 0
    validity: Validity | None = None  # on simulated GPUs
    is_searched: bool = False  # a search chose its load
    estimates: Json = field(default_factory=dict)  # of the admin API after the load, by the engine's URL
    low_size_s: float | None = None  # on simulated GPUs; see estimates.py
    times: Times = field(default_factory=dict)  # on a real GPU

    @property
    def figures(self) -> Figures:
        return next(iter(self.players.values()))

    @property
    def failed(self) -> int:
        return sum(each.failed for each in self.players.values())

    @property
    def limited_by(self) -> str:
        return limited_by(self.machine_busy, self.tool_busy)

    @property
    def why_invalid(self) -> str:
        if self.validity and not self.validity.is_valid:
            return str(self.validity)
        if self.lateness_p99_s is None:
            return ""  # A load tool may overload a router until all of its requests fail.
        if not any(each.per_s for each in self.players.values()):
            return "it served no request: measure it again with --logs, and read them"
        return lateness_problem(self.lateness_p99_s)


Records = Mapping[Point, Record]


def line_of(record: Record) -> Json:
    """JSON has no infinity, so such a percentile is null."""
    line: Json = {"format": FORMAT} | asdict(record)
    for figures in line["players"].values():
        figures |= {name: None for name, value in figures.items() if value == math.inf}
    return line


def record_of(line: Json) -> Record:
    if (version := line.pop("format", None)) != FORMAT:
        raise ValueError(f"it has the format {version}, and this version reads {FORMAT}")
    point, setting, validity = line["point"], line["setting"], line["validity"]
    for name, figures in line["players"].items():
        infinite = {key: math.inf for each in PERCENTILES if figures[key := f"first_p{each}_s"] is None}
        line["players"][name] = Figures(**figures | infinite)
    line["point"] = Point(**point | {"contender": Contender(**point["contender"])})
    line["setting"] = Setting(**setting | {"scale": Scale(**setting["scale"])})
    line["validity"] = validity and Validity(**validity)
    return Record(**line)


def _brief(record: Record) -> Record:
    """It is rounded before its first use, so that a table is the same when it is written from the file."""
    players = {name: replace(figures, ttfts_s=[], missing=0) for name, figures in record.players.items()}
    text = json.dumps(line_of(replace(record, players=players, estimates={})))
    rounded = record_of(json.loads(text, parse_float=lambda number: float(f"{float(number):.{DIGITS}g}")))
    return replace(rounded, point=record.point, setting=record.setting)


def _flattened(setting: Setting) -> dict[str, object]:
    """A setting and its scale both have a field `engines`, so the scale's gets another name."""
    fields = vars(setting.scale) | vars(setting) | {"engine count": setting.scale.engines}
    del fields["scale"]
    return fields


class Store:
    def __init__(self, file: Path | None = None, older: Iterable[Record] = (), takes_invalid: bool = False) -> None:
        """Without a file, nothing outlasts the run. `older` are what an earlier release has left in its place."""
        self.file, self._takes_invalid = file, takes_invalid and not file
        self.records: dict[Point, Record] = {}
        if not (file and file.exists()):
            self.records = {each.point: each for each in older}
            return
        for number, line in enumerate(file.read_bytes().splitlines(), 1):
            try:
                record = record_of(json.loads(line))
            except (ValueError, KeyError, TypeError, AttributeError) as error:
                advice = "Remove that line to measure it again."
                raise BenchmarkError(f"cannot read {file}:{number}: {error!r}. {advice}") from error
            self.records[record.point] = record

    def setting(self, pair: Pair) -> Setting | None:
        """A report has one fleet for a load tool's workload, so there any fleet counts."""
        own = (each for point, each in self.records.items() if point.workload == pair[0])
        return next((each.setting for each in own if each.point.pair == pair or not each.setting.seconds), None)

    def check(self, pair: Pair, setting: Setting) -> None:
        kept, wanted = _flattened(self.setting(pair) or setting), _flattened(setting)
        if differences := [f"{name} {kept[name]!r}, not {new!r}" for name, new in wanted.items() if new != kept[name]]:
            raise BenchmarkError(
                f"{self.file} has results of {pair[0]} with {'; '.join(differences)}. "
                "Give the same, name another folder with --results or --keep, or delete that file to begin anew."
            )

    def add(self, record: Record) -> None:
        """It replaces an earlier record of its point. That of an invalid run is refused."""
        self.check(record.point.pair, record.setting)
        if record.why_invalid and not self._takes_invalid:
            raise InvalidRunError(record.why_invalid)
        is_published = self.file and self.file.parent.resolve() == RESULTS.resolve()
        self.records[record.point] = _brief(record) if is_published else record
        self._write()

    def remove(self, points: Iterable[Point]) -> None:
        if found := self.records.keys() & points:
            self.records = {point: each for point, each in self.records.items() if point not in found}
            self._write()

    def _write(self) -> None:
        """An interrupted run leaves the old file or the new one."""
        if self.file:
            lines = (json.dumps(line_of(self.records[each]), separators=(",", ":")) for each in sorted(self.records))
            self.file.parent.mkdir(parents=True, exist_ok=True)
            self.file.with_suffix(".part").write_text("".join(f"{line}\n" for line in lines))
            self.file.with_suffix(".part").replace(self.file)
