"""Data-parallel ranks in several processes: in PD pairs, and with vLLM's hybrid and external load balancing."""

from __future__ import annotations

from harness import client, ranks
from harness.case import Group, at_once, expect
from harness.cases_dialects import hybrid_hosts
from harness.cases_ranks import cases
from harness.engines import (
    DECODE_CACHE,
    Engine,
    Setup,
    sglang_decode,
    sglang_prefill,
    vllm_experts,
    vllm_nixl,
    with_ranks,
)
from harness.fleet import Fleet, as_workers, mesh
from harness.ranks import WAIT_S, RankProxy, Session, both_ranks, served
from launcher.cluster import Node
from launcher.loopback import free_port

# ---- pairs ----


def sglang_pair(setup: Setup) -> Fleet:
    engines = [sglang_prefill(setup, "prefill-ranks"), sglang_decode(setup, "decode-ranks", DECODE_CACHE)]
    return Fleet(setup, "sglang-pair-ranks", list(map(with_ranks, engines)), as_pair, nodes=2)


def vllm_pair(setup: Setup) -> Fleet:
    engines = [with_ranks(vllm_nixl(setup, f"nixl-{role}-ranks")) for role in ("prefill", "decode")]
    return Fleet(setup, "vllm-pair-ranks", engines, as_pair, nodes=2)


def as_pair(engines: list[Engine], urls: list[str] | None = None) -> list[str]:
    prefill, decode = urls or [engine.url for engine in engines]
    return ["--pd-disaggregation", "--prefill", prefill, str(engines[0].bootstrap_port or "none"), "--decode", decode]


def decoded(engine: Engine) -> list[float]:
    if engine.kind == "vllm":
        return [client.metric(engine.port, "vllm:generation_tokens_total", engine=rank) for rank in "01"]
    return [client.metric(engine.port, "sglang:realtime_tokens_total", mode="decode", dp_rank=rank) for rank in "01"]


def wait_for_ranks(routers: list[Node], fleet: Fleet) -> None:
    for engine in fleet.engines:
        ranks.wait_for_routing(routers, engine.url, "on")


def sessions_find_their_decode_rank(fleet: Fleet) -> str:
    """By default, later turns go to the decode worker alone."""
    wait_for_ranks(fleet.routers, fleet)
    return ranks.expect_sessions_to_stay(fleet.routers, both_ranks(fleet.engines[1]), "chat", [1, 0, None])


def sessions_find_their_prefill_rank(fleet: Fleet) -> str:
    """A named rank holds for both engines. No turn skips the prefill worker."""
    prefill, decode = fleet.engines
    before = decoded(decode)
    with mesh(fleet.setup, [*as_pair(fleet.engines), "--pd-skip-prefill-tokens", "0"], nodes=2) as routers:
        wait_for_ranks(routers, fleet)
        said = [
            ranks.expect_sessions_to_stay(routers, both_ranks(prefill), api, [1, 0, None])
            for api in ranks.obeyed_apis(prefill)
        ]
    tokens = [now - then for now, then in zip(decoded(decode), before, strict=True)]
    expect(min(tokens) > 0, f"tokens by decode rank: {tokens}")
    return f"cached at prefill: {'; '.join(said)}; tokens by decode rank: {tokens}"


def every_pair_of_ranks_hands_over(fleet: Fleet) -> str:
    """Requests at once spread over both ranks of both engines. Each gets the response that it gets alone."""
    wait_for_ranks(fleet.routers, fleet)
    bodies = [Session("chat").next_turn(temperature=0) for _ in range(16)]
    before = ranks.count(both_ranks(fleet.engines[0])).prompts
    texts: dict[int, str] = {}
    at_once(len(bodies), lambda i: texts.update({i: served(fleet.routers[i % 2], "chat", bodies[i]).text()}))
    after = ranks.count(both_ranks(fleet.engines[0])).prompts
    expect(all(now > then for now, then in zip(after, before, strict=True)), f"by prefill rank: {before}, {after}")
    alone = [served(fleet.routers[0], "chat", body, i % 2).text() for i, body in enumerate(bodies)]
    expect([texts[i] for i in range(len(bodies))] == alone, f"at once: {texts}; alone: {alone}")
    expect(fleet.total("gv_retries_total") == 0, "requests were retried")
    return f"{len(bodies)} responses are equal, without a retry"


