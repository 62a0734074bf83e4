"""The loads of `tools/bench load rivals`, and the engines that each rival gets. rivals.md has the method."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from ..contenders import (
    ADMISSION,
    DEFAULT,
    DYNAMO_BY_WEIGHT,
    NATIVE_THUNDERAGENT,
    PROGRAMS,
    RIVALS,
    ROUND_ROBIN,
    TUNED,
    TWO_TIER,
    Contender,
)
from ..fleets.simulated_gpus import TELLING, WINDOW, SimulatedGpus
from ..plan import Plan, Setup
from ..point import Pair, Point
from ..tuning import SEATS, THUNDERAGENT_FULL
from ..workloads.own import Crowd, Skewed
from .h100 import AGENTS, SECONDS
from .suite import Choice, Load, Suite

# The variant of the engines, by contender. Those that need nothing get vLLM's defaults.
VARIANTS = {
    DEFAULT: "",
    ROUND_ROBIN: "",
    "smg": "",
    ADMISSION: WINDOW,
    PROGRAMS: TELLING,
    TWO_TIER: TELLING,
    NATIVE_THUNDERAGENT: TELLING,
}
PROFILES = ("dense", "dense")


@dataclass(frozen=True)
class Contest(Load):
    """Each contender has its own variant of the engines."""

    length: float = 1  # multiplies the seconds

    def _for(self, name: str) -> Load:
        fleet = SimulatedGpus(PROFILES, variant=VARIANTS[name])
        return Load(self.title, self.workload, self.agents, fleet)

    def setups(self, seconds: float, flags: str = "") -> dict[Pair, Setup]:
        loads = map(self._for, VARIANTS)
        return {pair: each for load in loads for pair, each in load.setups(seconds * self.length, flags).items()}

    def point(self, contender: Contender, seed: int) -> Point:
        return self._for(contender.name).point(contender, seed)


FLEET = SimulatedGpus(PROFILES)
LOADS = {
    # Below the caches nothing queues, so a run settles soon.
    "dense-15": Contest("dense-15", Crowd("h100-agents-brief", AGENTS), 15, FLEET, length=0.5),
    "dense-42": Contest("dense-42", Crowd("h100-agents", AGENTS), 42, FLEET),
    "skewed-42": Contest("skewed-42", Skewed("h100-skewed", AGENTS), 42, FLEET),
}
SUITE = Suite("rivals.jsonl", LOADS, (), SECONDS)
# A search seeks throughput, for which these two let half of the agents wait for the whole run. So they also run with
# about the longest wait of Grapevine as their limit.
BOUNDED = (
    Contender(PROGRAMS, 1, f"{SEATS.format(9)} force_resume_timeout_seconds=90"),
    Contender(NATIVE_THUNDERAGENT, 1, f"{THUNDERAGENT_FULL} resume_timeout_seconds=90"),
)
ALONE = [Contender(name, 1, TUNED if name in RIVALS else "") for name in VARIANTS]
LINEUPS = {
    "dense-15": [*ALONE, Contender(PROGRAMS)],  # Its best limit of programs under overload makes some wait here.
    "dense-42": [*ALONE, *BOUNDED],
    "skewed-42": [
        Contender(DEFAULT, 3),
        Contender("smg", 3),  # Its defaults have won the search for one router.
        *(Contender(name, 3, TUNED) for name in (PROGRAMS, NATIVE_THUNDERAGENT)),
        Contender(TWO_TIER, 3, f"{DYNAMO_BY_WEIGHT}=819"),  # The threshold is that of its best queue for one router.
    ],
}


def choices(loads: Iterable[str], names: Collection[str], runs: int) -> list[Choice]:
    lineups = {load: [each for each in LINEUPS[load] if each.name in names] for load in loads}
    return [Choice(SUITE, [LOADS[load]], lineup, range(1, 1 + runs)) for load, lineup in lineups.items()]


def plan(chosen: Sequence[Choice], seconds: float, jobs: int) -> Plan:
    """The points of one fleet follow each other, since no point runs while engines start."""
    plans = [each.plan(seconds) for each in chosen]
    points = sorted((point for each in plans for point in each.points), key=lambda point: point.fleet)
    return Plan(points, plans[0].setups, jobs, multiplies_fleets=True)
