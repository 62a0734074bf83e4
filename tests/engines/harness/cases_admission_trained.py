"""Fifteen agents on a vLLM whose trained model holds five sessions, behind a node that has measured nothing yet.

A miss costs this model seconds of CPU time, so the cache decides its rate, as it does on a GPU. Turns are counted for
each minute of the engine's CPU time, since other work on the machine changes that far less than the time on the clock.

GV_ADMISSION_SECONDS sets the length of each side, and GV_ADMISSION_SIDE=on or off runs only that side.
"""

from __future__ import annotations

import asyncio
import os
import time
from dataclasses import dataclass

from harness import client
from harness.case import SHORT, Case, Group, expect
from harness.engines import MODEL, Engine, Setup, vllm_trained
from harness.fleet import READY_S, Fleet, as_workers, mesh
from launcher.process import wait_for
from lib.load.figures import Figures
from lib.load.workloads.client import Client
from lib.load.workloads.senders import WARM_UP_SHARE, Agents, Writer, measure

SMALL = ("--num-gpu-blocks-override", "176", "--max-model-len", "2048")
FULL_SECONDS = 360
JUDGED_CPU_S = 270  # with less, the first turns of the sessions, which all miss, fill too much of a run
GAIN_MIN = 1.3  # far below what is measured, so that a busy machine does not fail the test
# The seeds differ, so that the second side finds nothing of the first in the cache.
SIDES = {"off": (["--admission", "off"], 1), "on": ([], 2)}
# With the template's marks a turn adds 26 tokens, so a session grows from about 900 tokens to about 1,200.
AGENTS = Agents(
    users=15,
    shared_tokens=20,
    first_tokens=(820, 900),
    turn_tokens=8,
    output_tokens=8,
    turns=(10, 16),
    pause_s=(1, 2),
    ramp_s=8,
    writer=Writer(SHORT),
)


@dataclass(frozen=True)
class Reading:
    """The engine's counters at one moment. They tell the cached share also where its answers do not."""

    at: float
    cpu_s: float
    queried_tokens: float
    cached_tokens: float

    @staticmethod
    def of(engine: Engine) -> Reading:
        queried, cached = (client.metric(engine.port, f"vllm:prefix_cache_{n}_total") for n in ("queries", "hits"))
        return Reading(time.monotonic(), engine.session_cpu_s(), queried, cached)


@dataclass(frozen=True)
class Span:
    """What happened between two readings."""

    figures: Figures
    first: Reading
    last: Reading

    @property
    def turns(self) -> int:
        return round(self.figures.per_s * (self.last.at - self.first.at))

    @property
    def cpu_s(self) -> float:
        return self.last.cpu_s - self.first.cpu_s

    @property
    def per_cpu_minute(self) -> float:
        return self.turns * 60 / max(self.cpu_s, 1)

    def __str__(self) -> str:
        queried = self.last.queried_tokens - self.first.queried_tokens
        cached_share = (self.last.cached_tokens - self.first.cached_tokens) / max(queried, 1)
        return (
            f"{self.turns} turns in {self.cpu_s:.0f} s of CPU, "
            f"{self.per_cpu_minute:.1f} a minute of CPU, {cached_share:.2f} cached, "
            f"{self.figures.waits}"
        )


async def play(engine: Engine, agents: Client, seconds: float, seed: int) -> tuple[Span, Span]:
    """Returns the whole run, and its part after the warm-up."""
    first = Reading.of(engine)
    playing = asyncio.create_task(measure({"turns": (AGENTS, agents)}, seconds, seed))
    await asyncio.sleep(seconds * WARM_UP_SHARE)
    warm = await asyncio.to_thread(Reading.of, engine)
    await playing
    last = Reading.of(engine)
    whole, late = (Span(Figures.of(agents.requests, start.at, last.at), start, last) for start in (first, warm))
    return whole, late


def run_side(fleet: Fleet, side: str, seconds: float, tells_cached: bool) -> Span:
    """Print the figures of one side, and return its whole run: a new node must gain from its first minute."""
    engine, (options, seed) = fleet.engines[0], SIDES[side]
    gauges = ("vllm:num_requests_running", "vllm:num_requests_waiting")
    wait_for("the engine is idle", lambda: not any(client.metric(engine.port, name) for name in gauges), READY_S)
    with mesh(fleet.setup, as_workers(fleet.engines) + options) as routers:
        agents = Client([routers[0].port], model=MODEL, forbids_early_end=True)
        whole, late = asyncio.run(play(engine, agents, seconds, seed))
    print(f"      admission {side}, {seconds:g} s: {whole}")
    print(f"        without the first third: {late}", flush=True)
    expect(not whole.figures.failed, f"requests failed with admission {side}: {whole.figures.errors}")
    expect(tells_cached or whole.figures.cached_share == 0, "the engine's answers tell cached tokens")
    return whole


def a_new_node_gains_turns(fleet: Fleet, tells_cached: bool) -> str:
    """Without admission the engine never rests, so that side shows how much CPU time the machine had for it."""
    seconds = float(os.environ.get("GV_ADMISSION_SECONDS", FULL_SECONDS))
    if side := os.environ.get("GV_ADMISSION_SIDE"):
        expect(side in SIDES, f"GV_ADMISSION_SIDE is {side!r}, and must be on or off")
        return f"{run_side(fleet, side, seconds, tells_cached).per_cpu_minute:.1f} turns a minute of CPU"
    without, admitted = (run_side(fleet, name, seconds, tells_cached) for name in SIDES)
    said = f"{admitted.per_cpu_minute:.1f} turns a minute of CPU against {without.per_cpu_minute:.1f}"
    if without.turns > 0:
        said += f", {admitted.per_cpu_minute / without.per_cpu_minute:.2f} times as many"
    if without.cpu_s < JUDGED_CPU_S:
        return f"{said}; not judged, since the engine had less than {JUDGED_CPU_S} s of CPU"
    expect(admitted.per_cpu_minute > GAIN_MIN * without.per_cpu_minute, said)
    return said


def telling_vllm(setup: Setup) -> Fleet:
    return Fleet(setup, "small-trained-vllm", [vllm_trained(setup, "vllm-trained-small", *SMALL)], nodes=0)


def silent_vllm(setup: Setup) -> Fleet:
    """As by default, its answers do not tell the cached tokens."""
    engine = vllm_trained(setup, "vllm-trained-silent", *SMALL, "--no-enable-prompt-tokens-details")
    return Fleet(setup, "silent-trained-vllm", [engine], nodes=0)


GROUPS = [
    Group([Case("vllm_admission_trained", lambda fleet: a_new_node_gains_turns(fleet, True))], telling_vllm),
    Group(
        [Case("vllm_trained_admission_by_counters", lambda fleet: a_new_node_gains_turns(fleet, False))], silent_vllm
    ),
]
