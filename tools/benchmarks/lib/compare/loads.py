"""The loads of a comparison. Engines have their default flags, but for a fifth of the drawn ones."""

from dataclasses import dataclass
from pathlib import Path

from ..run import BenchmarkError

AGENTS = "--agents coding --engines 3 --routers 2 --seconds 600 --warm-up-s 200 --look-ms 100"
FILLS = (0.5, 1, 2, 4)
# Simulated routers see no events, so multi-token would repeat dense.
PROFILES = {
    "profiles": ("dense", "hybrid", "sliding-window", "external-store", "hybrid,external-store", "ranks", "llama"),
    "surprises": ("random-eviction", "weight-updates", "direct-client"),
}
LEVELS = (0.8, 1.2)
# The intensities at these shares of saturation, which `tools/bench simulate workloads` has found.
WORKLOADS = {
    "shared-prefix": ("--visitors", 16.1, 24.1),
    "generated-shared-prefix": ("--visitors", 70.4, 106),
    "prefix-repetition": ("--visitors", 34.6, 51.8),
    "multi-round-qa": ("--users", 243, 365),
    "rl-rollouts": ("--users", 97, 145),
    "toolagent": ("--trace DIR/conversation/trace.jsonl --speed", 1.83, 2.75),
    "agentx": ("--agents DIR/agentic/trace.jsonl --half test --users", 61, 91),
}
DRAWN_SEED = 100_000  # LAB_PROFILE_SEED
DRAWN_COUNT = 6  # for each seed


@dataclass(frozen=True)
class Load:
    group: str
    title: str
    flags: str
    is_overloaded: bool = False
    drawn_number: int | None = None

    @property
    def name(self) -> str:
        return f"{self.group}/{self.title}"

    def words(self, seed: int, traces: Path | None) -> list[str]:
        if self.drawn_number is not None:
            seed = DRAWN_SEED + seed * DRAWN_COUNT + self.drawn_number
        return [word.replace("DIR", str(traces)) for word in f"{self.flags} --seed {seed}".split()]


def all_loads() -> list[Load]:
    profiles = [
        Load(group, f"{profile.replace(',', '+')}@{fill}", f"{AGENTS} --profile {profile} --fill {fill}", fill > 1)
        for group, names in PROFILES.items()
        for profile in names
        for fill in FILLS
    ]
    public = [
        Load("public", f"{name}@{level}", f"--workload {name} --profile dense {flags} {intensity}", level > 1)
        for name, (flags, *intensities) in WORKLOADS.items()
        for level, intensity in zip(LEVELS, intensities, strict=True)
    ]
    drawn = [Load("drawn", str(number), "--agents drawn", drawn_number=number) for number in range(DRAWN_COUNT)]
    return profiles + public + drawn


def choose(texts: tuple[str, ...], traces: Path | None) -> list[Load]:
    """The loads that can run, and whose names contain one of `texts`, if there are any."""
    loads = [load for load in all_loads() if traces or "DIR" not in load.flags]
    for text in texts:
        if not any(text in load.name for load in loads):
            raise BenchmarkError(f"--loads: '{text}' is in none of {', '.join(load.name for load in loads)}")
    return [load for load in loads if not texts or any(text in load.name for text in texts)]
