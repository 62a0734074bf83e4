"""Health checks, canaries and circuit breakers must fit what real engines do when they are in trouble."""

from __future__ import annotations

import collections
import contextlib
import os
import random
import re
import select
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness import client, fleets
from harness.case import Case, Group, expect, words
from harness.cases_outliers import core_stopped, is_ejected
from harness.cases_verdict import CHAT, expect_whole, talk, wait_until_ready
from harness.engines import MODEL, Engine, Setup, llama, sglang_ranks, vllm
from harness.fleet import Fleet, as_workers, mesh
from launcher.cluster import Node, worker_flags
from launcher.process import wait_for

IN_TURN = ["--policy", "round_robin"]


def embed(router: Node, text: str) -> client.Answer:
    return client.ask(router.port, "/v1/embeddings", {"model": MODEL, "input": text})


def terminate_with_connection(engine: Engine) -> socket.socket | None:
    """vLLM overlooks a connection that it accepts just as it closes its port. Connect until then, and return one."""
    recent: collections.deque[socket.socket] = collections.deque()
    engine.terminate()
    with contextlib.suppress(OSError):
        while True:
            recent.append(socket.create_connection(("127.0.0.1", engine.port), 5))
            if len(recent) > 900:
                recent.popleft().close()
            time.sleep(0.0005)
    time.sleep(1)
    kept = next((one for one in recent if not select.select([one], [], [], 0)[0]), None)
    for one in recent:
        if one is not kept:
            one.close()
    return kept


def hand_over(listener: socket.socket, to_engine: socket.socket) -> bytes:
    """Relay one connection, refuse all further ones as the engine does, and return what has passed."""
    with listener:
        listener.settimeout(60)
        to_node = listener.accept()[0]
    passed = b""
    with to_node, to_engine:
        while data := (source := select.select([to_node, to_engine], [], [])[0][0]).recv(65536):
            (to_engine if source is to_node else to_node).sendall(data)
            passed += data
    return passed


def terminated_engine_exits(fleet: Fleet) -> str:
    """A node seldom gets the overlooked connection by itself, so it is given one."""
    (engine,) = fleet.engines
    for _ in range(10):
        if (overlooked := terminate_with_connection(engine)) is not None:
            break
        engine.restart()
    else:
        raise LookupError("the engine has overlooked no connection in ten shutdowns")
    listener = socket.create_server(("127.0.0.1", 0))
    options = worker_flags([listener.getsockname()[1]])
    with ThreadPoolExecutor(1) as pool, mesh(fleet.setup, options, wait=False):
        passed = pool.submit(hand_over, listener, overlooked)
        seconds = engine.wait_until_ended(40)
    expect(b"HTTP/1.1 503" in passed.result(), "no probe has got 503")
    return f"ended {seconds:.0f} s after a probe got 503"


def oversized_inputs_affect_nobody_else(fleet: Fleet) -> str:
    (router,) = fleet.routers
    for seed in range(20):
        answer = embed(router, words(900, random.Random(seed)))
        expect(answer.status == 500 and b"batch size" in answer.body, f"input {seed}: {answer.body[:200]!r}")
    statuses = [embed(router, f"text {i}").status for i in range(20)]
    expect(statuses == [200] * 20, f"the other inputs got {statuses}")
    expect("worker.breaker" not in fleet.log(), "the breaker has opened")
    return "20 of 20 got the engine's reason, and 20 of 20 others succeeded"


def find_scheduler(engine: Engine, rank: int) -> int:
    """SGLang begins the log lines of each rank with the id of its process."""
    return int(re.findall(rf" DP{rank} PID(\d+)\]", engine.text())[-1])


@contextlib.contextmanager
def stopped(pid: int) -> Iterator[None]:
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def ready_ranks(router: Node) -> list[str]:
    workers = client.ask(router.port, "/grapevine/v1/workers").json()["workers"]
    return [one["url"].partition("@")[2] for one in workers if one["status"] == "ready"]


