"""A point is one contender under one load, with engines of its own. Several are measured at the same time."""

import asyncio
import os
import shutil
import sys
import time
import zlib
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from launcher.process import Processes

from ..run import BenchmarkError, processes
from .figures import Figures, Players, measure, quantile
from .kept import Conditions, Point, Record

SECONDS = 180
TICK_S = 0.1
LATENESS_MAX_S = 0.1  # of the clients' timers, p99; engines and routers are then as late


async def _play(wave: Mapping[Point, Players], seconds: float, lateness_s: list[float]) -> list[dict[str, Figures]]:
    measured = asyncio.gather(*(measure(players, seconds, point.seed) for point, players in wave.items()))
    while not measured.done():
        due_at = time.monotonic() + TICK_S
        await asyncio.sleep(TICK_S)
        lateness_s.append(time.monotonic() - due_at)
    return measured.result()


def measure_wave(
    wave: Sequence[Point], start: Callable[[Point, Processes], Players], conditions: Conditions, logs: Path | None
) -> dict[Point, Record]:
    """`start` starts engines and routers, and returns who sends what to them."""
    records, lateness_s = {}, list[float]()
    with ExitStack() as stack:
        groups = [stack.enter_context(processes(own_sessions=True)) for _ in wave]
        started = {point: start(point, group) for point, group in zip(wave, groups, strict=True)}
        start_cpu_s = [group.sessions_cpu_s() for group in groups]
        measured = asyncio.run(_play(started, conditions.seconds, lateness_s))
        print(f"load of the machine: {os.getloadavg()[0]:.1f}", file=sys.stderr)
        for point, group, players, start_s in zip(wave, groups, measured, start_cpu_s, strict=True):
            records[point] = Record(players, conditions, quantile(lateness_s, 0.99))
            cores = (group.sessions_cpu_s() - start_s) / conditions.seconds
            name = f"{point.router} {point.tuning}".strip()
            cpu = f"{start_s:.0f} s of CPU to start, then {cores:.2f} cores"
            print(f"{name} at {point.load}, seed {point.seed}: {cpu}", file=sys.stderr)
            for failure in list(dict.fromkeys(records[point].failures))[:3]:
                print(f"failed at {name}: {failure}", file=sys.stderr)
            if logs:
                tuning = f"-{zlib.crc32(point.tuning.encode()):08x}" if point.tuning else ""
                keep_logs(group, logs / f"{point.load}-{point.router}{tuning}-{point.seed}")
    return records


def check_lateness(p99_s: float) -> None:
    if p99_s > LATENESS_MAX_S:
        raise BenchmarkError(f"the clients were {p99_s:.2f} s late: end other work, or lower --at-once")


def keep_logs(group: Processes, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for log in group.folder.glob("*.log"):
        shutil.copy(log, folder)
