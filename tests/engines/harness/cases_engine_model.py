"""The nodes' model of engines whose responses, as by default, do not report cached tokens.

With large blocks or an external store, an engine looks overloaded although every history stays cached. No request may
wait for memory there.
"""

from __future__ import annotations

import asyncio
import random
import re
import signal
import time
from dataclasses import replace

from harness import client
from harness.case import SHORT, Case, Group, chat, expect, words
from harness.cases_learning import ESTIMATE_S
from harness.engines import MODEL, Engine, Setup, vllm, vllm_hybrid, vllm_store
from harness.fleet import Fleet, as_workers, mesh
from launcher.cluster import start_engines
from launcher.process import Processes
from lib.load.figures import Figures
from lib.load.workloads.client import Client
from lib.load.workloads.senders import Agents, Writer, measure

SECONDS = 75
NO_CACHED_TOKENS = "--no-enable-prompt-tokens-details"
DEVICE_TOKENS = 8192  # of the engine with a store
# A history is over one block of 1,056 tokens, or two of the hybrid model. Its partial block is far more than a turn.
CHATS = Agents(
    users=6,
    shared_tokens=20,
    first_tokens=(1300, 1600),
    turn_tokens=10,
    output_tokens=4,
    turns=(20, 30),
    pause_s=(1, 2),
    ramp_s=8,
    writer=Writer(SHORT),
)
AGENTS = replace(CHATS, users=CHATS.users_at(3.0, 1, DEVICE_TOKENS))


def stated(engine: Engine, label: str) -> int:
    metrics = client.ask(engine.port, "/metrics").body.decode()
    return int(re.findall(rf'vllm:cache_config_info.*\b{label}="(\d+)"', metrics)[0])


def hit_share(engine: Engine, counter: str) -> float:
    return client.metric(engine.port, counter) / client.metric(engine.port, "vllm:prefix_cache_queries_total")


def play(fleet: Fleet, agents: Agents) -> Figures:
    sender = Client([router.port for router in fleet.routers], model=MODEL)
    figures = asyncio.run(measure({"turns": (agents, sender)}, SECONDS))["turns"]
    expect(not figures.failed, f"{figures.failed} requests failed: {figures.errors}")
    expect(figures.cached_share == 0, "the engine's responses report cached tokens")
    return figures


def expect_no_restriction(fleet: Fleet, figures: Figures, least_trust: float, most_trust: float) -> str:
    """Every node has read what the engine states, and estimates a multiple of that size within these bounds."""
    engine = fleet.engines[0]
    workers = [router.workers()[0] for router in fleet.routers]
    held = sum(client.metric(router.admin_port, "gv_queue_holds_total", reason="memory") for router in fleet.routers)
    said = (
        f"{figures.per_s:.1f} turns/s, {figures.waits}, {held:.0f} waited for memory, "
        f"estimated at {workers[0]['trust']:.2f} of its report"
    )
    expect(held == 0, said)
    expect("worker.emptied" not in fleet.log(), f"a node has forgotten the cache; {said}")
    for worker in workers:
        expect(worker["prefix_caching"] and least_trust <= worker["trust"] <= most_trust, said)
        limit = worker["working_set_limit_share"]
        expect(limit > 0.75, f"the working set is limited to {limit:.2f} of the cache; {said}")
        read = (worker["capacity_tokens"], worker["estimates"]["cache_size"]["block_tokens"])
        sizes = (stated(engine, "kv_cache_size_tokens"), stated(engine, "block_size"))
        expect(read == sizes, f"the cache and its blocks have {sizes} tokens, and a node has read {read}")
    return said


def partial_blocks_are_no_evictions(fleet: Fleet) -> str:
    engine = fleet.engines[0]
    block = stated(engine, "block_size")
    expect(block > 500, f"its blocks have only {block} tokens")
    said = expect_no_restriction(fleet, play(fleet, CHATS), 0.8, 1.25)
    hits = hit_share(engine, "vllm:prefix_cache_hits_total")
    model = client.ask(fleet.routers[0].admin_port, "/grapevine/v1/overview?prefill_secs=600").json()["prefill"]
    model = model["models"][0]
    predicted = model["cached_tokens"] / model["prompt_tokens"]
    said += f"; blocks of {block} tokens, {hits:.2f} cached, {predicted:.2f} predicted"
    expect(hits > 0.3 and abs(predicted - hits) < 0.1, said)
    expect(f"blocks of {block} tokens" in model["finding"], f"the causes of prefill are {model['causes']}")
    return said


