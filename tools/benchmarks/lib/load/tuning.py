"""The search over a rival's documented flags.

Every candidate runs with one seed, and the best two with another. The better mean wins. Reported runs have others.
On simulated GPUs a trial takes four minutes and much CPU time, so there the first seed decides.
"""

from dataclasses import dataclass, replace

from .contenders import (
    ADMISSION,
    DYNAMO_BY_SESSION,
    DYNAMO_BY_WEIGHT,
    NATIVE_THUNDERAGENT,
    PROGRAMS,
    SMG_BY_SESSION,
    THUNDERAGENT_BOUNDED,
    TWO_TIER,
)
from .point import Point
from .store import Records

SEEDS = (1001, 1002)
FINALISTS = 2
DEFAULTS = ""

_SMG_AFFINITY = "--balance-rel-threshold 4 --disable-worker-overload-protection --worker-warmup-secs 0"
_SMG_BALANCE = "--balance-abs-threshold 2 --balance-rel-threshold 1.1"
SMG = (_SMG_AFFINITY, _SMG_BALANCE, "--cache-threshold 0.7", "--policy prefix_hash", "--policy least_load")
SMG_OVERLOADED = (
    _SMG_AFFINITY,
    "--policy prefix_hash --prefix-token-count 2048",  # The hash has to reach beyond the shared system prompt.
    SMG_BY_SESSION,
    "--max-concurrent-requests 16 --queue-timeout-secs 600",
)

_DYNAMO_CREDIT, _DYNAMO_PREFILL = "--router-kv-overlap-score-credit 4", "--router-prefill-load-scale 10"
_DYNAMO_AFFINITY = f"{_DYNAMO_PREFILL} --router-kv-overlap-score-credit 100"
_DYNAMO_QUEUE = "--router-queue-policy wspt --router-queue-threshold"  # Cached and short prompts go first.
DYNAMO = (
    _DYNAMO_CREDIT,
    _DYNAMO_PREFILL,
    _DYNAMO_AFFINITY,
    f"{_DYNAMO_AFFINITY} --router-predicted-ttl-secs 10",  # It knows a prefix before the engine has reported it.
    f"{_DYNAMO_PREFILL} {_DYNAMO_CREDIT} {_DYNAMO_QUEUE} 1",
)
DYNAMO_OVERLOADED = (
    _DYNAMO_CREDIT,
    _DYNAMO_AFFINITY,
    f"{_DYNAMO_AFFINITY} {_DYNAMO_QUEUE} 0",
    f"{_DYNAMO_AFFINITY} {_DYNAMO_QUEUE} 0.5",
    *(f"{DYNAMO_BY_SESSION} {_DYNAMO_QUEUE} {threshold}" for threshold in (0, 0.1, 0.5)),
)

_OFTEN = "--scheduler-interval-seconds 1"
THUNDERAGENT = (
    _OFTEN,
    f"{_OFTEN} --pause-threshold 1 --pause-target 0.95 --resume-hysteresis 0.02",
    f"{_OFTEN} --acting-token-weight 0.5",
    THUNDERAGENT_BOUNDED,
)

