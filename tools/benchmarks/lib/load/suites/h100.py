"""The fixed loads of `tools/bench load h100`, on real engines with simulated GPUs."""

from collections.abc import Sequence

from ..fleets.simulated_gpus import SimulatedGpus
from ..reports.tables import CACHED, CHATS, FAILED, LONGEST, MEDIAN, PER_MINUTE, RUNS, TAIL, TOKENS, Column, Measure
from ..store import Record
from ..workloads.own import Crowd
from ..workloads.senders import Agents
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
LONG = Agents(
    users=0,
    shared_tokens=3000,
    first_tokens=(30_000, 70_000),
    turn_tokens=(500, 3500),
    output_tokens=(100, 1000),
    turns=(10, 30),
    pause_s=(1, 10),
    ramp_s=30,
)
# By name: the profile of each engine, the number of agents, and what they send. A Crowd also takes Chats.
LOADS = {
    "dense-15": (("dense", "dense"), 15, Crowd("h100-agents", AGENTS)),
    "dense-42": (("dense", "dense"), 42, Crowd("h100-agents", AGENTS)),
    "moe-60": (("moe",), 60, Crowd("h100-long", LONG)),
    "ranks-30": (("ranks",), 30, Crowd("h100-agents", AGENTS)),
}


def _lost_percent(runs: Sequence[Record]) -> str:
    return f"{max(each.validity.lost_share for each in runs if each.validity) * 100:.1f}"


def suite(engine: str) -> Suite:
    """A further column is a title and a function of a cell's runs. Their `point` tells what to compute beside them."""
    columns: list[Column | Measure] = []
    for measure in (PER_MINUTE, TOKENS, CACHED, MEDIAN, TAIL, LONGEST):
        columns += [measure, measure.spread("spread")]
    columns += CHATS if any(crowd.chats for _, _, crowd in LOADS.values()) else ()
    columns += [FAILED, RUNS, Column("GPUs waited, %", _lost_percent)]
    loads = {
        name: Load(name, crowd, agents, SimulatedGpus(profiles, engine))
        for name, (profiles, agents, crowd) in LOADS.items()
    }
    return Suite("h100.jsonl", loads, columns, SECONDS)
