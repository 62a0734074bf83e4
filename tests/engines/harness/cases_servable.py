"""A worker gets only what it can serve, and each kind of engine works without a flag."""

from __future__ import annotations

import random
import signal
import time
from collections.abc import Callable
from typing import Any

from harness import client, fleets
from harness.case import Case, Group, chat, expect, words
from harness.engines import MODEL, START_S, Engine, Setup, llama, sglang, sglang_ranks, vllm
from harness.fleet import Fleet, as_workers, mesh
from launcher.cluster import Node
from launcher.loopback import free_port
from launcher.process import wait_for

CHAT = "/v1/chat/completions"
HELLO = [{"role": "user", "content": "hello"}]
IN_TURN = ["--policy", "round_robin"]
WAIT_S = 60.0
ADMIN_KEY = "key-of-the-admin"


def worker_of(router: Node, engine: Engine) -> dict[str, Any]:
    return next((worker for worker in router.workers() if worker["url"] == engine.url), {})


def wait_for_status(routers: list[Node], engine: Engine, status: str) -> float:
    def has_status() -> bool:
        return all(worker_of(router, engine).get("status") == status for router in routers)

    return wait_for(f"{engine.name} is {status}", has_status, WAIT_S)


def expect_answer(router: Node, body: dict[str, Any], path: str = CHAT) -> client.Answer:
    answer = client.ask(router.port, path, body, WAIT_S)
    expect(answer.status == 200, f"status {answer.status}: {answer.body[:200]!r}")
    return answer


# ---- vLLM ----


def short_and_long(setup: Setup) -> Fleet:
    sleeps = {"VLLM_SERVER_DEV_MODE": "1"}
    engines = [vllm(setup, "vllm-short", "--max-model-len", "512", environment=sleeps), vllm(setup, "vllm-long")]
    return Fleet(setup, "short-and-long", engines, lambda engines: [*as_workers(engines), *IN_TURN], nodes=2)


def long_prompts(fleet: Fleet) -> str:
    for engine in fleet.engines:
        wait_for_status(fleet.routers, engine, "ready")
    source = random.Random(1)
    for number in range(8):
        body = chat([{"role": "user", "content": words(700, source)}], 2)
        answer = expect_answer(fleet.routers[number % 2], body)
        expect(answer.worker == fleet.engines[1].url, "a long prompt went to the short context")
    used = {expect_answer(fleet.routers[0], chat(HELLO, 2)).worker for _ in range(4)}
    expect(len(used) == 2, "short prompts went to one engine only")
    return f"contexts {[worker_of(fleet.routers[0], engine)['context_tokens'] for engine in fleet.engines]}"


def avoided_between(stop: str, resume: str) -> Callable[[Fleet], str]:
    """The routers are not told, and their next health checks are a minute away."""

    def check(fleet: Fleet) -> str:
        sleeper, awake = fleet.engines
        wait_for_status(fleet.routers, sleeper, "ready")
        expect(client.ask(sleeper.port, stop, b"").status == 200, f"{stop} failed")
        try:
            slowest_s = 0.0
            for number in range(6):
                began = time.monotonic()
                answer = expect_answer(fleet.routers[0], chat(HELLO, 2, stream=number < 2))
                expect(answer.worker == awake.url, "the sleeping engine is named")
                slowest_s = max(slowest_s, time.monotonic() - began)
            wait_for_status(fleet.routers, sleeper, "not_ready")
        finally:
            client.ask(sleeper.port, resume, b"")
        back_s = wait_for_status(fleet.routers, sleeper, "ready")
        used = {expect_answer(fleet.routers[1], chat(HELLO, 2)).worker for _ in range(2)}
        expect(sleeper.url in used, "it gets no requests after it has woken")
        return f"slowest of 6 answers {slowest_s:.1f} s; ready {back_s:.1f} s after {resume}"

    return check


# ---- SGLang ----


def ranks(setup: Setup) -> Fleet:
    return Fleet(setup, "sglang-ranks", [sglang_ranks(setup, "sglang-ranks")], nodes=0)


def generate_keeps_its_rank(fleet: Fleet) -> str:
    with mesh(fleet.setup, [*as_workers(fleet.engines), "--dp-aware"]) as (router,):
        wait_for("two ranks", lambda: [w["status"] for w in router.workers()] == ["ready"] * 2, WAIT_S)
        source, hits = random.Random(2), 0
        for _ in range(5):
            body = {"text": words(300, source), "sampling_params": {"max_new_tokens": 1}}
            expect_answer(router, body, "/generate")
            hits += expect_answer(router, body, "/generate").json()["meta_info"]["cached_tokens"] > 250
    expect(hits == 5, f"{hits} of 5 repeated prompts were cached")
    return "5 of 5 repeated prompts were cached"


def two_keys(setup: Setup) -> Fleet:
    engine = sglang(setup, "sglang-keys", "--api-key", "usual", "--admin-api-key", ADMIN_KEY)
    keys = ["--worker-api-key", "usual", "--worker-admin-api-key", ADMIN_KEY, "--abort-requests"]
    return Fleet(setup, "two-keys", [engine], lambda engines: [*as_workers(engines), *keys], nodes=1)


