"""Measures one point. This is the one place that starts a fleet, then a contender, and then plays a workload."""

import contextlib
import math
import secrets
import shlex
import shutil
import signal
import tempfile
import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import median

from launcher.process import NotReadyError, Processes

from ..run import BenchmarkError, machine, output_of
from ..simulated_gpu.validity import Validity
from . import contenders
from .contenders import DEFAULT, OFF, TARGET, Routers, Start
from .estimates import LowSize, estimates_of
from .fleets.engines import Engines
from .plan import Setups
from .point import Point
from .site import Site
from .store import Record, Records
from .workloads.workload import Stage

STARTS_MAX = 3


def target_of(point: Point, records: Records) -> float | None:
    """The TTFT target of its contender, in seconds."""
    name = point.contender.name
    if not point.contender.is_relative:
        return float(name[:-1]) if TARGET.fullmatch(name) else None
    off = replace(point, contender=replace(point.contender, name=OFF))
    p99s_s = [each.figures.first_p99_s for each in records.values() if replace(each.point, seed=point.seed) == off]
    if not p99s_s or any(map(math.isinf, p99s_s)):
        raise BenchmarkError(f"the target {name} needs a TTFT p99 of `off`: raise --seconds")
    return round(float(name[:-1]) * median(p99s_s), 3)


def keep_logs(group: Processes, folder: Path, secret: str = "") -> None:
    for program in group.started:
        folder.mkdir(parents=True, exist_ok=True)
        (folder / program.log.name).write_text(program.text().replace(secret, "KEY") if secret else program.text())


