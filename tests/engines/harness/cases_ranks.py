"""Routers with default flags choose among the two data-parallel ranks of an engine, which stays one worker."""

from __future__ import annotations

import contextlib
import itertools
import json
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from harness import client, ranks
from harness.case import Case, Group, expect, words
from harness.cases_events import EVENTS
from harness.cases_health import find_scheduler, stopped
from harness.engines import (
    IS_NEWEST_VLLM,
    MODEL,
    Engine,
    Setup,
    sglang_events,
    sglang_ranks,
    vllm,
    vllm_experts,
    vllm_ranks,
    with_ranks,
)
from harness.fleet import Fleet, as_workers, mesh
from harness.ranks import PATHS, WAIT_S, RankProxy, Session, both_ranks, obeyed_apis, served
from launcher.cluster import Node
from launcher.process import wait_for

CACHE_TOKENS = 8192  # of each rank


def two_vllm_ranks(setup: Setup) -> Fleet:
    small = ("--num-gpu-blocks-override", str(CACHE_TOKENS // ranks.BLOCK_TOKENS), "--max-model-len", "4096")
    engine = vllm_ranks(setup, "vllm-two-ranks", *small, "--kv-events-config", json.dumps(EVENTS))
    engine.environment["VLLM_ENABLE_RESPONSES_API_STORE"] = "1"
    return Fleet(setup, "vllm-two-ranks", [engine], nodes=2)


def two_sglang_ranks(setup: Setup) -> Fleet:
    engine = sglang_ranks(setup, "sglang-two-ranks", "--enable-response-store", *sglang_events(ranks=2))
    return Fleet(setup, "sglang-two-ranks", [engine], nodes=2)


def ready_engine(fleet: Fleet) -> Engine:
    ranks.wait_for_routing(fleet.routers, fleet.engines[0].url, "on")
    return fleet.engines[0]


def rank_of_turn(router: Node, engine: Engine, api: str, body: ranks.Body, named: int | None = None) -> int:
    before = ranks.count(both_ranks(engine))
    served(router, api, body, named)
    return ranks.find_turn(both_ranks(engine), before)[0]


def sessions_find_their_cache(fleet: Fleet) -> str:
    """With an odd number of sessions, an engine that takes turns would move each one."""
    engine = ready_engine(fleet)
    said = [
        ranks.expect_sessions_to_stay(fleet.routers, both_ranks(engine), api, [1, 0, None])
        for api in obeyed_apis(engine)
    ]
    for router in fleet.routers:
        urls = [worker["url"] for worker in client.ask(router.port, "/workers").json()["workers"]]
        expect(urls == [engine.url], f"workers: {urls}")
    return "cached tokens, and the ranks of the sessions: " + "; ".join(said)


def a_named_rank_is_honored(fleet: Fleet) -> str:
    """Also against the cache. A rank that the engine lacks is the client's error."""
    engine, router = ready_engine(fleet), fleet.routers[0]
    fields = ["routed_dp_rank", "data_parallel_rank"] if engine.kind == "sglang" else []
    for api, field in itertools.product(obeyed_apis(engine), [None, *fields]):
        session = Session(api)
        for rank in (1, 0):
            body = session.next_turn(**({field: rank} if field else {}))
            got = rank_of_turn(router, engine, api, body, None if field else rank)
            expect(got == rank, f"{api}: {field or 'the header'} has named rank {rank}, but {got} got the request")
    answer = client.ask(router.port, PATHS["chat"], Session("chat").next_turn(), rank=2)
    expect(answer.status == 400 and b"out of range" in answer.body, f"rank 2: {answer.status} {answer.body[:200]!r}")
    return f"by {', '.join(['the header', *fields])} in {', '.join(obeyed_apis(engine))}"


def a_stored_response_is_continued_at_its_rank(fleet: Fleet) -> str:
    engine = ready_engine(fleet)
    sessions = {number: Session("responses") for number in range(5)}
    ids = [
        served(fleet.routers[0], "responses", session.next_turn(store=True), number % 2).json()["id"]
        for number, session in sessions.items()
    ]
    hits = 0.0
    for turn, number in itertools.product((1, 2), sessions):
        ranks.wait_for_gossip(fleet.routers)
        body = {"model": MODEL, "input": words(20, sessions[number].source), "max_output_tokens": 4}
        before = ranks.count(both_ranks(engine))
        answer = served(fleet.routers[turn % 2], "responses", body | {"previous_response_id": ids[number]})
        rank, cached = ranks.find_turn(both_ranks(engine), before)
        expect(rank == number % 2 and ranks.is_hit(cached), f"session {number}: {cached:.0f} hits at rank {rank}")
        ids[number], hits = answer.json()["id"], hits + cached
    return f"10 of 10 at their rank, with {hits:.0f} cached tokens"


def named_apis(router: Node, proxy: RankProxy, engine: Engine) -> list[str]:
    """The APIs in which the router names a rank."""
    for api in ranks.apis_of(engine):
        served(router, api, Session(api).next_turn())
    return [api for api in ranks.apis_of(engine) if proxy.last_named[PATHS[api]] is not None]


def wait_for_obeyed_apis(router: Node, proxy: RankProxy, engine: Engine) -> None:
    what = f"a rank is named in {obeyed_apis(engine)}, and nowhere else"
    wait_for(what, lambda: named_apis(router, proxy, engine) == obeyed_apis(engine), WAIT_S)


def routers_notice_who_ignores_the_rank(fleet: Fleet) -> str:
    """A proxy drops the rank at first. Afterwards, only the engine itself may ignore it."""
    engine = fleet.engines[0]
    logged = len(engine.text())
    with RankProxy(engine) as proxy:
        proxy.drops = True
        with mesh(fleet.setup, ["--worker-urls", proxy.url], nodes=2) as routers:
            ranks.wait_for_routing(routers, proxy.url, "ignored")
            named = named_apis(routers[0], proxy, engine)
            expect(not named, f"a rank is still named in {named}")
            proxy.drops, proxy.tests = False, []
            back_s = ranks.wait_for_routing(routers, proxy.url, "on")
            for router in routers:
                wait_for_obeyed_apis(router, proxy, engine)
    expect(not ranks.complaints(engine, logged), f"the engine has logged {ranks.complaints(engine, logged)[:3]}")
    return f"back after {back_s:.0f} s, in {', '.join(obeyed_apis(engine))}; tests: {sorted(set(proxy.tests))}"


def known_blocks(router: Node, session: Session) -> int:
    return int(client.ask(router.port, "/grapevine/v1/explain", session.last_turn()).json()["legs"][0]["depth"])


def events_evict_by_rank(fleet: Fleet) -> str:
    """A client past the routers fills the cache of one rank, so only events can tell what that has lost."""
    engine = ready_engine(fleet)
    sessions = [Session("chat"), Session("chat")]
    for rank, session in enumerate(sessions):
        served(fleet.routers[0], "chat", session.next_turn(), rank)
    ranks.wait_for_events(fleet.routers, 2)
    ranks.wait_for_gossip(fleet.routers)
    blocks = [known_blocks(fleet.routers[1], session) for session in sessions]
    expect(min(blocks) > 0, f"the sessions are not known: {blocks}")
    time.sleep(2)  # stamps are seconds, and the sessions must be older than what follows
    for _ in range(CACHE_TOKENS // 1000 + 2):
        body = {"model": MODEL, "prompt": words(1000, sessions[1].source), "max_tokens": 1}
        client.ask(engine.port, PATHS["completions"], body, rank=1)
    took_s = wait_for(
        "rank 1's session is forgotten", lambda: not any(known_blocks(r, sessions[1]) for r in fleet.routers), WAIT_S
    )
    kept = [known_blocks(router, sessions[0]) for router in fleet.routers]
    expect(kept == [blocks[0]] * 2, f"of the {blocks[0]} blocks at rank 0, the routers still know {kept}")
    return f"rank 1's session was forgotten after {took_s:.1f} s, and rank 0's stayed"


def find_process(engine: Engine, rank: int) -> int:
    if engine.kind == "sglang":
        return find_scheduler(engine, rank)
    return int(re.findall(rf"EngineCore_DP{rank} pid=(\d+)", engine.text())[-1])


def requests_leave_a_frozen_rank(fleet: Fleet) -> str:
    """Every request is served while the rank is still frozen, also those of the sessions that it has cached."""
    engine = ready_engine(fleet)
    sessions = [Session(api) for api in obeyed_apis(engine) for _ in range(2)]
    for session in sessions:
        served(fleet.routers[0], session.api, session.next_turn(), 1)
    kept = Session("chat")
    served(fleet.routers[0], "chat", kept.next_turn(), 1)
    ranks.wait_for_gossip(fleet.routers)
    with ThreadPoolExecutor(len(sessions)) as pool, stopped(find_process(engine, 1)):
        began = time.monotonic()
        asked = [
            pool.submit(served, fleet.routers[i // 2 % 2], session.api, session.next_turn(stream=i % 2 == 0))
            for i, session in enumerate(sessions)
        ]
        for one in asked:
            one.result()
        moved_s = time.monotonic() - began
        for number in range(10):
            served(fleet.routers[number % 2], "chat", Session("chat").next_turn())
        later_s = time.monotonic() - began - moved_s

    def is_back(router: Node) -> bool:
        return known_blocks(router, kept) > 0

    back_s = wait_for("the rank returns", lambda: all(map(is_back, fleet.routers)), WAIT_S)
    wait_for("the rank has caught up", lambda: client.ask(engine.port, PATHS["chat"], kept.last_turn(), rank=1), WAIT_S)
    homes = [rank_of_turn(router, engine, "chat", kept.next_turn()) for router in fleet.routers]
    expect(homes == [1, 1], f"a session of rank 1 went to {homes}")
    return f"{len(asked)} moved within {moved_s:.0f} s, 10 new ones took {later_s:.1f} s, back after {back_s:.1f} s"


def experts_and_spare(setup: Setup) -> Fleet:
    return Fleet(setup, "experts", [vllm_experts(setup, "vllm-experts"), vllm(setup, "vllm-spare")], nodes=0)


def a_frozen_rank_stops_its_engine_and_loses_nothing(fleet: Fleet) -> str:
    """Requests move to another engine if their router has one. If not, they wait for the rank."""
    engine, spare = fleet.engines
    with (
        mesh(fleet.setup, as_workers([engine])) as (alone,),
        mesh(fleet.setup, as_workers([engine])) as (moving,),
        ThreadPoolExecutor(8) as pool,
    ):
        ranks.wait_for_routing([alone, moving], engine.url, "on")
        turns: dict[Node, list[ranks.Body]] = {alone: [], moving: []}
        for router, rank, stream in itertools.product(turns, (0, 1), (False, True)):
            session = Session("chat")
            served(router, "chat", session.next_turn(), rank)
            turns[router].append(session.next_turn(stream=stream))
        client.ask(moving.port, "/workers", {"url": spare.url})
        moving.wait_until_knows(1, 2)
        with stopped(find_process(engine, 1)):
            began = time.monotonic()
            asked = {router: [pool.submit(served, router, "chat", body) for body in turns[router]] for router in turns}
            for one in asked[moving]:
                one.result()
            moved_s = time.monotonic() - began
            time.sleep(15)  # in which the other router might give up on its requests
        for one in asked[alone]:
            one.result()
        moved = client.metric(spare.port, "vllm:prefix_cache_queries_total")
        expect(moved >= 4 * ranks.OPENING_TOKENS, f"the other engine has got only {moved:.0f} tokens")
        moving.wait_until_knows(1, 2)
        said = ranks.expect_sessions_to_stay([alone], both_ranks(engine), "chat", [1, 0, None])
    return f"4 at the other engine within {moved_s:.0f} s, and 4 waited; afterwards {said}"


def restarts_with_other_ranks_lose_nothing(fleet: Fleet) -> str:
    """Each kind of request has a router of its own that polls nothing, and so still names a rank that is gone."""
    engine = ready_engine(fleet)
    blind = [*as_workers([engine]), "--health-check-interval-secs", "3600", "--load-monitor-interval", "0"]
    with contextlib.ExitStack() as running:
        waiting = []
        for api, stream in itertools.product(obeyed_apis(engine), (False, True)):
            (router,) = running.enter_context(mesh(fleet.setup, [*blind, "--kv-events", "off"]))
            ranks.wait_for_routing([router], engine.url, "on")
            session = Session(api)
            served(router, api, session.next_turn(), 1)
            waiting.append((router, api, session.next_turn(stream=stream)))
        try:
            with_ranks(engine, 1).restart()
            for router, api, body in waiting:
                served(router, api, body)
                retries = client.metric(router.admin_port, "gv_retries_total")
                expect(retries == 1, f"{api}, stream={body['stream']}: {retries:.0f} retries instead of one")
                ranks.wait_for_routing([router], engine.url, "none")
            expect_service(fleet, "none")
        finally:
            with_ranks(engine, 2).restart()
    expect_service(fleet, "on")
    said = ranks.expect_sessions_to_stay(fleet.routers, both_ranks(engine), "chat", [1, 0, None])
    return f"{len(waiting)} requests for a missing rank were retried; with two ranks again: {said}"


def expect_service(fleet: Fleet, routing: str) -> None:
    """Routers that have seen the engine restart serve it as soon as it is ready for them."""
    engine = fleet.engines[0]
    for router in fleet.routers:
        router.wait_until_knows(len(fleet.routers), 1)
        for api in ranks.apis_of(engine):
            served(router, api, Session(api).next_turn())
    ranks.wait_for_routing(fleet.routers, engine.url, routing)


CHECKS = (
    sessions_find_their_cache,
    a_named_rank_is_honored,
    a_stored_response_is_continued_at_its_rank,
    routers_notice_who_ignores_the_rank,
    events_evict_by_rank,
    requests_leave_a_frozen_rank,
    restarts_with_other_ranks_lose_nothing,
)
# vLLM 0.32 ignores the rank in the Responses API.
OF_VLLM = [check for check in CHECKS if IS_NEWEST_VLLM or check is not a_stored_response_is_continued_at_its_rank]


def cases(kind: str, *checks: Callable[[Fleet], str]) -> list[Case]:
    return [Case(f"{kind}_rank_routing_{check.__name__}", check) for check in checks]


GROUPS = [
    Group(cases("vllm", *OF_VLLM), two_vllm_ranks),
    Group(cases("sglang", *CHECKS), two_sglang_ranks),
    Group(cases("vllm_experts", a_frozen_rank_stops_its_engine_and_loses_nothing), experts_and_spare),
]
