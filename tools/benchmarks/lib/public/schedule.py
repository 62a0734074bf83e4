"""Measures points one after the other, or side by side as far as the machine allows, and shows the progress."""

import math
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from statistics import mean

from ..run import BenchmarkError
from .analysis import number
from .bench import Bench
from .cpu import Machine, free_memory_gib, limited_by
from .loads import Loads
from .report import printable
from .results import Point, Result, Store
from .timing import BUSY_TO_START, START_GAP_S, duration, estimate_s
from .workloads import WORKLOADS

FREE_GIB_TO_START = 3
JOBS_MAX = 64
FAILURES_IN_A_ROW_MAX = 3


def describe(point: Point) -> str:
    unit = WORKLOADS[point.workload].unit
    tuning = f" ({point.contender.tuning})" if point.contender.tuning else ""
    return f"{point.workload} at {point.load:g} {unit}, {point.contender.title}{tuning}, run {point.run}"


def _outcome(result: Result) -> str:
    figures, limit = result.figures, limited_by(result.machine_busy, result.tool_busy)
    text = f"{number(figures.per_s)} responses/s"
    text += f", TTFT p90 {number(figures.ttft_s(90))} s" if math.isfinite(figures.ttft_s(90)) else ""
    text += f", {figures.failed} of {figures.sent} failed" if figures.failed else ""
    return text + (f", limited by the {limit}" if limit else "")


class Schedule:
    def __init__(self, bench: Bench, store: Store, loads: Loads, jobs: int, seconds: float) -> None:
        """After `seconds` it ends, also in the middle of a point."""
        self._bench, self._store, self._loads, self._jobs = bench, store, loads, jobs
        self._ends_at = time.monotonic() + seconds
        self._done = 0
        self._running: dict[Future[Result], Point] = {}
        self._busy: list[float] = []  # of each second since the last start
        self._failures_in_a_row = 0
        self.unmeasured: list[Point] = []

    def _left_s(self) -> float:
        return self._ends_at - time.monotonic()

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
        self._done += 1
        left = [each for each in self._loads.expected(self._store.results) if each not in self.unmeasured]
        left_s = min(estimate_s(left, self._bench.settings, self._jobs), self._left_s())
        time_left = f", {duration(left_s)} left" if left else ""
        line = f"[{self._done}/{self._done + len(left)}{time_left}] {describe(point)}: {outcome}"
        print(printable(line), file=sys.stderr)
        if self._failures_in_a_row == FAILURES_IN_A_ROW_MAX:
            raise BenchmarkError(f"{FAILURES_IN_A_ROW_MAX} points in a row could not be measured")

    def run(self) -> None:
        """However it ends, all processes are gone, and the store has the points that were complete."""
        machine = Machine()
        with ThreadPoolExecutor(max(JOBS_MAX, self._jobs)) as pool:
            try:
                while self._left_s() > 0:
                    taken = [*self._running.values(), *self.unmeasured]
                    point = self._loads.choose(self._store.results, taken, self._left_s()) if self._has_room() else None
                    if not point and not self._running:
                        break
                    if point:
                        self._busy = []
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
