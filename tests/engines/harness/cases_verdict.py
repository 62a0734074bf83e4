"""Refusals with status 200, aborts, shutdowns and pauses of real engines."""

from __future__ import annotations

import itertools
import random
import re
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness import client
from harness.case import Case, Group, chat, expect, words
from harness.engines import MODEL, START_S, Engine, Setup, sglang, vllm
from harness.fleet import Fleet, as_workers, mesh
from launcher.cluster import Node
from launcher.process import wait_for

CHAT = "/v1/chat/completions"
STREAMS = 16
TOKENS = 200
IN_TURN = ["--policy", "round_robin", "--health-check-interval-secs", "1"]
DEVELOPMENT = {"VLLM_SERVER_DEV_MODE": "1"}  # for /abort_requests and /pause


def talk(number: int, tokens: int = TOKENS, *, stream: bool = True) -> dict[str, Any]:
    messages = [{"role": "user", "content": words(20, random.Random(number))}]
    return chat(messages, tokens, temperature=0, stream=stream)


def finish_of(answer: client.Answer) -> list[str]:
    """The finish reasons of a chat, and its errors."""
    parts = answer.events() if answer.body.startswith((b"data:", b":")) else [answer.json()]
    chunks = [part for part in parts if part != "[DONE]"]
    reasons = [choice.get("finish_reason") for chunk in chunks for choice in chunk.get("choices", [])]
    return [reason for reason in reasons if reason] + [str(chunk["error"]) for chunk in chunks if "error" in chunk]


def expect_whole(answers: list[client.Answer]) -> None:
    broken = [(answer.status, finish_of(answer)) for answer in answers if finish_of(answer) != ["length"]]
    expect(not broken, f"{len(broken)} of {len(answers)} answers are not whole: {broken[:3]}")


def has_request(router: Node, engine: Engine) -> bool:
    """Has the router sent the engine a request that has not ended?"""
    return any(worker["url"] == engine.url and worker["load"] > 0 for worker in router.workers())


def wait_until_ready(routers: list[Node]) -> None:
    wait_for(
        "all workers are ready",
        lambda: all(worker["status"] == "ready" for router in routers for worker in router.workers()),
        START_S,
    )


def restarted_in_turn(fleet: Fleet) -> str:
    """As Kubernetes replaces pods: SIGTERM, and the next one when the last is ready again."""
    answers: list[client.Answer] = []
    is_over = threading.Event()
    with mesh(fleet.setup, as_workers(fleet.engines) + IN_TURN, nodes=2) as routers:
        wait_until_ready(routers)

        def keep_asking(number: int) -> None:
            while not is_over.is_set():
                answers.append(client.ask(routers[number % 2].port, CHAT, talk(number, stream=number < STREAMS)))

        def await_more(count: int) -> None:
            count += len(answers)
            wait_for("answers come", lambda: len(answers) > count, START_S)

        with ThreadPoolExecutor(STREAMS + 2) as pool:
            clients = [pool.submit(keep_asking, number) for number in range(STREAMS + 2)]
            try:
                for engine in fleet.engines:
                    await_more(STREAMS)
                    time.sleep(1)  # into the middle of the next answers
                    engine.terminate()
                    engine.wait_until_ended()
                    engine.restart()
                    wait_until_ready(routers)
            finally:
                is_over.set()
            for one in clients:
                one.result()
        moved = sum(client.metric(router.admin_port, "gv_stream_continuations_total") for router in routers)
        retried = sum(client.metric(router.admin_port, "gv_retries_total") for router in routers)
    expect_whole(answers)
    expect(moved > 0 or fleet.engines[0].kind == "sglang", "no stream was under way at a shutdown")
    return f"{len(answers)} answers whole; {moved:.0f} streams moved, {retried - moved:.0f} requests were retried"


