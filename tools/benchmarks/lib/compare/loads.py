"""The loads of a comparison. All engines are calibrated ones, with their default flags."""

from dataclasses import dataclass
from pathlib import Path

from ..run import BenchmarkError

SESSIONS = "--agents DIR/agentic/trace.jsonl --half test --routers 3 --patience-s 300"
# The flags of each fleet, and how many users of that trace fit it.
FLEETS = {
    "moe": ("--engine moe --engines 1", 18),
    "dense": ("--engine dense --engines 4", 10),
    "hybrid": ("--engine hybrid --engines 1", 29),
    "ranks": ("--engine ranks --engines 1", 23),
    "host-tier": ("--engine moe --engines 1 --host-tokens 8740000", 69),
    "pairs": ("--engine moe --engines 2 --prefill-engines 1", 18),
}
SESSION_FILLS = (1, 2, 4)
PAUSES_S = (10, 300)
AGENTS = "--agents coding --routers 2 --seconds 600 --warm-up-s 200 --look-ms 100"
FILLS = (0.5, 1, 2, 4)
# A run costs by its turns, so sessions are sized to let a few dozen fit.
DENSE = "--engine dense --engines 3 --first-tokens 24000-36000"
HYBRID = "--engine hybrid --engines 2 --first-tokens 160000-220000"
# Simulated routers see no events, so multi-token would repeat dense.
PROFILES = {
    "profiles": {
        "dense": DENSE,
        "hybrid": HYBRID,
        "sliding-window": f"{DENSE} --profile sliding-window",
        "external-store": f"{DENSE} --profile external-store",
        "hybrid+external-store": f"{HYBRID} --profile external-store",
        "ranks": "--engine ranks --engines 1 --first-tokens 24000-36000",
        "llama": f"{DENSE} --profile llama",
    },
    "surprises": {name: f"{DENSE} --profile {name}" for name in ("random-eviction", "weight-updates", "direct-client")},
}
LEVELS = (0.8, 1.2)
# The flag of each workload's intensity, and the saturation that `replay lab --engine dense --saturation 1` has found.
WORKLOADS = {
    "shared-prefix": ("--visitors", 15.9),
    "generated-shared-prefix": ("--visitors", 169),
    "prefix-repetition": ("--visitors", 71.9),
    "multi-round-qa": ("--host-tokens 2000000 --users", 362),
    "rl-rollouts": ("--users", 116),
    "toolagent": ("--trace DIR/conversation/trace.jsonl --speed", 1.79),
}


@dataclass(frozen=True)
class Load:
    group: str
    title: str
    flags: str
    is_overloaded: bool
    set_users: int = 0  # who share a fixed set of sessions; 0: the load runs for a fixed time

    @property
    def name(self) -> str:
        return f"{self.group}/{self.title}"

    def words(self, seed: int, traces: Path | None, rounds: float) -> list[str]:
        """A fixed set has `rounds` sessions for each user."""
        size = f"--sessions {max(1, round(rounds * self.set_users))}" if self.set_users else ""
        return [word.replace("DIR", str(traces)) for word in f"{self.flags} {size} --seed {seed}".split()]


def all_loads() -> list[Load]:
    sessions = [
        Load(
            "sessions",
            f"{name}@{fill}/{pause_s}s",
            f"{SESSIONS} {flags} --fill {fill} --pause-max-s {pause_s}",
            fill > 1,
            fill * fitting,
        )
        for name, (flags, fitting) in FLEETS.items()
        for fill in SESSION_FILLS
        for pause_s in PAUSES_S
    ]
    profiles = [
        Load(group, f"{name}@{fill}", f"{AGENTS} {flags} --fill {fill}", fill > 1)
        for group, engines in PROFILES.items()
        for name, flags in engines.items()
        for fill in FILLS
    ]
    public = [
        Load("public", f"{name}@{level}", f"--workload {name} --engine dense {flags} {level * peak:.3g}", level > 1)
        for name, (flags, peak) in WORKLOADS.items()
        for level in LEVELS
    ]
    return sessions + profiles + public


def choose(texts: tuple[str, ...], traces: Path | None) -> list[Load]:
    """The loads that can run, and whose names contain one of `texts`, if there are any."""
    loads = [load for load in all_loads() if traces or "DIR" not in load.flags]
    for text in texts:
        if not any(text in load.name for load in loads):
            raise BenchmarkError(f"--loads: '{text}' is in none of {', '.join(load.name for load in loads)}")
    return [load for load in loads if not texts or any(text in load.name for text in texts)]
