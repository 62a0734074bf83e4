"""Data-parallel ranks that are lost, frozen, or numbered by a Rust frontend, and batches that span several."""

from __future__ import annotations

import itertools
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import client, ranks
from harness.case import Group, expect, words
from harness.cases_dialects import hybrid_hosts
from harness.cases_health import stopped
from harness.cases_ranks import cases, find_process, rank_of_turn, ready_engine, two_vllm_ranks
from harness.engines import IS_NEWEST_VLLM, MODEL, Engine, NotInstalledError, Setup, ports_of_ranks, sglang_ranks
from harness.fleet import Fleet, as_workers, mesh
from harness.ranks import PATHS, WAIT_S, Session, both_ranks, served
from launcher.cluster import Node
from launcher.loopback import url_of
from launcher.process import wait_for


def sglang_that_can_lose_ranks(setup: Setup) -> Fleet:
    engine = sglang_ranks(setup, "sglang-live-ranks")
    engine.environment["LOST_RANKS_FILE"] = str(setup.logs / "lost-ranks.txt")
    lose(engine, "")
    return Fleet(setup, "sglang-live-ranks", [engine], nodes=2)


def lose(engine: Engine, numbers: str) -> None:
    Path(engine.environment["LOST_RANKS_FILE"]).write_text(numbers, encoding="utf-8")


def lost_ranks(router: Node) -> list[int]:
    return [rank["dp_rank"] for rank in router.workers()[0]["data_parallel"]["ranks"] if rank["lost"]]


def wait_for_lost(routers: list[Node], numbers: list[int]) -> float:
    return wait_for(f"the lost ranks are {numbers}", lambda: all(lost_ranks(r) == numbers for r in routers), WAIT_S)


def a_lost_rank_loses_no_request(fleet: Fleet) -> str:
    """A session returns to its rank, so each API meets the loss by itself. The second router only hears of it."""
    engine, router = ready_engine(fleet), fleet.routers[0]
    kinds = list(itertools.product(ranks.apis_of(engine), (False, True)))
    back_s = 0.0
    try:
        for api, stream in kinds:
            session = Session(api)
            served(router, api, session.next_turn(), 1)
            lose(engine, "1")
            before = fleet.total("gv_retries_total")
            got = rank_of_turn(router, engine, api, session.next_turn(stream=stream))
            retries = fleet.total("gv_retries_total") - before
            expect((got, retries) == (0, 1), f"{api}, stream={stream}: rank {got} after {retries:.0f} retries")
            wait_for_lost(fleet.routers, [1])
            lose(engine, "")
            back_s = max(back_s, wait_for_lost(fleet.routers, []))
    finally:
        lose(engine, "")
    return f"{len(kinds)} of {len(kinds)} were served by the other rank; the rank was back within {back_s:.1f} s"


def a_batch_reaches_all_ranks(fleet: Fleet) -> str:
    engine, session = ready_engine(fleet), Session("completions")
    before = ranks.count(both_ranks(engine)).prompts
    body = {"model": MODEL, "prompt": [words(100, session.source) for _ in range(16)], "max_tokens": 4}
    served(fleet.routers[0], "completions", body)

    def tokens() -> list[float]:
        return [now - then for now, then in zip(ranks.count(both_ranks(engine)).prompts, before, strict=True)]

    wait_for("the ranks count the batch", lambda: sum(tokens()) >= 1600, WAIT_S)
    expect(min(tokens()) >= 400, f"prompt tokens by rank: {tokens()}")
    return f"prompt tokens by rank: {tokens()}"


def a_frozen_rank_is_ejected_behind_dp_aware(fleet: Fleet) -> str:
    """Two requests come each second, and the other rank responds all the time. Health checks run for the frozen one."""
    engine = fleet.engines[0]
    kinds = itertools.cycle(itertools.product(ranks.apis_of(engine), (False, True)))
    with mesh(fleet.setup, ["--dp-aware", *as_workers([engine])]) as (router,), ThreadPoolExecutor(180) as pool:

        def ready() -> list[str]:
            return [worker["url"] for worker in router.workers() if worker["is_healthy"]]

        wait_for("both ranks are ready", lambda: len(ready()) == 2, WAIT_S)
        with stopped(find_process(engine, 0)):
            began, asked = time.monotonic(), []
            while len(ready()) == 2 and time.monotonic() < began + 90:
                api, stream = next(kinds)
                asked.append(pool.submit(served, router, api, Session(api).next_turn(stream=stream)))
                time.sleep(0.5)
            took_s = time.monotonic() - began
            expect(ready() == [f"{engine.url}@1"], f"ready after {took_s:.0f} s: {ready()}")
            for one in asked:
                one.result()
            for _ in range(40):
                served(router, "chat", Session("chat").next_turn())
                expect(ready() == [f"{engine.url}@1"], f"ready later: {ready()}")
                time.sleep(0.5)
        wait_for("the rank returns", lambda: len(ready()) == 2, WAIT_S)
    return f"ejected after {took_s:.0f} s; all {len(asked)} requests until then were served"