def every_api(number: int) -> tuple[str, dict[str, Any], bytes]:
    """A path, a request for a stream, and what a whole one has."""
    text = words(20, random.Random(number))
    common = {"model": MODEL, "stream": True}
    return [
        (CHAT, talk(number, 8), b'"length"'),
        ("/v1/completions", common | {"prompt": text, "max_tokens": 8, "ignore_eos": True}, b'"length"'),
        ("/v1/messages", common | {"messages": [{"role": "user", "content": text}], "max_tokens": 8}, b"message_delta"),
        ("/v1/responses", common | {"input": text, "max_output_tokens": 16}, b"response.output_text.delta"),
        ("/generate", common | {"text": text, "sampling_params": {"max_new_tokens": 8}}, b'"length"'),
    ][number % 5]


def full_engine_costs_no_stream(fleet: Fleet) -> str:
    """The first engine takes one request and lets one wait. Two long answers fill it."""
    full = fleet.engines[0]
    apis = 5 if full.kind == "sglang" else 4
    with mesh(fleet.setup, as_workers(fleet.engines) + IN_TURN) as (router,):
        wait_until_ready([router])
        with client.Stream(full.port, CHAT, talk(0, 7000)) as first:
            first.read_events(2)
            second = client.request(full.port, CHAT, talk(1, 7000))
            time.sleep(3)  # a request that overtook the second one would take its place in the queue
            expect(client.ask(full.port, CHAT, talk(2, 1, stream=False)).status == 503, "the queue is not full")
            # The router asks a full engine again after a pause. If the APIs alternated, one could miss all those times.
            for api, number in itertools.product(range(apis), range(15)):
                path, body, mark = every_api(number * 5 + api)
                answer = client.ask(router.port, path, body)
                expect(answer.status == 200 and mark in answer.body, f"{path}: {answer.status} {answer.body[-300:]!r}")
                time.sleep(0.3 if number < 8 else 0)
            second.close()
        log = router.program.text()
    refused = set(re.findall(r"path=(\S+) .* retries=[1-9]", log))
    expect(len(refused) == apis, f"only {sorted(refused)} met the full engine")
    expect("worker.breaker" not in log, "a breaker has opened")
    return f"{15 * apis} streams whole, after {log.count('exchange.leg_failed')} refusals in {apis} APIs"


def operators_abort_passes(fleet: Fleet) -> str:
    orders = {"vllm": ["/abort_requests", "/pause"], "sglang": ["/abort_request"]}[fleet.engines[0].kind]
    with mesh(fleet.setup, as_workers(fleet.engines) + IN_TURN) as (router,):
        wait_until_ready([router])
        for order in orders:
            with client.Stream(router.port, CHAT, talk(1, 7000)) as stream:
                stream.read_events(3)
                engine = next(one for one in fleet.engines if one.url == stream.response.headers["x-grapevine-worker"])
                client.ask(engine.port, order, {"abort_all": True})
                rest = b"".join(stream.lines)
            client.ask(engine.port, "/resume", {})
            expect(b'"finish_reason":"abort"' in rest and rest.endswith(b"[DONE]\n\n"), f"{order}: {rest[-200:]!r}")
        wait_for("the access log", lambda: router.program.text().count("outcome=aborted") == len(orders), 30)
    return f"passed and logged after {' and '.join(orders)}"


def queued_response_has_not_begun(fleet: Fleet) -> str:
    """It waits behind a long answer, has got response.created, and its engine is killed."""
    full = fleet.engines[0]
    path, body, mark = every_api(3)
    with mesh(fleet.setup, as_workers(fleet.engines) + IN_TURN) as (router,), ThreadPoolExecutor(2) as pool:
        wait_until_ready([router])
        with client.Stream(full.port, CHAT, talk(0, 7000)) as first:
            first.read_events(2)
            asked = [pool.submit(client.ask, router.port, path, body) for _ in range(2)]
            wait_for("a request waits", lambda: has_request(router, full), 60)
            time.sleep(2)
            full.stop(signal.SIGKILL)
        for answer in (one.result() for one in asked):
            expect(mark in answer.body and answer.body.count(b"event: response.created") == 1, repr(answer.body[-200:]))
        wait_for("the access log", lambda: router.program.text().count(f"path={path}") == 2, 30)
        first_ms = max(float(ms) for ms in re.findall(rf"path={path} .*ttft_ms=(\S+)", router.program.text()))
    expect(first_ms >= 2000, f"ttft_ms is {first_ms}, though it has waited for 2 s")
    return f"retried; ttft_ms={first_ms:.0f}"


