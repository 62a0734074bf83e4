"""Measures points one after the other, or side by side as far as the machine allows, and shows the progress."""

import math
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from statistics import mean

from ..run import BenchmarkError
from .bench import Bench
from .cpu import CORES, Machine, free_memory_gib, limited_by
from .report import number, printable
from .results import Point, Result, Setting, Store
from .workloads import WORKLOADS

START_S = 20  # for the routers and the tool
POINT_CPU_S = 14  # on the mockers
BUSY_TO_START = 0.65
START_GAP_S = 3  # a new point shows in the machine's load after this time
FREE_GIB_TO_START = 3
JOBS_MAX = 64
FAILURES_IN_A_ROW_MAX = 3


def point_s(point: Point, setting: Setting) -> float:
    workload = WORKLOADS[point.workload]
    return START_S + workload.total_s(workload.seconds(setting.scale, point.load) * setting.length)


def estimate_s(points: list[Point], settings: dict[str, Setting], jobs: int) -> float:
    """`jobs` of 0 is as many as the machine allows."""
    each_s = [point_s(point, settings[point.workload]) for point in points]
    if jobs or not points:
        return max([sum(each_s) / max(1, jobs), *each_s])
    return max(POINT_CPU_S / (len(CORES) * BUSY_TO_START), START_GAP_S) * len(points) + mean(each_s)


def duration(seconds: float) -> str:
    minutes = max(1, round(seconds / 60))
    return f"{minutes // 60} h {minutes % 60} min" if minutes >= 60 else f"{minutes} min"


def describe(point: Point) -> str:
    unit = WORKLOADS[point.workload].unit
    return f"{point.workload} at {point.load:g} {unit}, {point.contender.title}, run {point.run}"


def _outcome(result: Result) -> str:
    figures, limit = result.figures, limited_by(result.machine_busy, result.tool_busy)
    text = f"{number(figures.per_s)} responses/s"
    text += f", TTFT p90 {number(figures.ttft_s(90))} s" if math.isfinite(figures.ttft_s(90)) else ""
    text += f", {figures.failed} of {figures.sent} failed" if figures.failed else ""
    return text + (f", limited by the {limit}" if limit else "")


class Schedule:
    def __init__(self, bench: Bench, store: Store, points: list[Point], jobs: int) -> None:
        self._bench, self._store, self._jobs, self._count = bench, store, jobs, len(points)
        self._waiting = list(points)
        self._running: dict[Future[Result], Point] = {}
        self._busy: list[float] = []  # of each second since the last start
        self._failures_in_a_row = 0
        self.unmeasured: list[Point] = []

    def _has_room(self) -> bool:
        if self._jobs or not self._running:
            return len(self._running) < max(1, self._jobs)
        is_calm = len(self._busy) >= START_GAP_S and mean(self._busy[-START_GAP_S:]) < BUSY_TO_START
        return is_calm and len(self._running) < JOBS_MAX and free_memory_gib() > FREE_GIB_TO_START

    def _collect(self, future: Future[Result]) -> None:
        point = self._running.pop(future)
        try:
            self._store.add(future.result())
            outcome, self._failures_in_a_row = _outcome(future.result()), 0
        except BenchmarkError as error:
            outcome = f"not measured: {error}"
            self.unmeasured.append(point)
            self._failures_in_a_row += 1
        left = [*self._waiting, *self._running.values()]
        time_left = f", {duration(estimate_s(left, self._bench.settings, self._jobs))} left" if left else ""
        line = f"[{self._count - len(left)}/{self._count}{time_left}] {describe(point)}: {outcome}"
        print(printable(line), file=sys.stderr)
        if self._failures_in_a_row == FAILURES_IN_A_ROW_MAX:
            raise BenchmarkError(f"{FAILURES_IN_A_ROW_MAX} points in a row could not be measured")

    def run(self) -> None:
        """However it ends, all processes are gone, and the store has the points that were complete."""
        machine = Machine()
        with ThreadPoolExecutor(max(JOBS_MAX, self._jobs)) as pool:
            try:
                while self._waiting or self._running:
                    if self._waiting and self._has_room():
                        point, self._busy = self._waiting.pop(0), []
                        logs = self._store.folder / "logs" / point.name
                        self._running[pool.submit(self._bench.measure, point, logs)] = point
                        if self._jobs == 1:
                            print(f"measuring {describe(point)}", file=sys.stderr)
                    time.sleep(1)
                    self._busy.append(machine.busy())
                    for future in [future for future in self._running if future.done()]:
                        self._collect(future)
            finally:
                self._bench.stop()