# ---- the Rust frontends ----


def rust_hosts(setup: Setup) -> Fleet:
    if not IS_NEWEST_VLLM:
        raise NotInstalledError("the Rust frontend needs --newest-vllm")
    hosts = hybrid_hosts(setup).engines
    for host in hosts:
        at = host.command.index("vllm.entrypoints.openai.api_server")
        host.command[at : at + 2] = ["vllm.entrypoints.cli.main", "serve"]
        host.command.remove("--enable-prompt-token-ids")
        host.environment["VLLM_USE_RUST_FRONTEND"] = "1"
    return Fleet(setup, "rust-hosts", hosts, nodes=2)


def ranks_keep_the_numbers_of_the_whole_engine(fleet: Fleet) -> str:
    all_ranks = [(engine, 2 * host + i) for host, engine in enumerate(fleet.engines) for i in (0, 1)]

    def numbers(router: Node) -> list[int]:
        details = [worker.get("data_parallel", {}) for worker in router.workers()]
        return sorted(rank["dp_rank"] for one in details for rank in one.get("ranks", []))

    wait_for("the routers know ranks 0 to 3", lambda: all(numbers(r) == [0, 1, 2, 3] for r in fleet.routers), WAIT_S)
    said = ranks.expect_sessions_to_stay(fleet.routers, all_ranks, "chat", [None] * 7)
    expect(fleet.total("gv_retries_total") == 0, "requests were retried")
    with mesh(fleet.setup, ["--dp-aware", *as_workers(fleet.engines)]) as (router,):
        wanted = {f"{engine.url}@{rank}" for engine, rank in all_ranks}
        wait_for("each rank is a worker", lambda: {w["url"] for w in router.workers()} == wanted, WAIT_S)
        for _ in range(8):
            served(router, "chat", Session("chat").next_turn())
    return said


def rust_listeners(setup: Setup) -> Fleet:
    engine = sglang_ranks(setup, "sglang-rust")
    engine.port = ports_of_ranks(2)
    engine.url = url_of(engine.port)
    engine.command += ["--port", str(engine.port)]
    engine.environment["SGLANG_RUST_SERVER"] = "1"
    return Fleet(setup, "sglang-rust", [engine], lambda _: ["--worker-urls", engine.url, url_of(engine.port + 1)], 1)


def each_port_is_one_rank(fleet: Fleet) -> str:
    (router,) = fleet.routers
    router.wait_until_knows(1, 2)
    sizes = [worker["capacity_tokens"] for worker in router.workers()]
    expect(sizes == [8192, 8192], f"the workers have {sizes} tokens")
    with ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda _: served(router, "chat", Session("chat").next_turn()), range(16)))
    expect(fleet.total("gv_retries_total") == 0, "requests were retried")
    expect("worker.rank_routing" not in fleet.log(), "the router has chosen among the ranks of one port")
    refusal = client.ask(fleet.engines[0].port, PATHS["chat"], Session("chat").next_turn(), rank=1)
    expect(refusal.status == 400, f"the first port serves rank 1: {refusal}")
    return f"{len(answers)} requests without a retry"


# The loss comes last, because a /server_info that SGLang has sent to a lost rank blocks all later ones.
OF_SGLANG = (a_batch_reaches_all_ranks, a_frozen_rank_is_ejected_behind_dp_aware, a_lost_rank_loses_no_request)

GROUPS = [
    Group(cases("sglang_losing", *OF_SGLANG), sglang_that_can_lose_ranks),
    Group(cases("vllm", a_batch_reaches_all_ranks), two_vllm_ranks),
    Group(cases("vllm_rust", ranks_keep_the_numbers_of_the_whole_engine), rust_hosts),
    Group(cases("sglang_rust", each_port_is_one_rank), rust_listeners),
]