# Under agents, the highest throughput wins. On public workloads, the lowest TTFT p90 wins at a load near the best knee.
FOR_AGENTS = {"smg": SMG_OVERLOADED, "dynamo": DYNAMO_OVERLOADED, "thunderagent": THUNDERAGENT}
FOR_PUBLIC = {"smg": SMG, "dynamo": DYNAMO}
PUBLIC_LOADS = {
    "shared-prefix": 14.4,
    "mooncake": 4.6,
    "agentx": 25,
    "generated-shared-prefix": 36,
    "multi-round-qa": 6.6,
}
THUNDERAGENT_FULL = "scheduler_interval_seconds=1 pause_threshold=1 pause_target=0.95 resume_hysteresis=0.02"
_RETAINED = "stats_window_size=20 kv_retention_ttl_seconds=6"  # It outlasts the agents' pauses.
SEATS = _RETAINED + " max_active_programs_per_target={} max_segment_rounds=30"
ON_H100 = {
    "smg": (SMG_BY_SESSION, f"{SMG_BY_SESSION} --max-concurrent-requests 16 --queue-timeout-secs 600"),
    ADMISSION: ("--policy sticky_least_loaded", "--policy cache_aware"),
    PROGRAMS: (_RETAINED, SEATS.format(9)),
    TWO_TIER: (f"{_DYNAMO_QUEUE} 0.1",),
    NATIVE_THUNDERAGENT: (THUNDERAGENT_FULL,),
}
# Each of three routers schedules alone. So it takes the best tuning of one router, or a third of the caches.
_BY_WEIGHT = f"{DYNAMO_BY_WEIGHT}=8192"
ON_THREE_ROUTERS = {
    PROGRAMS: (SEATS.format(9), SEATS.format(3)),
    NATIVE_THUNDERAGENT: (
        f"{THUNDERAGENT_FULL} {_BY_WEIGHT}",
        f"scheduler_interval_seconds=1 pause_threshold=0.35 pause_target=0.33 resume_hysteresis=0.01 {_BY_WEIGHT}",
    ),
}
H100_SEARCH = ("h100-agents", 42)
# These workloads take the winner of one search, at twice what the caches hold. Any other has a search at each load.
AGENT_LOADS = {"agents": ("agents", 60), "small-agents": ("small-agents", 48), "uneven-agents": ("small-agents", 48)}
AGENT_LOADS |= dict.fromkeys(("h100-agents", "h100-agents-brief"), H100_SEARCH)


@dataclass(frozen=True)
class Tuning:
    """The search of one rival on one workload. The records so far are its whole state, so it resumes anywhere."""

    trial: Point  # that of its defaults
    records: Records

    @staticmethod
    def trial_of(point: Point) -> Point:
        """Several routers have a search of their own, since other flags may suit them."""
        own = point.workload, PUBLIC_LOADS.get(point.workload, point.load)
        workload, load = AGENT_LOADS.get(point.workload, own)
        return Point(workload, load, point.fleet, replace(point.contender, tuning=DEFAULTS), SEEDS[0])

    @property
    def _is_public(self) -> bool:
        return self.trial.workload in PUBLIC_LOADS

    @property
    def _is_on_h100(self) -> bool:
        return self.trial.workload.startswith("h100-")

    @property
    def _seeds(self) -> tuple[int, ...]:
        return SEEDS[:1] if self._is_on_h100 else SEEDS

    @property
    def candidates(self) -> tuple[str, ...]:
        contender = self.trial.contender
        if not self._is_on_h100:
            return DEFAULTS, *(FOR_PUBLIC if self._is_public else FOR_AGENTS)[contender.name]
        return (DEFAULTS, *ON_H100[contender.name]) if contender.routers == 1 else ON_THREE_ROUTERS[contender.name]

    def point(self, flags: str, seed: int) -> Point:
        return replace(self.trial, contender=replace(self.trial.contender, tuning=flags), seed=seed)

    def _cost(self, flags: str, seed: int) -> float:
        """Lower is better. Under agents, a run with failures has no throughput, unless it kills a router."""
        record = self.records[self.point(flags, seed)]
        is_void = record.failed and not (self._is_on_h100 and self.trial.contender.routers > 1)
        return record.figures.first_p90_s if self._is_public else 0 if is_void else -record.figures.per_s

    def _finalists(self) -> list[str]:
        return sorted(self.candidates, key=lambda flags: self._cost(flags, SEEDS[0]))[:FINALISTS]

    def missing(self) -> list[Point]:
        """The trials that can run now."""
        first = [point for flags in self.candidates if (point := self.point(flags, SEEDS[0])) not in self.records]
        return first or [
            point for flags in self._finalists() if (point := self.point(flags, self._seeds[-1])) not in self.records
        ]

    def winner(self) -> str | None:
        """None until the search has ended."""
        if self.missing():
            return None
        return min(self._finalists(), key=lambda flags: sum(self._cost(flags, seed) for seed in self._seeds))
