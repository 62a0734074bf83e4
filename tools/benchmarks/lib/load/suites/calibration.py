"""The loads of `tools/bench load simulator`, each at real vLLM and in `replay lab`."""

from collections.abc import Sequence
from functools import cache
from statistics import median

from ...lab import Json, simulate
from ..contenders import DEFAULT, OFF
from ..fleets.simulated_gpus import DEFAULT_ENGINE
from ..point import Point
from ..reports.tables import CACHED, MEDIAN, PER_MINUTE, RUNS, TAIL, Column, Measure
from ..store import Record
from ..workloads.own import Crowd
from ..workloads.senders import WARM_UP_SHARE
from .h100 import SECONDS, UNFITTED, loads_of
from .suite import Suite


class ByEngine(Crowd):
    node_flags = (*Crowd.node_flags, "--rank-routing", "off")


def _as_recorded(profiles: Sequence[str], crowd: Crowd) -> Crowd:
    """In the recorded runs without --dp-aware, the engine chose among its ranks. So it does in new ones."""
    is_by_engine = "ranks" in profiles and "--dp-aware" not in crowd.node_flags
    return ByEngine(crowd.name, crowd.agents, crowd.chats) if is_by_engine else crowd


TABLE = {name: (kinds, users, _as_recorded(kinds, crowd)) for name, (kinds, users, crowd) in UNFITTED.items()}
LOADS = loads_of(TABLE, DEFAULT_ENGINE)
CONTENDERS = {OFF: "prefix_cost/off", DEFAULT: "prefix_cost"}
SEEDS = range(1, 10)  # The simulator draws other sessions from a seed than real clients do, so it takes more.


@cache
def _simulated(point: Point, seconds: float) -> list[Json]:
    name = next(name for name, load in LOADS.items() if load.point(point.contender, point.seed) == point)
    profiles, users, crowd = TABLE[name]
    agents = crowd.agents
    flags = {
        "engine": profiles[0],
        "engines": len(profiles),
        "routers": point.contender.routers,
        "contenders": CONTENDERS[point.contender.name],
        "users": users,
        "shared-tokens": agents.shared_tokens,
        "first-tokens": agents.first_tokens,
        "growth-tokens": agents.turn_tokens,
        "answer-tokens": agents.output_tokens,
        "turns": agents.turns,
        "pause-s": agents.pause_s,
        "ramp-s": agents.ramp_s,
        "seconds": seconds,
        "warm-up-s": seconds * WARM_UP_SHARE,
    }
    words = list(crowd.node_flags[len(Crowd.node_flags) :])
    for flag, value in flags.items():
        words += [f"--{flag}", "-".join(map(str, value)) if isinstance(value, tuple) else str(value)]
    return [simulate("--agents", "coding", "--seed", seed, *words)[0] for seed in SEEDS]


def _beside(measure: Measure, member: str, has_error: bool = False) -> list[Column | Measure]:
    def value(runs: Sequence[Record]) -> float:
        return float(median(each[member] for each in _simulated(runs[0].point, runs[0].setting.seconds)))

    simulated = Column("simulator", lambda runs: measure.text(value(runs)))
    error = Column("error, %", lambda runs: f"{100 * (value(runs) / measure.runs(runs).median - 1):+.0f}")
    return [measure, measure.spread("spread"), simulated, error] if has_error else [measure, simulated]


COLUMNS = [
    *_beside(PER_MINUTE, "turns_per_minute", has_error=True),
    *_beside(TAIL, "ttft_s_p99", has_error=True),
    *_beside(MEDIAN, "ttft_s_p50"),
    *_beside(CACHED, "hit_rate"),
    RUNS,
]
SUITE = Suite("calibration.jsonl", LOADS, COLUMNS, SECONDS)
