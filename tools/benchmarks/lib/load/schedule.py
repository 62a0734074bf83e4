"""Measures a plan's points one after the other or side by side, stores them, and shows the progress."""

import contextlib
import math
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from statistics import mean

from ..run import BenchmarkError
from .cpu import BUSY_TO_START, START_GAP_S, Machine, free_memory_gib
from .plan import Plan
from .point import Point
from .reports.text import duration, number, printable
from .runner import Runner
from .site import Site
from .store import InvalidRunError, Record, Store

FREE_GIB_TO_START = 3
JOBS_MAX = 64
FAILURES_IN_A_ROW_MAX = 3


@contextlib.contextmanager
def site_of(binaries: Path) -> Iterator[Site]:
    with tempfile.TemporaryDirectory(prefix="gv-load.", ignore_cleanup_errors=True) as scratch:
        yield Site(binaries, Path(scratch))


def _outcome(record: Record) -> str:
    figures = record.figures
    text = f"{number(figures.per_s)} responses/s, {number(figures.output_tokens_per_s or 0)} output tokens/s"
    text += f", {figures.cached_share:.0%} cached" if figures.cached_share else ""
    text += f", TTFT p90 {number(figures.first_p90_s)} s" if math.isfinite(figures.first_p90_s) else ""
    if figures.sessions:
        text += f", {figures.finished_sessions} of {figures.sessions} sessions"
        text += f" in {number(figures.finish_s)} s" if figures.finish_s else ""
    text += f", longest stall {number(figures.longest_stall_s)} s" if figures.longest_stall_s else ""
    if errors := [error for each in record.players.values() for error in each.errors]:
        text += f", {record.failed} failed ({errors[0]})"
    return text + (f", limited by the {record.limited_by}" if record.limited_by else "")


class Schedule:
    def __init__(self, runner: Runner, store: Store, plan: Plan, seconds: float = math.inf) -> None:
        """After `seconds` it ends, also in the middle of a point."""
        self._runner, self._store, self._plan = runner, store, plan
        self._ends_at = time.monotonic() + seconds
        self._done = 0
        self._running: dict[Future[Record], Point] = {}
        self._busy: list[float] = []  # of each second since the last start
        self._failures_in_a_row = 0
        self.unmeasured: list[Point] = []

    def _left_s(self) -> float:
        return self._ends_at - time.monotonic()

    def _describe(self, point: Point) -> str:
        unit = self._plan.setups[point.pair].workload.unit
        tuning = f" ({point.contender.tuning})" if point.contender.tuning else ""
        load = f"{point.workload} at {point.load:g} {unit} on {point.fleet}"
        return f"{load}, {point.contender.title}{tuning}, seed {point.seed}"

    def _has_room(self) -> bool:
        if self._plan.jobs or not self._running:
            return len(self._running) < max(1, self._plan.jobs)
        is_calm = len(self._busy) >= START_GAP_S and mean(self._busy[-START_GAP_S:]) < BUSY_TO_START
        return is_calm and len(self._running) < JOBS_MAX and free_memory_gib() > FREE_GIB_TO_START

    def _next(self) -> Point | None:
        """The points of one load take turns on its kept engines."""
        running = list(self._running.values())
        in_use = {(each.pair, each.load) for each in running if self._plan.setups[each.pair].fleet.is_kept}
        in_use = set() if self._plan.multiplies_fleets else in_use
        ready = self._plan.ready(self._store.records, [*running, *self.unmeasured], self._left_s())
        return next((point for point in ready if (point.pair, point.load) not in in_use), None)

    def _collect(self, future: Future[Record]) -> None:
        point = self._running.pop(future)
        try:
            record = replace(future.result(), is_searched=point.workload in self._plan.grids)
            outcome, self._failures_in_a_row = _outcome(record), 0
            self._store.add(record)
        except InvalidRunError as error:
            outcome = f"{outcome}\n    It is not stored, and stays missing: {error}"
            self.unmeasured.append(point)
        except BenchmarkError as error:
            outcome = f"not measured: {error}"
            self.unmeasured.append(point)
            self._failures_in_a_row += 1
        self._done += 1
        left = [each for each in self._plan.missing(self._store.records) if each not in self.unmeasured]
        time_left = f", {duration(min(self._plan.estimate_s(left), self._left_s()))} left" if left else ""
        line = f"[{self._done}/{self._done + len(left)}{time_left}] {self._describe(point)}: {outcome}"
        print(printable(line), file=sys.stderr)
        if self._failures_in_a_row == FAILURES_IN_A_ROW_MAX:
            raise BenchmarkError(f"{FAILURES_IN_A_ROW_MAX} points in a row could not be measured")

    def run(self) -> None:
        """However it ends, all processes are gone, and the store has the points that were complete."""
        machine = Machine()
        with contextlib.closing(self._runner), ThreadPoolExecutor(max(JOBS_MAX, self._plan.jobs)) as pool:
            try:
                while self._left_s() > 0:
                    point = self._next() if self._has_room() else None
                    if not point and not self._running:
                        break
                    if point:
                        self._busy = []
                        self._running[pool.submit(self._runner.measure, point, dict(self._store.records))] = point
                        if self._plan.jobs == 1:
                            print(f"measuring {self._describe(point)}", file=sys.stderr)
                    time.sleep(1)
                    self._busy.append(machine.busy())
                    for future in [future for future in self._running if future.done()]:
                        self._collect(future)
            finally:
                self._runner.stop()
