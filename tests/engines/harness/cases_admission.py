"""Agents that need twice the KV memory of a real engine, with and without admission.

The clients are those of `tools/bench overload`.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace

from harness import cases_vllm
from harness.case import SHORT, Case, Group, expect
from harness.client import metric
from harness.engines import MODEL, Setup, sglang, vllm
from harness.fleet import Fleet, as_workers, mesh
from lib.load.figures import Figures
from lib.load.workloads.client import Client
from lib.load.workloads.senders import Agents, Writer, measure

# Admission pays only if pauses are much shorter than the time in which the engine computes its whole cache. An idle
# machine needs about 3.5 s for this one.
CACHE_TOKENS = 32768
VLLM_BLOCK_TOKENS = 32
SMALL_VLLM = ("--num-gpu-blocks-override", str(CACHE_TOKENS // VLLM_BLOCK_TOKENS), "--max-model-len", "4096")
SECONDS = 60
SHAPE = Agents(
    users=0,
    shared_tokens=200,
    first_tokens=(800, 1200),
    turn_tokens=30,
    output_tokens=4,
    turns=(8, 16),
    pause_s=(0.5, 1),
    ramp_s=8,
    writer=Writer(SHORT),
)
AGENTS = replace(SHAPE, users=SHAPE.users_at(2.0, 1, CACHE_TOKENS))


def play(fleet: Fleet, options: list[str], seed: int, target_s: float | None = None) -> Figures:
    with mesh(fleet.setup, as_workers(fleet.engines) + options, nodes=3) as routers:
        told = routers[0].workers()[0]["capacity_tokens"]
        expect(told == CACHE_TOKENS, f"the engine has {told} tokens of KV memory")
        client = Client([router.port for router in routers], model=MODEL, target_s=target_s)
        figures = asyncio.run(measure({"turns": (AGENTS, client)}, SECONDS, seed))["turns"]
    expect(not figures.failed, f"{figures.failed} requests failed with {options}: {figures.errors}")
    return figures


def describe(figures: Figures) -> str:
    return f"{figures.per_s:.1f} turns/s, {figures.cached_share:.2f} cached, {figures.waits}"


def admission_keeps_histories_cached(fleet: Fleet) -> str:
    """The seeds differ, so that the second run finds nothing of the first. Rates vary with the machine."""
    without = play(fleet, ["--admission", "off"], seed=1)
    admitted = play(fleet, [], seed=2)
    said = f"{AGENTS.users} agents; with admission {describe(admitted)}; without {describe(without)}"
    expect(without.per_s > 0 and (without.cached_share or 0) < 0.5, f"the agents did not overload the cache: {said}")
    expect((admitted.cached_share or 0) > (without.cached_share or 0) + 0.25, said)
    return said


def target_is_met_with_cached_histories(fleet: Fleet) -> str:
    """The target follows from a run on the same machine, so the result does not depend on its speed."""
    without = play(fleet, ["--admission", "off"], seed=3)
    target_s = round(2 * without.first_p99_s, 1)
    paced = play(fleet, ["--ttft-target-secs", str(target_s)], seed=4, target_s=target_s)
    within = paced.within_share or 0
    said = f"{within:.3f} within {target_s} s: {describe(paced)}; without admission {describe(without)}"
    expect(within >= 0.95 and (paced.cached_share or 0) > (without.cached_share or 0) + 0.15, said)
    return said


def requests_for_a_pair_wait_at_the_node(fleet: Fleet) -> str:
    (router,) = fleet.routers
    figures = asyncio.run(measure({"turns": (AGENTS, Client([router.port], model=MODEL))}, SECONDS))["turns"]
    expect(not figures.failed, f"{figures.failed} requests failed: {figures.errors}")
    at_node_s = metric(router.admin_port, "gv_queue_wait_seconds_sum")
    in_engines_s = sum(metric(engine.port, "vllm:request_queue_time_seconds_sum") for engine in fleet.engines)
    said = f"requests waited {at_node_s:.0f} s at the node and {in_engines_s:.0f} s in engines; {describe(figures)}"
    expect(figures.per_s > 0 and at_node_s > in_engines_s, said)
    return said


def small_vllm_pair(setup: Setup) -> Fleet:
    """ExampleConnector stores only the first chunk of a prompt, and the engine that loads it crashes."""
    return cases_vllm.pair(setup, *SMALL_VLLM, "--no-enable-chunked-prefill", name="small-pair", nodes=1)


def small_vllm(setup: Setup) -> Fleet:
    return Fleet(setup, "small-vllm", [vllm(setup, "vllm-for-agents", *SMALL_VLLM)], nodes=0)


def small_sglang(setup: Setup) -> Fleet:
    engine = sglang(setup, "sglang-for-agents", "--max-total-tokens", str(CACHE_TOKENS))
    return Fleet(setup, "small-sglang", [engine], nodes=0)


GROUPS = [
    Group([Case("vllm_admission_keeps_histories_cached", admission_keeps_histories_cached)], small_vllm),
    Group([Case("vllm_target_is_met_with_cached_histories", target_is_met_with_cached_histories)], small_vllm),
    Group([Case("sglang_admission_keeps_histories_cached", admission_keeps_histories_cached)], small_sglang),
    Group([Case("vllm_pair_overload_waits_at_the_node", requests_for_a_pair_wait_at_the_node)], small_vllm_pair),
]
