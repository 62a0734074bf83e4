"""SGLang's modes: a pair behind two routers, data-parallel ranks, and a cache in the host's memory."""

from __future__ import annotations

import functools
import random
from typing import Any

from harness import cases_events, cases_vllm, client, fleets
from harness.case import Case, Group, chat, expect, words
from harness.engines import HICACHE, MODEL, Setup, sglang, sglang_events, sglang_ranks
from harness.fleet import READY_S, Fleet, as_sglang_pairs, as_workers, mesh, remove_worker
from launcher.cluster import Node
from launcher.process import wait_for

CHAT = "/v1/chat/completions"
POOLS = ("prefill", "decode")  # in the order of the pair's engines
DEVICE_TOKENS = 4096


def question(seed: int) -> dict[str, Any]:
    return chat([{"role": "user", "content": words(400, random.Random(seed))}], 8, temperature=0)


def answered(port: int, body: dict[str, Any]) -> client.Answer:
    answer = client.ask(port, CHAT, body)
    expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
    return answer


def trie(router: Node, pool: str) -> dict[str, Any]:
    """What `router` holds under the key of a pool, without the memory that it takes."""
    tries = client.ask(router.port, "/grapevine/v1/trees").json()["trees"]
    found: dict[str, Any] = next((trie for trie in tries if trie["key"] == f"{pool}::{MODEL}"), {})
    return {name: found.get(name) for name in ("blocks", "entries", "workers")}


def known_blocks(router: Node, body: dict[str, Any]) -> dict[str, tuple[str, int, int]]:
    """By the key of each trie: the worker that `router` would choose, the blocks that it holds, and all blocks."""
    legs = client.ask(router.port, "/grapevine/v1/explain", body).json()["legs"]
    return {leg["key"]: (leg["worker"], leg["depth"], leg["blocks"]) for leg in legs}


def share_prompt(fleet: Fleet, through: Node, other: Node, body: dict[str, Any]) -> int:
    """Send a new prompt through one router, and wait until the other knows it in both pools. Returns its blocks."""
    before = known_blocks(other, body)
    blocks = before[f"prefill::{MODEL}"][2]

    def with_depth(depth: int) -> dict[str, tuple[str, int, int]]:
        return {f"{pool}::{MODEL}": (one.url, depth, blocks) for pool, one in zip(POOLS, fleet.engines, strict=True)}

    expect(blocks > 0 and before == with_depth(0), f"known before it was sent: {before}")
    answered(through.port, body)
    wait_for("the other router knows the prompt", lambda: known_blocks(other, body) == with_depth(blocks), READY_S)
    return blocks


def a_prompt_is_known_in_both_pools_at_the_other_router(fleet: Fleet) -> str:
    """In both directions. The engines confirm that the prompt is cached."""
    for seed, (through, other) in enumerate((fleet.routers, fleet.routers[::-1])):
        body = question(seed)
        blocks = share_prompt(fleet, through, other, body)
        usage = answered(other.port, body).json()["usage"]
        cached = usage["prompt_tokens_details"]["cached_tokens"]
        expect(cached >= 0.9 * usage["prompt_tokens"], f"the engines did not have it: {usage}")
    return f"{blocks} of {blocks} blocks in both tries; {cached} of {usage['prompt_tokens']} tokens were cached"


def removal_leaves_the_other_trie(removed: str, fleet: Fleet) -> str:
    (kept,) = set(POOLS) - {removed}
    url = fleet.engines[POOLS.index(removed)].url
    with mesh(fleet.setup, [*as_sglang_pairs(fleet.engines), "--drain-settle-secs", "0"], nodes=2) as routers:
        for number in range(4):
            body = question(10 * (1 + POOLS.index(removed)) + number)
            share_prompt(fleet, routers[number % 2], routers[1 - number % 2], body)
        before = [trie(router, kept) for router in routers]
        expect(all(trie(router, pool)["workers"] for router in routers for pool in POOLS), "a trie is empty")
        remove_worker(routers[0], url)

        def is_forgotten(router: Node) -> bool:
            return not trie(router, removed)["entries"] and all(worker["url"] != url for worker in router.workers())

        wait_for("both routers forget the worker and its prompts", lambda: all(map(is_forgotten, routers)), READY_S)
        after = [trie(router, kept) for router in routers]
    expect(after == before, f"{kept}::{MODEL} was {before}, and is {after}")
    return f"{removed}::{MODEL} is empty, {kept}::{MODEL} still has {after[1]['blocks']} blocks"