def frozen_rank_stays_ejected(fleet: Fleet) -> str:
    options = [*as_workers(fleet.engines), "--dp-aware", *IN_TURN]
    with mesh(fleet.setup, options, nodes=2) as routers, ThreadPoolExecutor(2) as pool:

        def have_ready(*ranks: str) -> bool:
            return all(ready_ranks(one) == list(ranks) for one in routers)

        wait_for("both ranks are ready", lambda: have_ready("0", "1"), 60)
        with stopped(find_scheduler(fleet.engines[0], 1)):
            asked = [pool.submit(client.ask, routers[0].port, CHAT, talk(i, 4)) for i in range(2)]
            out_s = wait_for("both nodes eject the rank", lambda: have_ready("0"), 30)
            for turn in range(25):
                expect(have_ready("0"), "the frozen rank was readmitted, or the other one ejected")
                expect_whole([client.ask(routers[turn % 2].port, CHAT, talk(turn, 4))])
                time.sleep(1)
        expect_whole([one.result() for one in asked])
        back_s = wait_for("it returns", lambda: have_ready("0", "1"), 60)
        wait_for("the stall is reported", lambda: "worker.stalled" in routers[0].program.text(), 10)
    return f"ejected after {out_s:.1f} s, out during 25 responses of its sibling, back after {back_s:.1f} s"


def frozen_embedding_engine_is_ejected(fleet: Fleet) -> str:
    sick = fleet.engines[0]
    with mesh(fleet.setup, [*as_workers(fleet.engines), *IN_TURN]) as (router,), ThreadPoolExecutor(2) as pool:
        wait_until_ready([router])
        with core_stopped(sick):
            asked = [pool.submit(embed, router, f"text {i}") for i in range(2)]
            out_s = wait_for("it is ejected", lambda: is_ejected(router, sick), 30)
            expect([one.result().status for one in asked] == [200, 200], "a request has failed")
        back_s = wait_for("it returns", lambda: not is_ejected(router, sick), 60)
        counted = client.metric(fleet.engines[1].port, "vllm:prompt_tokens_total")
        expect(counted > 0, "the counter by which nodes see an encoder's progress has not moved")
    return f"ejected after {out_s:.1f} s, back after {back_s:.1f} s"


def status_has_one_count(fleet: Fleet) -> str:
    """Only the first node has requests at the stopped engine, so the second one still has it ready."""
    with mesh(fleet.setup, [*as_workers(fleet.engines), *IN_TURN], nodes=2) as routers:
        wait_until_ready(routers)
        with stopped(fleet.engines[0].pid):
            expect_whole([client.ask(routers[0].port, CHAT, talk(i, 4)) for i in range(2)])
            for router in routers:
                command = [str(fleet.setup.programs / "vinectl"), f"--endpoint=http://127.0.0.1:{router.port}"]
                text = subprocess.run([*command, "status"], capture_output=True, text=True, check=False).stdout
                expect(re.findall(r" (\d)(?:/2 | of 2 workers)", text) == ["1", "1", "1"], text)
    return "both nodes say 1/2 and 1 of 2"


def lone_vllm(setup: Setup) -> Fleet:
    return Fleet(setup, "lone-vllm", [vllm(setup, "lone-vllm")], nodes=0)


def embedding_llama(setup: Setup) -> Fleet:
    engine = llama(setup, "embedding-llama", "--embeddings", "--pooling", "mean")
    return Fleet(setup, "embedding-llama", [engine], nodes=1)


def embedding_vllms(setup: Setup) -> Fleet:
    engines = [vllm(setup, f"embedding-vllm-{i}", "--runner", "pooling") for i in (1, 2)]
    return Fleet(setup, "embedding-vllms", engines, nodes=0)


def two_ranks(setup: Setup) -> Fleet:
    return Fleet(setup, "two-ranks", [sglang_ranks(setup, "two-ranks")], nodes=0)


GROUPS = [
    Group([Case("llama_health_oversized_inputs", oversized_inputs_affect_nobody_else)], embedding_llama),
    Group([Case("llama_health_status_has_one_count", status_has_one_count)], fleets.two_llama),
    Group([Case("sglang_health_frozen_rank_stays_ejected", frozen_rank_stays_ejected)], two_ranks),
    Group([Case("vllm_health_frozen_embedding_engine", frozen_embedding_engine_is_ejected)], embedding_vllms),
    Group([Case("vllm_health_terminated_engine_exits", terminated_engine_exits)], lone_vllm),
]
