"""How long a point sends requests and waits for them, and how long many points take."""

from collections import Counter
from dataclasses import dataclass
from statistics import mean

from .cpu import CORES
from .results import Point, Setting
from .workloads import WORKLOADS, SharedPrefix

START_S = 20  # for the routers and the tool
QUICK_START_S = 10  # without the making of prompts
MADE_TOKENS_PER_S = 80_000  # about so fast does inference-perf make prompts
DRAIN_SHARE = 1 / 3  # of the timeout, on average; only the most overloaded points of a search wait for all of it
REQUESTS_MIN = 20  # with fewer, a percentile says nothing
STRETCH_MAX = 4  # below the ladder, a fixed number of requests takes at most so many times as long as at its first step
POINT_CPU_S = 14  # on the mockers
BUSY_TO_START = 0.65
START_GAP_S = 3  # a new point shows in the machine's load after this time


@dataclass(frozen=True)
class Timing:
    sending_s: float
    timeout_s: int  # of one request
    total_s: float  # as expected
    making_s: float = 0  # the part of it in which the tool makes the prompts of a quick point


def timing_of(point: Point, setting: Setting) -> Timing:
    workload, scale = WORKLOADS[point.workload], setting.scale
    usual_s = workload.seconds(scale, max(point.load, workload.load(scale, workload.ladder[0] / STRETCH_MAX)))
    least_s = REQUESTS_MIN / point.load if workload.unit == "requests/s" else 0
    sending_s = max(setting.quick_s or usual_s, least_s) * setting.length
    if not setting.quick_s:
        return Timing(sending_s, workload.timeout_s(sending_s), START_S + workload.total_s(sending_s))
    timeout_s = round(setting.quick_s * max(1, setting.length))
    groups = SharedPrefix().groups(scale, point.load * sending_s)
    making_s = groups * scale.prompt(SharedPrefix.GROUP_TOKENS) / MADE_TOKENS_PER_S
    return Timing(sending_s, timeout_s, QUICK_START_S + making_s + sending_s + DRAIN_SHARE * timeout_s, making_s)


def estimate_s(points: list[Point], settings: dict[str, Setting], jobs: int) -> float:
    """`jobs` of 0 is as many as the machine allows. A repeated point stands for a search, whose points take turns."""
    each_s = {point: timing_of(point, settings[point.workload]).total_s * n for point, n in Counter(points).items()}
    if jobs or not points:
        return max([sum(each_s.values()) / max(1, jobs), *each_s.values()])
    return max(POINT_CPU_S / (len(CORES) * BUSY_TO_START), START_GAP_S) * len(points) + mean(each_s.values())


def duration(seconds: float) -> str:
    minutes = max(1, round(seconds / 60))
    return f"{minutes // 60} h {minutes % 60} min" if minutes >= 60 else f"{minutes} min"
