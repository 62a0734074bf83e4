"""A point is one contender under one load, with engines of its own. Several are measured at the same time."""

import asyncio
import os
import shutil
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from launcher.process import Processes

from ..run import BenchmarkError, processes
from .figures import Figures, Players, measure, quantile

TICK_S = 0.1
LATENESS_MAX_S = 0.1  # of the clients' timers, p99; engines and routers are then as late


@dataclass(frozen=True)
class Point:
    load: str
    contender: str
    start: Callable[[Processes], Players]  # starts engines and routers, and returns who sends what to them


@dataclass(frozen=True)
class Plan:
    seconds: float
    at_once: int
    seed: int
    logs: Path | None  # where the logs of each point are kept


@dataclass(frozen=True)
class Results:
    figures: dict[tuple[str, str], dict[str, Figures]]  # by load and contender, then by player
    lateness_p99_s: float  # of the clients' timers; it shows whether the machine had enough CPU time

    def loads(self) -> list[str]:
        return list(dict.fromkeys(load for load, _ in self.figures))

    def contenders(self) -> list[str]:
        return list(dict.fromkeys(contender for _, contender in self.figures))

    def of(self, contender: str, player: str) -> dict[str, Figures]:
        """By load."""
        return {load: players[player] for (load, name), players in self.figures.items() if name == contender}

    def failure_count(self) -> int:
        return sum(len(self.failures(contender)) for contender in self.contenders())

    def failures(self, contender: str) -> list[str]:
        points = (players for (_, name), players in self.figures.items() if name == contender)
        return [failure for players in points for figures in players.values() for failure in figures.failures]

    def print_failures(self) -> None:
        for contender in self.contenders():
            for failure in list(dict.fromkeys(self.failures(contender)))[:3]:
                print(f"failed at {contender}: {failure}", file=sys.stderr)


async def _measure_wave(wave: Sequence[Players], plan: Plan, lateness_s: list[float]) -> list[dict[str, Figures]]:
    measured = asyncio.gather(*(measure(players, plan.seconds, plan.seed) for players in wave))
    while not measured.done():
        due_at = time.monotonic() + TICK_S
        await asyncio.sleep(TICK_S)
        lateness_s.append(time.monotonic() - due_at)
    return measured.result()


def measure_points(points: Sequence[Point], plan: Plan) -> Results:
    figures: dict[tuple[str, str], dict[str, Figures]] = {}
    lateness_s: list[float] = []
    for first in range(0, len(points), plan.at_once):
        wave = points[first : first + plan.at_once]
        print(f"points {first + 1} to {first + len(wave)} of {len(points)}, for {plan.seconds:g} s", file=sys.stderr)
        with ExitStack() as stack:
            groups = [stack.enter_context(processes(own_sessions=True)) for _ in wave]
            started = [point.start(group) for point, group in zip(wave, groups, strict=True)]
            start_cpu_s = [group.sessions_cpu_s() for group in groups]
            measured = asyncio.run(_measure_wave(started, plan, lateness_s))
            print(f"load of the machine: {os.getloadavg()[0]:.1f}", file=sys.stderr)
            for point, group, players, start_s in zip(wave, groups, measured, start_cpu_s, strict=True):
                cores = (group.sessions_cpu_s() - start_s) / plan.seconds
                cpu = f"{start_s:.0f} s of CPU to start, then {cores:.2f} cores"
                print(f"{point.contender} at {point.load}: {cpu}", file=sys.stderr)
                figures[point.load, point.contender] = players
                if plan.logs:
                    keep_logs(group, plan.logs / f"{point.load}-{point.contender}")
    return Results(figures, quantile(lateness_s, 0.99))


def check_lateness(p99_s: float) -> None:
    if p99_s > LATENESS_MAX_S:
        raise BenchmarkError(f"the clients were {p99_s:.2f} s late: end other work, or lower --at-once")


def keep_logs(group: Processes, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for log in group.folder.glob("*.log"):
        shutil.copy(log, folder)