def admin_key(fleet: Fleet) -> str:
    router = fleet.routers[0]
    with client.Stream(router.port, CHAT, chat(HELLO, 4000)) as stream:
        stream.read_events(3)
        refused = client.ask(router.port, "/flush_cache?timeout=0.2", b"")
        expect(refused.status == 206, f"a flush during a request: {refused.status}")
        reason = refused.json()["failed"][0]["answer"]
    wait_for(
        "an abort is taken",
        lambda: client.metric(router.admin_port, "gv_engine_aborts_total", outcome="good") == 1,
        WAIT_S,
    )
    expect(client.ask(router.port, "/flush_cache?timeout=30", b"").status == 200, "the flush failed")
    # Adapters need a GPU there, so the engine refuses the request only after it has accepted the key.
    loaded = client.ask(router.port, "/load_lora_adapter", {"lora_name": "extra", "lora_path": "extra"})
    expect(loaded.status == 400, f"an adapter: {loaded.status} {loaded.body[:300]!r}")
    expect(ADMIN_KEY not in router.program.text(), "the key is in the log")
    return f"the key opens flush, abort and adapters; while busy the engine says {reason!r}"


# ---- llama.cpp, Ollama ----


def sleepy_llama(setup: Setup) -> Fleet:
    often = ["--load-monitor-interval", "0.5", "--health-check-interval-secs", "0.5"]
    engine = llama(setup, "llama-sleepy", "--sleep-idle-seconds", "2")
    return Fleet(setup, "sleepy-llama", [engine], lambda engines: [*as_workers(engines), *often], nodes=2)


def llama_sleeps(fleet: Fleet) -> str:
    port = fleet.engines[0].port
    for router in fleet.routers:
        expect_answer(router, chat(HELLO, 4))
        after_s = wait_for("it sleeps", lambda: client.ask(port, "/props").json()["is_sleeping"], 20)
    return f"asleep {after_s:.1f} s after a request, and woken by the next"


def ollama_needs_no_flag(fleet: Fleet) -> str:
    for router in fleet.routers:
        expect(worker_of(router, fleet.engines[0])["runtime_type"] == "ollama", "it is not recognized")
    with mesh(fleet.setup, as_workers(fleet.engines)) as (router,):
        for name in (MODEL, f"{MODEL}:latest", MODEL.upper()):
            expect_answer(router, chat(HELLO, 4, model=name))
        expect(client.ask(router.port, CHAT, chat(HELLO, 4, model="other")).status == 404, "another name is served")
    return "ready, and served by three names"


# ---- Dynamo ----


class Mocker(Engine):
    """Dynamo's simulated engine has no HTTP port. Its port is that of the frontend, which lists its model."""

    def wait(self) -> None:
        wait_for(self.name, lambda: bool(client.ask(self.port, "/v1/models").json()["data"]), START_S)


def dynamo(setup: Setup) -> Fleet:
    """The two find each other by files, and need neither etcd nor NATS."""
    hosts = ("EVENT_PLANE", "SELF", "SYSTEM", "TCP", "TCP_RESPONSE_STREAM", "TCP_RPC")
    environment = {f"DYN_{name}_HOST": "127.0.0.1" for name in hosts} | {
        "DYN_DISCOVERY_BACKEND": "file",
        "DYN_FILE_KV": str(setup.logs / "dynamo"),
        "DYN_EVENT_PLANE": "zmq",
        "DYN_REQUEST_PLANE": "tcp",
        "HF_HUB_OFFLINE": "1",
        "HOME": str(setup.logs),
    }
    port, python = free_port(), ["nice", str(setup.cache / "dynamo/bin/python"), "-m"]
    frontend = [*python, "dynamo.frontend", "--http-host", "127.0.0.1", "--http-port", str(port)]
    mocker = [*python, "dynamo.mocker", "--model-path", str(setup.models / "llama"), "--model-name", MODEL]
    engines = [
        Engine("dynamo-frontend", port, frontend, setup.logs / "dynamo-frontend.log", environment),
        Mocker("dynamo-mocker", port, [*mocker, "--max-model-len", "512"], setup.logs / "mocker.log", environment),
    ]
    options = ["--abort-requests", "--health-check-interval-secs", "1"]
    return Fleet(setup, "dynamo", engines, lambda engines: [*as_workers(engines[:1]), *options], nodes=1)


def dynamo_needs_no_flag(fleet: Fleet) -> str:
    router, (frontend, mocker) = fleet.routers[0], fleet.engines
    for stream in (False, True):
        expect(expect_answer(router, chat(HELLO, 4, stream=stream)).text() != "", "the answer is empty")
    worker = worker_of(router, frontend)
    expect((worker["runtime_type"], worker["context_tokens"]) == ("dynamo", 512), f"it is described as {worker}")
    expect(worker["capacity_tokens"] == 16384 * 64, f"its capacity is not the mocker's default: {worker}")
    mocker.stop(signal.SIGTERM)
    wait_for_status([router], frontend, "not_ready")
    expect(client.ask(router.port, CHAT, chat(HELLO, 4)).status == 503, "without an engine the status is not 503")
    mocker.restart()
    wait_for_status([router], frontend, "ready")
    expect_answer(router, chat(HELLO, 4))
    return "recognized; not ready while it has no engine"


GROUPS = [
    Group(
        [
            Case("long_prompts_go_to_the_vllm_with_the_longer_context", long_prompts),
            Case("sleeping_vllm_is_avoided", avoided_between("/sleep?level=0", "/wake_up")),
            Case("paused_vllm_is_avoided", avoided_between("/pause", "/resume")),
        ],
        short_and_long,
    ),
    Group([Case("generate_keeps_its_sglang_rank", generate_keeps_its_rank)], ranks),
    Group([Case("sglang_takes_the_admin_key", admin_key)], two_keys),
    Group([Case("idle_llama_sleeps", llama_sleeps)], sleepy_llama),
    Group([Case("ollama_needs_no_flag", ollama_needs_no_flag, quick=True)], fleets.one_ollama),
    Group([Case("dynamo_needs_no_flag", dynamo_needs_no_flag)], dynamo),
]
