"""The fixed loads of `tools/bench load h100`, on real engines with simulated GPUs."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from ..fleets.simulated_gpus import LATE, REPORTED, SimulatedGpus
from ..reports.tables import (
    CACHED,
    CHATS,
    FAILED,
    LONGEST,
    MEDIAN,
    PACE,
    PER_MINUTE,
    RUNS,
    TAIL,
    TOKENS,
    Column,
    Measure,
)
from ..store import Record
from ..workloads.own import Crowd
from ..workloads.senders import Agents, Chats
from .suite import Load, Suite

SECONDS = 240
AGENTS = Agents(
    users=0,
    shared_tokens=3000,
    first_tokens=(10_000, 30_000),
    turn_tokens=(200, 1800),
    output_tokens=(50, 350),
    turns=(8, 20),
    pause_s=(1, 5),
    ramp_s=30,
)
LONG = replace(
    AGENTS,
    first_tokens=(30_000, 70_000),
    turn_tokens=(500, 3500),
    output_tokens=(100, 1000),
    turns=(10, 30),
    pause_s=(1, 10),
)
TOOLS = Agents(0, 8000, (4000, 12_000), (100, 900), (30, 150), turns=(15, 40), pause_s=(0.5, 2), ramp_s=30)
RESEARCH = Agents(0, 1000, (15_000, 45_000), (1000, 3000), (150, 450), turns=(5, 12), pause_s=(2, 8), ramp_s=30)

QUESTIONS = Agents(0, 0, (200, 1000), 0, (50, 350), turns=(1, 1), pause_s=(0, 1), ramp_s=10)
DOCUMENTS = replace(QUESTIONS, first_tokens=(1000, 12_000))


class ByRank(Crowd):
    node_flags = (*Crowd.node_flags, "--dp-aware")


Loads = Mapping[str, tuple[tuple[str, ...], int, Crowd]]
# By name: the profile of each engine, the number of agents, and what they send. A Crowd also takes Chats.
LOADS: Loads = {
    "dense-15": (("dense", "dense"), 15, Crowd("h100-agents", AGENTS)),
    "dense-42": (("dense", "dense"), 42, Crowd("h100-agents", AGENTS)),
    "moe-60": (("moe",), 60, Crowd("h100-long", LONG)),
    "ranks-30": (("ranks",), 30, Crowd("h100-agents", AGENTS)),
}
# The simulator was not fitted to these. A name ends with the sum of the agents' contexts, as a multiple of the caches.
UNFITTED: Loads = {
    "dense-0.7": (("dense", "dense"), 26, Crowd("h100-tools", TOOLS)),
    "dense-1.3": (("dense",), 24, Crowd("h100-tools", TOOLS)),
    "dense-4": (("dense", "dense"), 62, Crowd("h100-research", RESEARCH)),
    "moe-2": (("moe",), 112, Crowd("h100-research", RESEARCH)),
    "ranks-0.7": (("ranks",), 52, Crowd("h100-research", RESEARCH)),
    "dp-aware-1.3": (("ranks",), 96, ByRank("h100-research-by-rank", RESEARCH)),
}

# With some of the above, these judge a change of admission control.
MIXED: Loads = {
    "moe-60-chats": (("moe",), 60, Crowd("h100-long-and-chats", LONG, Chats(gap_s=5, prompt_tokens=4000))),
    "hybrid-100": (("hybrid",), 100, Crowd("h100-long", LONG)),
}

# For one and two engines of eight ranks: agents at so many times the caches, and prompts that never return.
BY_RANK: Loads = {
    **{
        f"{count}x8-{share}": (("ranks",) * count, count * agents, Crowd("h100-agents", AGENTS))
        for count in (1, 2)
        for share, agents in ((0.7, 70), (1.3, 130), (2, 200), (4, 400))
    },
    "1x8-short": (("ranks",), 64, Crowd("h100-questions", QUESTIONS)),
    "2x8-documents": (("ranks", "ranks"), 96, Crowd("h100-documents", DOCUMENTS)),
}


def _lost_percent(runs: Sequence[Record]) -> str:
    return f"{max(each.validity.lost_share for each in runs if each.validity) * 100:.1f}"


GPUS_WAITED = Column("GPUs waited, %", _lost_percent)


def _low_size_s(runs: Sequence[Record]) -> str:
    times_s = [each.low_size_s for each in runs if each.low_size_s is not None]
    return f"{max(times_s):.0f}" if times_s else "-"


def loads_of(table: Loads, engine: str, variant: str = "") -> dict[str, Load]:
    """A variant of the engines is the end of a load's name, as in moe-60-late."""
    suffix = f"-{variant}" if variant else ""
    return {
        name + suffix: Load(name + suffix, crowd, agents, SimulatedGpus(profiles, engine, variant))
        for name, (profiles, agents, crowd) in table.items()
    }


def suite(engine: str) -> Suite:
    columns: list[Column | Measure] = []
    for measure in (PER_MINUTE, TOKENS, CACHED, MEDIAN, TAIL, LONGEST):
        columns += [measure, measure.spread("spread")]
    columns += [*PACE, *CHATS, FAILED, RUNS, Column("cache underestimated, s", _low_size_s), GPUS_WAITED]
    loads: dict[str, Load] = {}
    for variant in ("", REPORTED, LATE):
        loads |= loads_of({**LOADS, **UNFITTED, **MIXED, **BY_RANK}, engine, variant)
    return Suite("h100.jsonl", loads, columns, SECONDS)
