"""Streams at a real engine that stalls for a while, or that dies beside one that cannot resume them."""

from __future__ import annotations

import contextlib
import itertools
import signal
import time

from harness import apis, client, streams
from harness.case import Case, Group, expect
from harness.cases_agents import reciters
from harness.cases_doctor import without
from harness.cases_outliers import core_stopped
from harness.cases_verdict import wait_until_ready
from harness.engines import Setup, vllm_reciter
from harness.fleet import Fleet, as_workers, mesh
from harness.fleets import two_llama

STALL_S = 35


def default_vllms(setup: Setup) -> Fleet:
    engines = [vllm_reciter(setup, f"stalling-vllm-{i}") for i in (1, 2)]
    for flag in ("--enable-prompt-token-ids", "--enable-prompt-tokens-details"):
        engines = [without(flag, engine) for engine in engines]
    return Fleet(setup, "stalling-vllm", engines, nodes=0)


def streams_outlast_a_stall(fleet: Fleet) -> str:
    """Each of three nodes streams one API from both engines. At temperature 1, no stream can be replayed."""
    healthy, sick = fleet.engines
    asked = [(path, apis.question(api, "SAY_ODD") | {"temperature": 1}) for api, path in apis.PATHS.items()]
    for engine in (sick, healthy):  # the first request of an API is slow at each
        wanted = {path: streams.read(path, client.ask(engine.port, path, body).body, sick.kind) for path, body in asked}
    options = [*as_workers(fleet.engines), "--policy", "round_robin"]
    with mesh(fleet.setup, options, nodes=3) as routers, contextlib.ExitStack() as stack:
        wait_until_ready(routers)
        with core_stopped(sick):  # so that all streams begin in one batch
            sent = [
                (path, stack.enter_context(contextlib.closing(client.request(router.port, path, body))))
                for router, (path, body) in zip(routers, asked, strict=True)
                for _ in fleet.engines
            ]
            time.sleep(3)
        opened = [(path, connection.getresponse()) for path, connection in sent]
        begun = [b"".join(itertools.islice(response, 18)) for _, response in opened]
        with core_stopped(sick):
            time.sleep(STALL_S)
        for (path, response), came in zip(opened, begun, strict=True):
            said = streams.read(path, came + response.read(), sick.kind)
            expect(said == wanted[path], f"{path}: {said} instead of {wanted[path]}")
        logs = [router.program.text() for router in routers]
        expect(all("worker.frozen" in log for log in logs), "a node has not seen the stall")
    fates = [
        f"{api} {'moved' if 'stream.continued' in log else 'returned' if 'request.stayed' in log else 'waited'}"
        for api, log in zip(apis.PATHS, logs, strict=True)
    ]
    return f"{len(opened)} of {len(opened)} streams equal; {', '.join(fates)}"


def cut_does_not_blame_a_missing_worker(fleet: Fleet) -> str:
    body = {"model": "tiny", "max_tokens": 1500, "temperature": 1, "messages": [{"role": "user", "content": "Hi"}]}
    with client.Stream(fleet.routers[0].port, apis.PATHS["messages"], body) as stream:
        stream.read_events(5)
        url = stream.response.headers["x-grapevine-worker"]
        next(one for one in fleet.engines if one.url == url).stop(signal.SIGKILL)
        rest = b"".join(stream.lines)
    expect(b"reason: unsupported" in rest, f"the stream ends with {rest[-300:]!r}")
    return "the reason is `unsupported`"


GROUPS = [
    Group([Case("vllm_streams_outlast_a_stall", streams_outlast_a_stall)], default_vllms),
    Group([Case("sglang_streams_outlast_a_stall", streams_outlast_a_stall)], reciters("sglang", "stalling", 2)),
    Group([Case("llama_cut_does_not_blame_a_missing_worker", cut_does_not_blame_a_missing_worker)], two_llama),
]