def decode_takes_over_what_prefill_computed(fleet: Fleet) -> str:
    """The answer depends on the whole prompt, and the decode engine computes none of it."""

    def computed() -> list[float]:
        return [
            client.metric(engine.port, "sglang:realtime_tokens_total", mode="prefill_compute")
            for engine in fleet.engines
        ]

    assert fleet.reference is not None
    before = computed()
    routed = [answered(router.port, question(100 + n)).text() for n, router in enumerate(fleet.routers)]
    prefill, decode = (now - then for now, then in zip(computed(), before, strict=True))
    own = [answered(fleet.reference.port, question(100 + n)).text() for n in range(len(routed))]
    expect(routed == own and len(set(own)) == len(own), f"the pair says {routed}, one engine {own}")
    said = f"prefill computed {prefill:.0f} tokens of prompts, decode {decode:.0f}"
    expect(prefill >= 400 * len(routed) and decode < 40, said)
    return said


def ranks(setup: Setup) -> Fleet:
    engine = sglang_ranks(setup, "sglang-ranks", *sglang_events(ranks=2))
    return Fleet(setup, "sglang-ranks", [engine], lambda engines: ["--dp-aware", *as_workers(engines)])


def host_tier(setup: Setup) -> Fleet:
    """Its host's memory holds 12,288 tokens, a third of what the test needs."""
    engine = sglang(setup, "sglang-hicache", *HICACHE, "--max-total-tokens", str(DEVICE_TOKENS), *sglang_events())
    return Fleet(setup, "sglang-hicache", [engine])


def host_tier_is_predicted(has_events: bool, fleet: Fleet) -> str:
    def from_host() -> float:
        return client.metric(fleet.engines[0].port, "sglang:cached_tokens_total", cache_source="host")

    before = from_host()
    check = cases_events.events_tell_what_is_cached if has_events else cases_events.answers_tell_what_is_cached
    said = check(fleet)
    loaded = from_host() - before
    expect(loaded > DEVICE_TOKENS, f"{said}; only {loaded:.0f} tokens came from the host, so this test says nothing")
    for router in fleet.routers:
        tiers = [tier["tier"] for tier in router.workers()[0]["cache_tiers"]]
        expect(tiers == ["device", "host"], f"{said}; tiers: {tiers}")
    return f"{said}; {loaded:.0f} tokens came from the host"


PAIR = [
    *(
        Case(f"sglang_pair_{check.__name__}", check, quick=True)
        for check in (decode_takes_over_what_prefill_computed, a_prompt_is_known_in_both_pools_at_the_other_router)
    ),
    *(
        Case(
            f"sglang_pair_removal_of_{pool}_leaves_the_other_trie",
            functools.partial(removal_leaves_the_other_trie, pool),
            quick=True,
        )
        for pool in POOLS
    ),
]
RANKS = Case(
    "sglang_ranks_are_workers_and_keep_their_conversations",
    functools.partial(cases_vllm.ranks_are_workers, hits_metric="sglang:cached_tokens_total"),
)
HOST_TIER = [
    Case("sglang_hicache_events_tell_what_is_cached", functools.partial(host_tier_is_predicted, True)),
    Case("sglang_hicache_answers_tell_what_is_cached", functools.partial(host_tier_is_predicted, False)),
]
GROUPS = [Group(PAIR, fleets.sglang_pair), Group([RANKS], ranks), Group(HOST_TIER, host_tier)]
