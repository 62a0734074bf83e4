"""Tells whether the clients or this machine, rather than the fleet, limited a measurement."""

import contextlib
import os
import re
import time
from dataclasses import dataclass, field
from pathlib import Path
from statistics import mean

BUSY_MAX = 0.9
BUSY_TO_START = 0.65  # below this, the machine takes another point
START_GAP_S = 3  # a new point shows in the machine's load after this time
LATENESS_MAX_S = 0.1  # of the timers of our own clients, p99; engines and routers are then as late
TICKS_PER_S = os.sysconf("SC_CLK_TCK")
CORES = os.sched_getaffinity(0)


def free_memory_gib() -> float:
    return int(re.findall(r"MemAvailable: *(\d+)", Path("/proc/meminfo").read_text())[0]) / 2**20


class Machine:
    def __init__(self) -> None:
        self._last = self._ticks()

    @staticmethod
    def _ticks() -> tuple[int, int]:
        lines = re.findall(r"^cpu(\d+) (.*)", Path("/proc/stat").read_text(), re.MULTILINE)
        rows = [list(map(int, row.split()[:8])) for core, row in lines if int(core) in CORES]
        return sum(row[3] + row[4] for row in rows), sum(map(sum, rows))

    def busy(self) -> float:
        """The share of our cores that was in use since the last call."""
        (idle_before, before), (idle, now) = self._last, self._ticks()
        self._last = idle, now
        return 1 - (idle - idle_before) / (now - before) if now > before else 0


def _main_threads_s(pid: int) -> dict[int, float]:
    """The CPU time of the main thread of a process and of its descendants. The tools' event loops run there."""
    times = {}
    with contextlib.suppress(OSError):
        task = Path(f"/proc/{pid}/task/{pid}")
        times[pid] = sum(map(int, (task / "stat").read_text().rpartition(")")[2].split()[11:13])) / TICKS_PER_S
        for child in (task / "children").read_text().split():
            times |= _main_threads_s(int(child))
    return times


@dataclass
class Watch:
    """Samples of one run of a tool: when, the busy share of the machine, and that of the tool's busiest process."""

    samples: list[tuple[float, float, float]] = field(default_factory=list)
    _machine: Machine = field(default_factory=Machine)
    _times: dict[int, float] = field(default_factory=dict)

    def sample(self, pid: int) -> None:
        now, times = time.time(), _main_threads_s(pid)
        most_s = max((used - self._times.get(each, used) for each, used in times.items()), default=0)
        self.samples.append((now, self._machine.busy(), most_s / (now - self.samples[-1][0]) if self.samples else 0))
        self._times = times

    def between(self, from_s: float, to_s: float) -> tuple[float, float]:
        """The two shares while the load ran, without the tool's start and its report, which take a whole core."""
        within = [sample for sample in self.samples if from_s <= sample[0] <= to_s] or self.samples
        return mean(sample[1] for sample in within), mean(sample[2] for sample in within)


def limited_by(machine_busy: float, tool_busy: float) -> str:
    return "load tool" if tool_busy > BUSY_MAX else "machine" if machine_busy > BUSY_MAX else ""


def lateness_problem(p99_s: float) -> str:
    return f"the clients were {p99_s:.2f} s late: end other work, or lower --at-once" if p99_s > LATENESS_MAX_S else ""