def routers_notice_who_ignores_the_rank(fleet: Fleet) -> str:
    """The tests of the choice are no requests of a pair, and must not upset its engines."""
    logged = [len(engine.text()) for engine in fleet.engines]
    with RankProxy(fleet.engines[0]) as prefill, RankProxy(fleet.engines[1]) as decode:
        proxies = (prefill, decode)
        prefill.drops = decode.drops = True
        with mesh(fleet.setup, as_pair(fleet.engines, [proxy.url for proxy in proxies])) as routers:
            for routing in ("ignored", "on"):
                for proxy in proxies:
                    ranks.wait_for_routing(routers, proxy.url, routing)
                for api in ("chat", "messages", "completions"):
                    served(routers[0], api, Session(api).next_turn())
                named = [proxy.last_named[ranks.PATHS["completions"]] for proxy in proxies]
                expect([rank is not None for rank in named] == [routing == "on"] * 2, f"{routing}: named {named}")
                prefill.drops = decode.drops = False
    complaints = [line for pair in zip(fleet.engines, logged, strict=True) for line in ranks.complaints(*pair)]
    expect(not complaints, f"the engines have logged {complaints[:3]}")
    return f"tests at prefill: {sorted(set(prefill.tests))}, at decode: {sorted(set(decode.tests))}"


def a_room_must_fit_an_unannounced_rank(fleet: Fleet) -> str:
    """This is why routers tell the prefill engine its own rank twice, and why the mock fails such requests."""
    prefill = fleet.engines[0]
    room = {"bootstrap_host": "127.0.0.1", "bootstrap_port": prefill.bootstrap_port, "bootstrap_room": 4242}
    answer = client.ask(prefill.port, ranks.PATHS["chat"], Session("chat").next_turn(**room), WAIT_S, rank=1)
    expect(answer.status == 500 and b"follow_bootstrap_room conflict" in answer.body, str(answer))
    return "status 500"


# ---- vLLM's load balancing ----


def ranks_of_all_hosts_keep_their_sessions(fleet: Fleet) -> str:
    """A host numbers its ranks from 0 in requests, but as the whole engine does in its metrics and events."""
    all_ranks = [(engine, 2 * host + i) for host, engine in enumerate(fleet.engines) for i in (0, 1)]
    with mesh(fleet.setup, as_workers(fleet.engines), nodes=2) as routers:
        for engine in fleet.engines:
            ranks.wait_for_routing(routers, engine.url, "on")
        said = ranks.expect_sessions_to_stay(routers, all_ranks, "chat", [1, 0, 1, 0, None, None, None])
        listed = [len(router.workers()) for router in routers]
        expect(listed == [2, 2], f"the routers list {listed} workers")
        ranks.wait_for_events(routers, 4)
    return f"{said}; the events of all four are heard"


def external_ranks(setup: Setup) -> Fleet:
    """vLLM has this mode only for a mixture of experts."""
    shared = ("--data-parallel-address", "127.0.0.1", "--data-parallel-rpc-port", str(free_port()))
    servers = [vllm_experts(setup, f"vllm-rank-{rank}", *shared, "--data-parallel-rank", str(rank)) for rank in (0, 1)]
    return Fleet(setup, "external", servers, nodes=2)


def external_ranks_are_plain_workers(fleet: Fleet) -> str:
    """Each has a server of its own, which rejects every rank but 0."""
    own = [(engine, rank) for rank, engine in enumerate(fleet.engines)]
    for router in fleet.routers:
        router.wait_until_knows(2, 2)
    said = ranks.expect_sessions_to_stay(fleet.routers, own, "chat", [None] * 5)
    expect("worker.rank_routing" not in fleet.log(), "a router has chosen among the ranks of one server")
    return said


PAIR = (sessions_find_their_prefill_rank, every_pair_of_ranks_hands_over, routers_notice_who_ignores_the_rank)


GROUPS = [
    Group(cases("sglang_pair", *PAIR, a_room_must_fit_an_unannounced_rank), sglang_pair),
    Group(cases("vllm_pair", *PAIR, sessions_find_their_decode_rank), vllm_pair),
    Group(cases("vllm_hosts", ranks_of_all_hosts_keep_their_sessions), hybrid_hosts),
    Group(cases("vllm_hosts", external_ranks_are_plain_workers), external_ranks),
]
