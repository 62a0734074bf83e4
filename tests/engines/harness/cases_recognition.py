"""Routers recognise each engine without a flag, and know its size and its load."""

from __future__ import annotations

import contextlib
import functools

from harness import client, fleets
from harness.case import Case, Group, chat, expect
from harness.fleet import READY_S, Fleet, as_workers, mesh
from launcher.process import wait_for

STREAMS = 3


def is_recognised(runtime: str, capacity_tokens: int | None, fleet: Fleet) -> str:
    """`capacity_tokens` is what engines.py gives the engine; None if it reports no size."""
    for router in fleet.routers:
        (worker,) = router.workers()
        expect(worker["runtime_type"] == runtime, f"taken for {worker['runtime_type']}")
        expect(capacity_tokens in (None, worker["capacity_tokens"]), f"{worker['capacity_tokens']} tokens of cache")
    return f"{runtime}, model {worker['model_id']}, {worker['capacity_tokens']} tokens of cache"


def load_of_other_clients_is_seen(fleet: Fleet) -> str:
    """Streams go to the engine directly. One router asks it for its load, and both know the answer."""
    body = chat([{"role": "user", "content": "Tell a long story."}], 2500)
    with mesh(fleet.setup, [*as_workers(fleet.engines), "--load-monitor-interval", "1"], nodes=2) as routers:

        def all_see(count: int) -> bool:
            loads = [router.workers()[0].get("engine", {}) for router in routers]
            return all(load.get("running") == load.get("foreign") == count for load in loads)

        with contextlib.ExitStack() as streams:
            for _ in range(STREAMS):
                streams.enter_context(client.Stream(fleet.engines[0].port, "/v1/chat/completions", body)).read_events(2)
            rose = wait_for(f"both routers see {STREAMS} requests", lambda: all_see(STREAMS), READY_S)
        fell = wait_for("both routers see no request", lambda: all_see(0), READY_S)
    return f"{STREAMS} requests seen after {rose:.1f} s, their end after {fell:.1f} s"


def cases(kind: str, runtime: str, capacity_tokens: int | None) -> list[Case]:
    check = functools.partial(is_recognised, runtime, capacity_tokens)
    load = [Case(f"{kind}_load_of_other_clients_is_seen", load_of_other_clients_is_seen, quick=True)]
    return [Case(f"{kind}_is_recognised", check, quick=True), *(load if kind in ("vllm", "sglang") else [])]


GROUPS = [
    Group(cases("vllm", "vllm", 262144), fleets.one_vllm),  # 1 GiB, at 4 KiB a token
    Group(cases("sglang", "sglang", 8192), fleets.one_sglang),
    Group(cases("llama", "llamacpp", 16384), fleets.one_llama),
    Group(cases("ollama", "ollama", None), fleets.one_ollama),
]