def hits_of(port: int, prompt: object) -> float:
    before = client.metric(port, "vllm:prefix_cache_hits_total")
    answer = client.ask(port, "/v1/completions", {"model": MODEL, "prompt": prompt, "max_tokens": 2})
    expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
    return client.metric(port, "vllm:prefix_cache_hits_total") - before


def the_mock_has_the_same_hits(fleet: Fleet) -> str:
    """Three prompts share a prefix, and then the last one grows twice. A letter is a token."""
    engine = fleet.engines[0]
    block = stated(engine, "block_size")
    prompts = ["a" * (block + 50) + letter * 2 * block for letter in "bcd"]
    prompts += [prompts[-1] + "e" * more for more in (block, block + 100)]
    # The engine takes requests in order, so after this one it counts no more hits of an earlier test.
    hits_of(engine.port, list(b"z"))
    real = [hits_of(engine.port, list(prompt.encode())) for prompt in prompts]
    flags = f"--model {MODEL} --profile hybrid --block-tokens {block} --bytes-per-token 1 --speed 0"
    with Processes(fleet.setup.logs, fleet.setup.programs, own_sessions=True) as group:
        (port,) = start_engines(group, *flags.split())
        mocked = [hits_of(port, prompt) for prompt in prompts]
    said = f"cached tokens of vLLM: {real}; of mockworker: {mocked}"
    expect(real == mocked, said)
    return said


def hits_in_a_store_are_no_evictions(fleet: Fleet) -> str:
    """The sessions need three times the device's cache, and the store has room for 32 times."""
    said = expect_no_restriction(fleet, play(fleet, AGENTS), 1, 32)
    hits = hit_share(fleet.engines[0], "vllm:external_prefix_cache_hits_total")
    said += f"; {AGENTS.users} agents, {hits:.2f} of their tokens came from the store"
    expect(hits > 0.3, said)
    return said


def measurements_end_with_the_process(fleet: Fleet) -> str:
    """While the node is down, the engine restarts with an eighth of its cache, and without cached token counts."""
    engine = fleet.engines[0]
    options = [*as_workers(fleet.engines), "--state-dir", str(fleet.setup.logs / "restarted-state")]
    body = chat([{"role": "user", "content": words(600, random.Random(8))}], 1)
    sizes = []
    for flags in ([], [NO_CACHED_TOKENS, "--num-gpu-blocks-override", "1024"]):
        if flags:
            engine.stop(signal.SIGKILL)
            engine.command += flags
            engine.restart()
        with mesh(fleet.setup, options) as (router,):
            for _ in range(50):
                expect(client.ask(router.port, "/v1/chat/completions", body).status == 200, "a request failed")
            time.sleep(ESTIMATE_S)
            worker = router.workers()[0]
            expect(worker["prefix_caching"] and worker["trust"] == 1, worker["capacity_reason"])
            expect(("routing.outdated" in router.program.text()) == bool(flags), "the restart was misjudged")
            sizes.append(worker["capacity_tokens"])
            router.program.stop()
    expect(sizes[0] == 8 * sizes[1], f"the caches have {sizes} tokens")
    return f"{sizes[0]} tokens, then {sizes[1]}"


def restarted(setup: Setup) -> Fleet:
    return Fleet(setup, "reconfigured", [vllm(setup, "vllm-reconfigured")], nodes=0)


def hybrid(setup: Setup) -> Fleet:
    return Fleet(setup, "hybrid", [vllm_hybrid(setup, "vllm-hybrid", NO_CACHED_TOKENS)], nodes=1)


def large_blocks(setup: Setup) -> Fleet:
    engine = vllm(setup, "vllm-large-blocks", NO_CACHED_TOKENS, "--block-size", "1056")
    return Fleet(setup, "large-blocks", [engine], nodes=1)


def store(setup: Setup) -> Fleet:
    small = ("--num-gpu-blocks-override", str(DEVICE_TOKENS // 32), "--max-model-len", "4096")
    return Fleet(setup, "store", [vllm_store(setup, "vllm-store", NO_CACHED_TOKENS, *small)], nodes=2)


GROUPS = [
    Group(
        [
            Case("vllm_hybrid_model_queues_nothing", partial_blocks_are_no_evictions),
            Case("vllm_hybrid_model_hits_as_its_mock", the_mock_has_the_same_hits),
        ],
        hybrid,
    ),
    Group([Case("vllm_large_blocks_queues_nothing", partial_blocks_are_no_evictions)], large_blocks),
    Group([Case("vllm_external_store_queues_nothing", hits_in_a_store_are_no_evictions)], store),
    Group([Case("vllm_measurements_end_with_the_process", measurements_end_with_the_process)], restarted),
]
