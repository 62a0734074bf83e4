"""What only vLLM has: LoRA adapters at run time, data-parallel ranks, prefill and decode apart."""

from __future__ import annotations

import json
import random
from typing import Any

from harness import client, fleets
from harness.case import Case, Group, chat, expect, words
from harness.cases_events import EVENTS, source_of
from harness.cases_routing import converse
from harness.engines import MODEL, Engine, Setup, vllm, vllm_ranks
from harness.fleet import Fleet
from launcher.process import wait_for

NOTICED_S = 10.0  # how soon routers know an adapter that engines load or unload
QUESTION = [{"role": "user", "content": "Which worker gets the next request?"}]


def judge(fleet: Fleet, body: dict[str, Any]) -> None:
    """The adapter's answers come through all routers, and are not those of the model without it."""
    own = client.ask(fleet.engines[0].port, "/v1/chat/completions", body).text()
    base = client.ask(fleet.engines[0].port, "/v1/chat/completions", body | {"model": MODEL}).text()
    expect(own != base, "the adapter changes nothing, so this test says nothing")
    for router in fleet.routers:
        routed = client.ask(router.port, "/v1/chat/completions", body).text()
        expect(routed == own, f"the engine says {own!r}, through the router {routed!r}")


def adapter_case() -> Case:
    def check(fleet: Fleet) -> str:
        """Loaded at the engines, an adapter is served by all routers; unloaded, it is refused."""
        body = chat(QUESTION, 12, temperature=0) | {"model": "adapter"}

        def statuses() -> list[int]:
            return [client.ask(router.port, "/v1/chat/completions", body).status for router in fleet.routers]

        expect(set(statuses()) == {404}, "the adapter is known before it is loaded")
        for engine in fleet.engines:
            load = {"lora_name": "adapter", "lora_path": str(fleet.setup.models / "adapter")}
            answer = client.ask(engine.port, "/v1/load_lora_adapter", load)
            expect(answer.status == 200, f"the engine does not load it: {answer.body[:300]!r}")
        try:
            served = wait_for("all routers serve the adapter", lambda: set(statuses()) == {200}, NOTICED_S)
            judge(fleet, body)
        finally:
            for engine in fleet.engines:
                client.ask(engine.port, "/v1/unload_lora_adapter", {"lora_name": "adapter"})
        gone = wait_for("all routers refuse the adapter", lambda: set(statuses()) == {404}, NOTICED_S)
        return f"served after {served:.1f} s, refused after {gone:.1f} s"

    return Case("vllm_an_adapter_is_served_while_it_is_loaded", check)


def ranks_are_workers(fleet: Fleet, hits_metric: str = "vllm:prefix_cache_hits_total") -> str:
    """With --dp-aware each data-parallel rank is a worker, and conversations stay on their rank."""
    listed = client.ask(fleet.routers[0].port, "/workers").json()
    urls = sorted(worker["url"] for worker in listed["workers"])
    expect(len(urls) == 2, f"workers: {urls}")
    turns = [converse(fleet, number, 4) for number in range(300, 306)]
    moved = sum(len(set(workers)) > 1 for workers in turns)
    expect(moved == 0, f"{moved} of 6 conversations changed their rank: {turns}")
    used = {workers[0] for workers in turns}
    expect(len(used) == 2, f"one rank got all: {used}")
    hits = client.metric(fleet.engines[0].port, hits_metric)
    expect(hits > 0, "no rank found anything in its cache")
    wait_for("the events of both ranks are heard", lambda: source_of(fleet) == {"events"}, 60)
    return f"ranks {urls}, {hits:.0f} tokens from their caches"


def ranks(setup: Setup) -> Fleet:
    engine = vllm_ranks(setup, "vllm-ranks", "--kv-events-config", json.dumps(EVENTS))
    return Fleet(setup, "ranks", [engine], lambda engines: ["--dp-aware", "--worker-urls", engines[0].url])


def decode_takes_over_what_prefill_computed(fleet: Fleet) -> str:
    """The decode engine loads the prompt's KV from the store that both share."""
    decode = fleet.engines[1]
    before = client.metric(decode.port, "vllm:external_prefix_cache_hits_total")
    for number, router in enumerate(fleet.routers):
        messages = [{"role": "user", "content": words(300, random.Random(number + 900))}]
        body = chat(messages, 12, temperature=0)
        answer = client.ask(router.port, "/v1/chat/completions", body)
        expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
        own = client.ask(fleet.engines[0].port, "/v1/chat/completions", body).text()
        expect(answer.text() == own, f"the pair says {answer.text()!r}, one engine {own!r}")
    taken = client.metric(decode.port, "vllm:external_prefix_cache_hits_total") - before
    expect(taken > 0, "answers are right, but decode computed every prompt itself")
    return f"{taken:.0f} tokens taken over"


def pair(setup: Setup, *flags: str, name: str = "pair", nodes: int = 3) -> Fleet:
    """One prefill and one decode engine that share a folder. Both get `flags`."""
    store = {
        "kv_connector": "ExampleConnector",
        "kv_role": "kv_both",
        "kv_connector_extra_config": {"shared_storage_path": str(setup.logs / f"{name}-kv")},
    }

    def engine(role: str) -> Engine:
        return vllm(setup, f"vllm-{name}-{role}", "--kv-transfer-config", json.dumps(store), *flags)

    def options(engines: list[Engine]) -> list[str]:
        urls = ["--prefill", engines[0].url, "none", "--decode", engines[1].url]
        return ["--pd-disaggregation", "--pd-protocol", "vllm", *urls]

    return Fleet(setup, name, [engine("prefill"), engine("decode")], options, nodes)


RANKS = [Case("vllm_ranks_are_workers_and_keep_their_conversations", ranks_are_workers)]
PAIR = [Case("vllm_decode_takes_over_what_prefill_computed", decode_takes_over_what_prefill_computed)]
GROUPS = [Group([adapter_case()], fleets.two_vllm), Group(RANKS, ranks), Group(PAIR, pair)]
