"""Real engines that are full or paused, and the calls of a trainer through a node."""

from __future__ import annotations

import random
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness import client
from harness.case import Case, Group, chat, expect, words
from harness.cases_verdict import CHAT, DEVELOPMENT, expect_whole, finish_of, talk, wait_until_ready
from harness.engines import Setup, sglang, vllm
from harness.fleet import Fleet, as_workers, mesh
from launcher.cluster import Node
from launcher.process import wait_for

BURST = 24
PAUSE_S = 45  # longer than an engine may compute nothing before it counts as frozen
ADMIN_KEY = "key-of-the-engine"
CALLS = {
    "vllm": ("/pause?clear_cache=false", "/resume"),
    "sglang": ("/pause_generation", "/continue_generation"),
}


def options_of(fleet: Fleet) -> list[str]:
    opened = ["/pause", "/resume", "/pause_generation", "/continue_generation", "/update_weights_from_disk"]
    keys = ["--admin-access", "clients", "--worker-admin-api-key", ADMIN_KEY]
    return [*as_workers(fleet.engines), *keys, "--open-engine-paths", *opened]


def call(router: Node, path: str, body: dict[str, Any]) -> None:
    answer = client.ask(router.port, path, body)
    expect(answer.status == 200, f"{path}: {answer.status} {answer.body[-300:]!r}")


def total(routers: list[Node], name: str) -> float:
    return sum(client.metric(router.admin_port, name) for router in routers)


def bursts_wait_for_a_full_engine(fleet: Fleet) -> str:
    refused: list[float] = []
    with mesh(fleet.setup, options_of(fleet)) as routers, ThreadPoolExecutor(BURST) as pool:
        wait_until_ready(routers)
        for _ in range(2):
            bodies = [talk(number, 16, stream=number % 2 == 0) for number in range(BURST)]
            expect_whole(list(pool.map(lambda body: client.ask(routers[0].port, CHAT, body), bodies)))
            refused.append(total(routers, "gv_worker_deferrals_total") - sum(refused))
        reason = routers[0].workers()[0]["reason"]
    expect(refused[0] > refused[1], f"the limit was not learned: {refused}")
    return f"2 x {BURST} whole; refused {refused[0]:.0f}, then {refused[1]:.0f}; {reason}"


def abort_by_id_reaches_the_engine(fleet: Fleet) -> str:
    with mesh(fleet.setup, options_of(fleet), nodes=2) as routers, ThreadPoolExecutor(3) as pool:
        wait_until_ready(routers)
        bodies = [talk(n, 7000 if n < 2 else 400, stream=n == 0) | {"request_id": f"step-{n}"} for n in range(3)]
        asked = [pool.submit(client.ask, routers[n % 2].port, CHAT, body) for n, body in enumerate(bodies)]
        wait_for("all run", lambda: client.metric(fleet.engines[0].port, "vllm:num_requests_running") == len(asked), 60)
        call(routers[0], "/abort_requests", {"request_ids": ["chatcmpl-step-0", "chatcmpl-step-1"]})
        reasons = [finish_of(one.result()) for one in asked]
    expect(reasons == [["abort"], ["abort"], ["length"]], f"they have ended with {reasons}")
    return "the two that it names have ended, at two nodes"


def requests_outlast_a_long_pause(fleet: Fleet) -> str:
    pause, resume = CALLS[fleet.engines[0].kind]
    with mesh(fleet.setup, options_of(fleet), nodes=2) as routers, ThreadPoolExecutor(8) as pool:
        wait_until_ready(routers)
        call(routers[0], pause, {})
        wait_for("all nodes know", lambda: all("paused" in one.workers()[0]["reason"] for one in routers), 30)
        asked = [pool.submit(client.ask, routers[n % 2].port, CHAT, talk(n, 8)) for n in range(8)]
        time.sleep(PAUSE_S)
        expect(not any(one.done() for one in asked), "a request has ended during the pause")
        expect(client.ask(fleet.engines[0].port, resume, {}, key=ADMIN_KEY).status == 200, "it does not resume")
        expect_whole([one.result() for one in asked])
        logs = "".join(router.program.text() for router in routers)
    expect("worker.breaker" not in logs and "worker.frozen" not in logs, "the pause has counted as a failure")
    return f"8 requests have waited for {PAUSE_S} s, until the engine was resumed directly"


def cache_outlasts_a_call_that_keeps_it(fleet: Fleet) -> str:
    kind = fleet.engines[0].kind
    body = chat([{"role": "user", "content": words(400, random.Random(7))}], 1)
    with mesh(fleet.setup, options_of(fleet), nodes=2) as routers:
        wait_until_ready(routers)
        client.ask(routers[0].port, CHAT, body)
        call(routers[0], CALLS[kind][0], {})
        wait_for("all nodes know", lambda: all("paused" in one.workers()[0]["reason"] for one in routers), 30)
        if kind == "sglang":
            update = {"model_path": str(fleet.setup.models / "llama"), "flush_cache": False}
            call(routers[0], "/update_weights_from_disk", update)
        call(routers[1], CALLS[kind][1], {})
        cached = client.ask(routers[1].port, CHAT, body).json()["usage"]["prompt_tokens_details"]["cached_tokens"]
        logs = "".join(router.program.text() for router in routers)
    expect(cached > 0, "the engine has lost its cache")
    expect("worker.flushed" not in logs and "worker.forgotten" not in logs, "a node has forgotten the cache")
    return f"{cached} tokens are still cached, and the nodes have forgotten nothing"


def limited_vllm(setup: Setup) -> Fleet:
    engine = vllm(setup, "limited-vllm", "--max-num-queued-reqs", "4", environment=DEVELOPMENT)
    return Fleet(setup, "limited-vllm", [engine], nodes=0)


def limited_sglang(setup: Setup) -> Fleet:
    limits = ("--max-running-requests", "2", "--max-queued-requests", "2")
    engine = sglang(setup, "limited-sglang", *limits, "--admin-api-key", ADMIN_KEY)
    return Fleet(setup, "limited-sglang", [engine], nodes=0)


COMMON = (bursts_wait_for_a_full_engine, requests_outlast_a_long_pause, cache_outlasts_a_call_that_keeps_it)
GROUPS = [
    Group([Case(f"not_now_{kind}_{check.__name__}", check) for check in checks], fleet)
    for kind, fleet, checks in (
        ("vllm", limited_vllm, (*COMMON, abort_by_id_reaches_the_engine)),
        ("sglang", limited_sglang, COMMON),
    )
]
