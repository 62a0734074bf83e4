"""The manual's results in the repository. A workload's file has its setting, and then a line for each point."""

import math
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

from ..published import RESULTS, Json, read_lines, rounded, write_lines
from .contenders import Contender
from .results import Figures, Point, Result, Setting, Store
from .scale import Scale
from .workloads import WORKLOADS

PERCENTILES = (50, 90, 99)


@dataclass(frozen=True)
class Percentiles(Figures):
    """Its `ttfts_s` are only the PERCENTILES, which keeps the files small."""

    def ttft_s(self, percentile: float) -> float:
        return self.ttfts_s[PERCENTILES.index(percentile)]


def _line(result: Result) -> Json:
    point, figures = result.point, result.figures
    line = asdict(point.contender) | {"load": point.load, "seed": point.run}
    line |= {f"ttft_p{p}_s": figures.ttft_s(p) if math.isfinite(figures.ttft_s(p)) else None for p in PERCENTILES}
    line |= {name: getattr(figures, name) for name in ("per_s", "sent", "failed", "errors")}
    line |= {name: getattr(result, name) for name in ("cached_share", "machine_busy", "tool_busy", "machine")}
    return rounded(line)


def _parse(workload: str, setting: Setting, line: Json) -> Result:
    point = Point(workload, line["load"], Contender(line["name"], line["routers"], line["tuning"]), line["seed"])
    ttfts_s = [math.inf if (each := line[f"ttft_p{p}_s"]) is None else each for p in PERCENTILES]
    figures = Percentiles(ttfts_s, 0, line["sent"], line["failed"], line["errors"], line["per_s"])
    busy = line["machine_busy"], line["tool_busy"]
    return Result(point, setting, figures, line["cached_share"], *busy, line["machine"], is_searched=True)


def file_of(workload: str) -> Path:
    return RESULTS / f"public-{workload}.jsonl"


def _read(workload: str) -> Iterator[Result]:
    setting: Setting | None = None

    def parse(line: Json) -> Result | None:
        nonlocal setting
        if setting:
            return _parse(workload, setting, line)
        scale = Scale(**line.pop("scale"))
        setting = Setting(scale=scale, **line)
        return None

    return filter(None, read_lines(file_of(workload), parse))


class KeptStore(Store):
    """Its folder gets only the report and the logs."""

    def _read(self) -> Iterator[Result]:
        for workload in WORKLOADS:
            yield from _read(workload)

    def _refusal(self, workload: str, differences: str) -> str:
        return f"{file_of(workload)} was measured with {differences}. Give the same, or delete it to begin anew."

    def _write(self, workload: str, setting: Setting) -> None:
        own = sorted(
            (each for each in self.results if each.workload == workload), key=lambda p: (p.contender, p.run, p)
        )
        write_lines(file_of(workload), [asdict(setting), *(_line(self.results[point]) for point in own)])

    def add(self, result: Result) -> None:
        workload = result.point.workload
        self.check(workload, result.setting)
        self.results[result.point] = _parse(workload, result.setting, _line(result))
        self._write(workload, result.setting)

    def remove(self, point: Point) -> None:
        self._write(point.workload, self.results.pop(point).setting)
