"""Two vLLM pull prefixes from each other. Their own counters show what was pulled."""

from __future__ import annotations

import contextlib
import functools
import http.client
import json
import random
import signal
import time
from collections.abc import Iterator
from typing import Any

from harness import client
from harness.case import Case, Group, chat, expect, words
from harness.engines import MODEL, Engine, Setup, vllm_peer
from harness.fleet import Fleet, as_workers
from launcher.process import wait_for

TOKENS = 800
LEAST_PULLED = TOKENS - 64  # only whole blocks are
CHAT = "/v1/chat/completions"
PATHS = (CHAT, "/v1/completions", "/v1/messages", "/v1/responses", "/inference/v1/generate")
SOURCE = random.Random(1)


def new_body(path: str) -> dict[str, Any]:
    text = words(TOKENS, SOURCE)
    limits = {"temperature": 0, "max_tokens": 4}
    bodies: dict[str, dict[str, Any]] = {
        "/v1/completions": {"prompt": text, **limits},
        "/v1/responses": {"input": text, "max_output_tokens": 4, "store": False},
        "/inference/v1/generate": {"token_ids": SOURCE.choices(range(300, 900), k=TOKENS), "sampling_params": limits},
    }
    return {"model": MODEL} | bodies.get(path, chat([{"role": "user", "content": text}], 4, temperature=0))


def pulled(engine: Engine) -> float:
    return client.metric(engine.port, "vllm:prompt_tokens_cached_by_source_total", source="p2p")


def change(fleet: Fleet, engine: Engine, method: str, folder: str, body: Any = None) -> None:
    name = next(worker["id"] for worker in fleet.routers[0].workers() if worker["url"] == engine.url)
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", fleet.routers[0].port)) as connection:
        connection.request(method, f"{folder}/{name}", body and json.dumps(body))
        expect(connection.getresponse().status < 300, f"{method} {folder} has failed")


def await_healthy(fleet: Fleet, count: int) -> None:
    def is_known() -> bool:
        return all(client.ask(node.port, "/readiness").json()["healthy_workers"] == count for node in fleet.routers)

    wait_for(f"{count} healthy workers", is_known, 60)


@contextlib.contextmanager
def drained(fleet: Fleet, engine: Engine) -> Iterator[None]:
    change(fleet, engine, "PUT", "/grapevine/v1/drained")
    await_healthy(fleet, 1)
    try:
        yield
    finally:
        engine.send(signal.SIGCONT)
    if engine.is_running():
        change(fleet, engine, "DELETE", "/grapevine/v1/drained")
        await_healthy(fleet, 2)


def introduce(fleet: Fleet) -> None:
    """Give the second engine its port, and send requests until one has connected the two."""
    second = fleet.engines[1]
    change(fleet, second, "PATCH", "/workers", {"labels": {"kv_pulls": str(second.peer_port)}})
    wait_for("the label", lambda: fleet.log().count(f"port={second.peer_port}") >= len(fleet.routers), 60)

    def is_introduced() -> bool:
        client.ask(fleet.routers[0].port, CHAT, chat([{"role": "user", "content": "Hi"}], 1))
        return fleet.total("gv_kv_pulls_total") > 0

    wait_for("an introduction", is_introduced, 60)


def holder_first(fleet: Fleet, url: str | None) -> list[Engine]:
    return sorted(fleet.engines, key=lambda engine: engine.url != url)


def a_prefix_is_pulled(path: str, fleet: Fleet) -> str:
    introduce(fleet)
    body = new_body(path)
    first = client.ask(fleet.routers[0].port, path, body)
    holder, other = holder_first(fleet, first.worker)
    before = pulled(other)
    with drained(fleet, holder):
        second = client.ask(fleet.routers[1].port, path, body)
    expect(second.status == 200 and b"remote_" not in second.body, f"the response: {second.body!r}")
    expect("completions" not in path or second.text() == first.text(), "the pulled cache gives another text")
    count = pulled(other) - before
    expect(count >= LEAST_PULLED, f"only {count:.0f} tokens were pulled")
    return f"{count:.0f} tokens pulled"


def an_error_does_not_show_the_source(fleet: Fleet) -> str:
    introduce(fleet)
    body = new_body("/v1/messages")
    holder, _ = holder_first(fleet, client.ask(fleet.routers[0].port, "/v1/messages", body).worker)
    before = fleet.total("gv_kv_pulls_total")
    del body["max_tokens"]  # pydantic's error then has the whole body as its input
    with drained(fleet, holder):
        answer = client.ask(fleet.routers[0].port, "/v1/messages", body)
    expect(fleet.total("gv_kv_pulls_total") > before, "no source was named")
    expect(answer.status == 400 and b"remote_" not in answer.body, f"the response: {answer.body!r}")
    return ""


def a_moved_stream_pulls(fleet: Fleet) -> str:
    introduce(fleet)
    with client.Stream(fleet.routers[0].port, CHAT, new_body(CHAT) | {"max_tokens": 4000}) as stream:
        stream.read_events(5)
        holder, other = holder_first(fleet, stream.response.getheader("x-grapevine-worker"))
        before = pulled(other)
        with drained(fleet, holder):
            wait_for("the continuation", lambda: "stream.continued" in fleet.log(), 120)
    count = pulled(other) - before
    expect(count >= LEAST_PULLED, f"only {count:.0f} tokens were pulled")
    return f"{count:.0f} tokens pulled"


def a_failed_pull_is_a_prefill(number: signal.Signals, fleet: Fleet) -> str:
    """The engines have the default kv_load_failure_policy, which is "fail"."""
    introduce(fleet)
    body = new_body(CHAT)
    first = client.ask(fleet.routers[0].port, CHAT, body)
    holder, other = holder_first(fleet, first.worker)
    before = pulled(other)
    with drained(fleet, holder):
        holder.send(number)
        began = time.monotonic()
        second = client.ask(fleet.routers[0].port, CHAT, body)
        seconds = time.monotonic() - began
    expect(client.metric(fleet.routers[0].admin_port, "gv_kv_pulls_total", kind="prefix") == 1, "no source was named")
    expect(second.status == 200 and second.text() == first.text(), f"the response: {second.body!r}")
    expect(pulled(other) == before and "leg_failed" not in fleet.log(), "it was not computed at the first attempt")
    return f"the same text after {seconds:.1f} s"


def peers(setup: Setup) -> Fleet:
    engines = [vllm_peer(setup, f"vllm-peer-{i}", "--enable-scale-out") for i in (1, 2)]
    flags = f"--kv-pulls {engines[0].peer_port} --health-check-interval-secs 1 --drain-timeout-secs 0".split()
    return Fleet(setup, "vllm-peers", engines, lambda _: [*as_workers(engines), *flags], nodes=2)


CASES = [
    *(Case("vllm_pulls" + path.replace("/", "_"), functools.partial(a_prefix_is_pulled, path)) for path in PATHS),
    Case("vllm_pulls_an_error_does_not_show_the_source", an_error_does_not_show_the_source),
    Case("vllm_pulls_for_a_moved_stream", a_moved_stream_pulls),
    Case("vllm_pulls_from_a_frozen_peer", functools.partial(a_failed_pull_is_a_prefill, signal.SIGSTOP)),
    Case("vllm_pulls_from_a_killed_peer", functools.partial(a_failed_pull_is_a_prefill, signal.SIGKILL)),
]
# Each case has new nodes: on a busy CPU a pull can be so slow that they would back off.
GROUPS = [Group([case], peers) for case in CASES]