def streams_outlast_a_pause(fleet: Fleet) -> str:
    """Both engines keep their requests and pause for three times the idle timeout."""
    options = [*as_workers(fleet.engines), *IN_TURN, "--stream-idle-timeout-secs", "3"]
    with mesh(fleet.setup, options) as (router,), ThreadPoolExecutor(8) as pool:
        wait_until_ready([router])
        asked = [pool.submit(client.ask, router.port, CHAT, talk(number, 600)) for number in range(8)]
        wait_for("output", lambda: all(client.metric(e.port, "vllm:num_requests_running") for e in fleet.engines), 60)
        for engine in fleet.engines:
            client.ask(engine.port, "/pause?mode=keep", {})
        time.sleep(9)
        paused = sum(not one.done() for one in asked)
        for engine in fleet.engines:
            client.ask(engine.port, "/resume", {})
        expect_whole([one.result() for one in asked])
    expect(paused > 0, "no stream was paused")
    return f"{paused} streams were paused for 9 s, and are whole"


def stream_leaves_a_frozen_engine(fleet: Fleet) -> str:
    with mesh(fleet.setup, as_workers(fleet.engines) + IN_TURN) as (router,):
        wait_until_ready([router])
        with client.Stream(router.port, CHAT, talk(1)) as stream:
            stream.read_events(3)
            engine = next(one for one in fleet.engines if one.url == stream.response.headers["x-grapevine-worker"])
            engine.send(signal.SIGSTOP)
            times = [time.monotonic()] + [time.monotonic() for _ in stream.lines]
        engine.send(signal.SIGCONT)
        expect(client.metric(router.admin_port, "gv_stream_continuations_total", cause="silent") == 1, "not as silent")
    return f"a pause of {max(b - a for a, b in itertools.pairwise(times)):.1f} s"


def vllms(setup: Setup) -> Fleet:
    return Fleet(setup, "stopped-vllm", [vllm(setup, f"stopped-vllm-{i}") for i in (1, 2)], nodes=0)


def pausable_vllms(setup: Setup) -> Fleet:
    engines = [vllm(setup, f"pausable-vllm-{i}", environment=DEVELOPMENT) for i in (1, 2)]
    return Fleet(setup, "pausable-vllm", engines, nodes=0)


def sglangs(setup: Setup) -> Fleet:
    return Fleet(setup, "stopped-sglang", [sglang(setup, f"stopped-sglang-{i}") for i in (1, 2)], nodes=0)


def narrow_vllm(setup: Setup) -> Fleet:
    narrow = vllm(setup, "narrow-vllm", "--max-num-seqs", "1", "--max-num-queued-reqs", "2")
    return Fleet(setup, "narrow-vllm", [narrow, vllm(setup, "wide-vllm")], nodes=0)


def narrow_sglang(setup: Setup) -> Fleet:
    narrow = sglang(setup, "narrow-sglang", "--max-running-requests", "1", "--max-queued-requests", "1")
    return Fleet(setup, "narrow-sglang", [narrow, sglang(setup, "wide-sglang")], nodes=0)


GROUPS = [
    Group(
        [
            Case("vllm_stream_leaves_a_frozen_engine", stream_leaves_a_frozen_engine),
            Case("vllm_restarted_in_turn_costs_no_answer", restarted_in_turn),
        ],
        vllms,
    ),
    Group(
        [
            Case("vllm_operators_abort_passes", operators_abort_passes),
            Case("vllm_streams_outlast_a_pause", streams_outlast_a_pause),
            Case("pausable_vllm_restarted_in_turn_costs_no_answer", restarted_in_turn),
        ],
        pausable_vllms,
    ),
    Group(
        [
            Case("sglang_operators_abort_passes", operators_abort_passes),
            Case("sglang_restarted_in_turn_costs_no_answer", restarted_in_turn),
        ],
        sglangs,
    ),
    *(
        Group([Case(f"{kind}_{check.__name__}", check)], fleet)
        for kind, fleet in (("vllm", narrow_vllm), ("sglang", narrow_sglang))
        for check in (full_engine_costs_no_stream, queued_response_has_not_begun)
    ),
]