class _Turns:
    """A fleet that starts takes all cores, which would spoil the runs beside it. So starts and runs take turns."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._starts = self._runs = 0

    @contextlib.contextmanager
    def take(self, is_start: bool) -> Iterator[None]:
        """A start that waits goes before further runs."""
        with self._changed:
            self._starts += is_start
            self._changed.wait_for(lambda: not (self._runs if is_start else self._starts))
            self._runs += not is_start
        try:
            yield
        finally:
            with self._changed:
                self._starts -= is_start
                self._runs -= not is_start
                self._changed.notify_all()


@dataclass
class _Kept:
    """The engines of a fleet that outlives its points."""

    fleet: str
    group: Processes
    engines: Engines = field(default_factory=lambda: Engines([]))

    def stop(self) -> None:
        for program in self.group.started:
            program.stop()  # SIGTERM lets tools/h100 end its engines, which have sessions of their own.


@dataclass
class Runner:
    """Any thread may measure."""

    setups: Setups
    site: Site
    logs: Path  # gets those of the points that fail
    keeps_all_logs: bool = False
    flags: str = ""  # for the Grapevine under test; round robin and other versions keep theirs
    running_routers: dict[str, str] = field(default_factory=dict)  # contenders that a user has started: URLs, by name
    _groups: dict[Point, Processes] = field(default_factory=dict)
    _idle: list[_Kept] = field(default_factory=list)
    _idle_lock: threading.Lock = field(default_factory=threading.Lock)
    _turns: _Turns = field(default_factory=_Turns)

    def prepare(self, points: Iterable[Point]) -> None:
        """Installs what the points need."""
        fleets = {}
        for point in points:
            contenders.install(point.contender)
            setup = self.setups[point.pair]
            fleets[point.fleet] = setup.fleet, setup.workload.install()
        for fleet, python in fleets.values():
            fleet.prepare(self.site, python)

    def _new_group(self) -> Processes:
        return Processes(Path(tempfile.mkdtemp(dir=self.site.scratch)), self.site.binaries, own_sessions=True)

    def _take_idle(self, fleet: str) -> _Kept | None:
        """If there is none of this fleet, those of others make room."""
        with self._idle_lock:
            if kept := next((each for each in self._idle if each.fleet == fleet), None):
                self._idle.remove(kept)
                return kept
            while self._idle:
                self._idle.pop().stop()
        return None

    @contextlib.contextmanager
    def _engines(self, point: Point, group: Processes) -> Iterator[Engines]:
        """Kept engines go back to the idle ones, unless the point fails, for which they may be the reason."""
        fleet = self.setups[point.pair].fleet
        if not fleet.is_kept:
            yield fleet.start(self.site, group, point)
            return
        kept = self._take_idle(fleet.name) or _Kept(fleet.name, self._new_group())
        try:
            if not kept.engines.urls:
                with self._turns.take(is_start=True):
                    kept.engines = fleet.start(self.site, kept.group, point)
            with self._turns.take(is_start=False):
                fleet.settle(self.site, kept.engines)
                yield kept.engines
        except BaseException:
            kept.stop()
            raise
        with self._idle_lock:
            self._idle.append(kept)

    def _routers(self, point: Point, group: Processes, engines: Engines, target_s: float | None) -> Routers:
        contender = point.contender
        if contender.name in self.running_routers:
            return Routers([self.running_routers[contender.name]])
        flags = [*self.setups[point.pair].workload.node_flags]
        flags += [] if contender.program or contender.name == contenders.ROUND_ROBIN else shlex.split(self.flags)
        flags += [] if target_s is None else ["--ttft-target-secs", str(target_s)]
        return contenders.start_routers(Start(contender, self.site, group, engines, flags))

    def _measure(self, point: Point, group: Processes, engines: Engines, target_s: float | None) -> Record:
        workload, fleet, setting = self.setups[point.pair]
        routers = self._routers(point, group, engines, target_s)
        counters = routers.counters or engines
        counts, gpus_before = [counters.cache_counters()], fleet.read_gpus(engines)

        def count() -> None:
            counts.append(counters.cache_counters())

        fresh_seed = secrets.randbits(31) if fleet.is_kept else None
        stage = Stage(point, setting, self.site, group, engines, routers, fresh_seed, target_s, count)
        low_size = LowSize(setting.scale)
        with low_size.watching(routers.nodes if gpus_before else []):
            record = workload.play(stage)
        count()
        gpus = fleet.read_gpus(engines)
        cached, prompts = (after - before for before, after in zip(*counts[-2:], strict=True))
        # With its default flags, vLLM reports no cached tokens in its responses. Dynamo reports its own estimate.
        name, figures = next(iter(record.players.items()))
        if (engines.events or not figures.cached_share) and prompts > 0:
            record.players[name] = replace(figures, cached_share=cached / prompts)
        version = output_of(point.contender.program or self.site.binaries / "grapevine", "--version").partition("\n")[0]
        validity = Validity.between(gpus_before, gpus) if gpus_before and gpus else None
        record = replace(record, estimates=estimates_of(routers.nodes), low_size_s=low_size.longest_s)
        if point.contender.name == DEFAULT and routers.nodes:
            record = replace(record, times=fleet.compare_times(self.site, engines, routers.nodes[0]))
        return replace(record, machine=machine(), version=version, validity=validity)

    def measure(self, point: Point, records: Records, starts_left: int = STARTS_MAX) -> Record:
        """`records` are those so far, on which its target may depend."""
        target_s, logs, key = target_of(point, records), self.logs / point.name, ""
        group = self._groups[point] = self._new_group()
        try:
            with group, self._engines(point, group) as engines:
                key = engines.api_key
                record = self._measure(point, group, engines, target_s)
            if self.keeps_all_logs:
                keep_logs(group, logs, key)
            return record
        except (BenchmarkError, NotReadyError, OSError) as error:
            if self.site.stopping.is_set():
                raise BenchmarkError("it was stopped") from error
            # With many servers starting at once, one can take the port that was chosen for another.
            if isinstance(error, NotReadyError) and starts_left > 1:
                return self.measure(point, records, starts_left - 1)
            keep_logs(group, logs, key)
            first, *others = (str(error).replace(key, "KEY") if key else str(error)).strip().splitlines()
            raise BenchmarkError("\n    ".join([first, *others[-2:], f"The logs are in {logs}."])) from error
        finally:
            self._groups.pop(point, None)
            shutil.rmtree(group.folder, ignore_errors=True)

    def stop(self) -> None:
        """Makes every measure() fail soon."""
        self.site.stop()
        for group in list(self._groups.values()):
            for program in list(group.started):
                program.send(signal.SIGKILL)

    def close(self) -> None:
        """Ends the kept engines. No point may be running."""
        self._take_idle("")
