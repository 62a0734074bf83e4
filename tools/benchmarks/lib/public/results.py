"""The results of points, each in a file of its own, so that a run can be resumed, combined and partly repeated."""

import json
import math
import zlib
from collections import Counter
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from ..run import BenchmarkError
from .contenders import Contender
from .job import Request
from .scale import Scale

FORMAT = 1
ERRORS_MAX, ERROR_CHARS_MAX = 3, 200


@dataclass(frozen=True, order=True)
class Point:
    workload: str
    load: float
    contender: Contender
    run: int

    @property
    def name(self) -> str:
        tuning = f"-{zlib.crc32(self.contender.tuning.encode()):08x}" if self.contender.tuning else ""
        return f"{self.workload}_{self.load:g}_{self.contender.name}{tuning}_{self.contender.routers}_{self.run}"


@dataclass(frozen=True)
class Setting:
    """What the points of one workload must have in common to be compared."""

    engines: str
    scale: Scale
    trace: str
    length: float
    quick_s: float = 0  # how long a point of --quick sends; 0 is the workload's own time


@dataclass(frozen=True)
class Figures:
    ttfts_s: list[float]  # of the successful requests after the warm-up, sorted
    missing: int  # the failed requests that count in percentiles
    sent: int
    failed: int
    errors: dict[str, int]
    per_s: float

    def ttft_s(self, percentile: float) -> float:
        """A failed request is slower than any other."""
        rank = max(1, math.ceil(percentile * (len(self.ttfts_s) + self.missing) / 100))
        return self.ttfts_s[rank - 1] if rank <= len(self.ttfts_s) else math.inf


def _throughput(requests: list[Request], warm_s: float) -> float:
    """The responses a second from the warm-up to the last request, or over the whole run if that is more.

    The first leaves out the time in which the engines fill and drain, but misses responses that outlast the sending.
    It counts no more responses than requests, so that a backlog from the warm-up is no advantage.
    """
    ends_s = [request.end_s for request in requests if not request.error]
    first_s, last_s = requests[0].start_s, requests[-1].start_s
    spans = (warm_s, last_s), (first_s, max([last_s, *ends_s]))

    def rate(low: float, high: float) -> float:
        sent = sum(low <= request.start_s for request in requests)
        return min(sent, sum(low <= end_s <= high for end_s in ends_s)) / (high - low)

    return max((rate(low, high) for low, high in spans if high > low), default=0)


def figures_of(requests: list[Request], warm_up_share: float, is_quick: bool = False) -> Figures:
    """In a quick point, failures of the warm-up count too, since its short timeouts relieve the engines."""
    requests = sorted(requests, key=lambda request: request.start_s)
    measured = requests[int(len(requests) * warm_up_share) :]
    ttfts_s = sorted(round(request.ttft_s, 4) for request in measured if not request.error)
    errors = Counter(request.error[:ERROR_CHARS_MAX] for request in requests if request.error)
    per_s = _throughput(requests, measured[0].start_s)
    common = dict(errors.most_common(ERRORS_MAX))
    missing = errors.total() if is_quick else len(measured) - len(ttfts_s)
    return Figures(ttfts_s, missing, len(requests), errors.total(), common, per_s)


@dataclass(frozen=True)
class Result:
    point: Point
    setting: Setting
    figures: Figures
    cached_share: float | None  # by the engines' metrics, with the warm-up
    machine_busy: float
    tool_busy: float
    machine: str
    is_searched: bool = False  # a search chose its load
    version: str = ""  # of grapevine
    estimates: dict[str, Any] = field(default_factory=dict)  # of the admin API after the load, by the engine's URL


def _parse(stored: dict[str, Any]) -> Result:
    if stored.pop("format") != FORMAT:
        raise ValueError("another version wrote it")
    point, setting = stored["point"], stored["setting"]
    stored["point"] = Point(**point | {"contender": Contender(**point["contender"])})
    stored["setting"] = Setting(**setting | {"scale": Scale(**setting["scale"])})
    stored["figures"] = Figures(**stored["figures"])
    return Result(**stored)


def _flattened(setting: Setting) -> dict[str, object]:
    """A setting and its scale both have a field `engines`, so the scale's gets another name."""
    fields = vars(setting.scale) | vars(setting) | {"engine count": setting.scale.engines}
    del fields["scale"]
    return fields


class Store:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.results: dict[Point, Result] = {}
        for result in self._read():
            self.check(result.point.workload, result.setting)
            self.results[result.point] = result

    def _read(self) -> Iterator[Result]:
        for file in sorted(self.folder.glob("points/*.json")):
            try:
                yield _parse(json.loads(file.read_text()))
            except (ValueError, KeyError, TypeError, AttributeError) as error:
                raise BenchmarkError(f"cannot read {file}: {error}. Remove it to measure it again.") from error

    def _refusal(self, workload: str, differences: str) -> str:
        return f"{self.folder} has results of {workload} with {differences}. Name another --results folder."

    def setting(self, workload: str) -> Setting | None:
        return next((each.setting for point, each in self.results.items() if point.workload == workload), None)

    def check(self, workload: str, setting: Setting) -> None:
        kept, wanted = _flattened(self.setting(workload) or setting), _flattened(setting)
        if differences := [f"{name} {kept[name]!r}, not {new!r}" for name, new in wanted.items() if new != kept[name]]:
            raise BenchmarkError(self._refusal(workload, "; ".join(differences)))

    def _file(self, point: Point) -> Path:
        return self.folder / "points" / f"{point.name}.json"

    def add(self, result: Result) -> None:
        self.check(result.point.workload, result.setting)
        file = self._file(result.point)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.with_suffix(".part").write_text(json.dumps({"format": FORMAT} | asdict(result)))
        file.with_suffix(".part").replace(file)
        self.results[result.point] = result

    def remove(self, point: Point) -> None:
        self._file(point).unlink()
        del self.results[point]
