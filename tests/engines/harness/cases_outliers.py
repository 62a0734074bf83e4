"""Real engines whose scheduler is stopped behind a working HTTP server, and ones that only compute for long."""

from __future__ import annotations

import contextlib
import os
import random
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness import client
from harness.case import Case, Group, chat, expect, words
from harness.cases_verdict import CHAT, expect_whole, sglangs, talk, vllms, wait_until_ready
from harness.engines import Engine, Setup, vllm_trained
from harness.fleet import Fleet, as_workers, mesh
from launcher.cluster import Node
from launcher.process import wait_for


@contextlib.contextmanager
def core_stopped(engine: Engine) -> Iterator[None]:
    """Stop all processes of the engine but the first, which is its HTTP server."""
    engine.send(signal.SIGSTOP)
    try:
        os.kill(engine.pid, signal.SIGCONT)
        yield
    finally:
        engine.send(signal.SIGCONT)


def is_ejected(router: Node, engine: Engine) -> bool:
    return any(one["url"] == engine.url and one["status"] == "not_ready" for one in router.workers())


def stopped_core_is_ejected_and_returns(fleet: Fleet) -> str:
    """With default timeouts. The second node has no request of its own."""
    options = [*as_workers(fleet.engines), "--policy", "round_robin"]
    with mesh(fleet.setup, options, nodes=2) as routers, ThreadPoolExecutor(4) as pool:
        wait_until_ready(routers)
        port = routers[0].port
        with client.Stream(port, CHAT, talk(0)) as stream:
            stream.read_events(3)
            sick = next(one for one in fleet.engines if one.url == stream.response.headers["x-grapevine-worker"])
            with core_stopped(sick):
                asked = [pool.submit(client.ask, port, CHAT, talk(i, 8, stream=i < 2)) for i in range(4)]
                out_s = wait_for("both nodes eject it", lambda: all(is_ejected(one, sick) for one in routers), 30)
                expect_whole([one.result() for one in asked])
                expect(b'"length"' in b"".join(stream.lines), "the running stream is not whole")
                time.sleep(25)  # neither the aborts nor a canary's timeout may look like progress
                log = "".join(one.program.text() for one in routers)
                expect(log.count("worker.frozen") == len(routers), "not exactly one verdict on each node")
        back_s = wait_for("it returns", lambda: not any(is_ejected(one, sick) for one in routers), 60)
    return f"ejected after {out_s:.1f} s, 5 of 5 responses whole, back {back_s:.1f} s after SIGCONT"


def long_prefill_is_no_freeze(fleet: Fleet) -> str:
    """The node has not measured the engine's speed, so only the engine's counters speak for it."""
    with mesh(fleet.setup, as_workers(fleet.engines)) as (router,):
        wait_until_ready([router])
        began = time.monotonic()
        prompt = [{"role": "user", "content": words(6000, random.Random(1))}]
        expect_whole([client.ask(router.port, CHAT, chat(prompt, 2, stream=True))])
        expect("worker.frozen" not in router.program.text(), "it was called frozen")
        return f"no output for {time.monotonic() - began:.0f} s"


def chunking_vllm(setup: Setup) -> Fleet:
    engine = vllm_trained(setup, "chunking-vllm", "--max-num-batched-tokens", "128")
    return Fleet(setup, "chunking-vllm", [engine], nodes=0)


GROUPS = [
    Group([Case("vllm_stopped_core_is_ejected_and_returns", stopped_core_is_ejected_and_returns)], vllms),
    Group([Case("sglang_stopped_core_is_ejected_and_returns", stopped_core_is_ejected_and_returns)], sglangs),
    Group([Case("vllm_trained_long_prefill_is_no_freeze", long_prefill_is_no_freeze)], chunking_vllm),
]
