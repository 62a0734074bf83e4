"""What the tests of data-parallel ranks share: sessions in each API, and what engines and routers say of each rank."""

from __future__ import annotations

import contextlib
import itertools
import json
import random
import re
from dataclasses import dataclass, field
from typing import Any

from harness import client, relay
from harness.case import expect, words
from harness.engines import IS_NEWEST_VLLM, MODEL, Engine
from launcher.cluster import Node
from launcher.process import wait_for

Body = dict[str, Any]

PATHS = {
    "chat": "/v1/chat/completions",
    "completions": "/v1/completions",
    "messages": "/v1/messages",
    "responses": "/v1/responses",
    "generate": "/generate",
}
OPENING_TOKENS = 300
BLOCK_TOKENS = 32  # vLLM finds only whole blocks in its cache
WAIT_S = 120.0
SEEDS = itertools.count(70_000)


def apis_of(engine: Engine) -> list[str]:
    return [api for api in PATHS if api != "generate" or engine.kind == "sglang"]


def obeyed_apis(engine: Engine) -> list[str]:
    """vLLM 0.32 ignores the rank in the Responses API."""
    return [api for api in apis_of(engine) if api != "responses" or engine.kind == "sglang" or IS_NEWEST_VLLM]


@dataclass
class Session:
    """A conversation that no engine has seen yet. Its history has made-up responses."""

    api: str
    source: random.Random = field(default_factory=lambda: random.Random(next(SEEDS)))
    texts: list[str] = field(default_factory=list)

    def next_turn(self, **more: Any) -> Body:
        counts = [8, 40] if self.texts else [OPENING_TOKENS]
        self.texts += [words(count, self.source) for count in counts]
        return self.last_turn(**more)

    def last_turn(self, **more: Any) -> Body:
        roles = itertools.cycle(["user", "assistant"])
        messages = [{"role": role, "content": text} for role, text in zip(roles, self.texts, strict=False)]
        own: dict[str, Body] = {
            "chat": {"messages": messages, "max_tokens": 4},
            "completions": {"prompt": " ".join(self.texts), "max_tokens": 4},
            "messages": {"messages": messages, "max_tokens": 4},
            "responses": {"input": messages, "max_output_tokens": 4, "store": False},
            "generate": {"text": " ".join(self.texts), "sampling_params": {"max_new_tokens": 4}},
        }
        return {"model": MODEL} | own[self.api] | more


def served(router: Node, api: str, body: Body, rank: int | None = None) -> client.Answer:
    """Send a request, which must get a whole response."""
    answer = client.ask(router.port, PATHS[api], body, WAIT_S, rank=rank)
    is_whole = answer.status == 200 and not re.search(rb'"error": ?\{', answer.body)
    expect(is_whole, f"{api}, stream={body.get('stream')}: status {answer.status}, {answer.body[-400:]!r}")
    return answer


# ---- what engines count ----


@dataclass
class Counts:
    """The tokens of prompts at each rank, and those of them that came from its own cache."""

    prompts: list[float]
    hits: list[float]


def count(ranks: list[tuple[Engine, int]]) -> Counts:
    counts = Counts([], [])
    pages = {engine: client.ask(engine.port, "/metrics") for engine in {engine for engine, _ in ranks}}
    for engine, rank in ranks:
        page = pages[engine]
        if engine.kind == "vllm":
            names = (f"vllm:prefix_cache_{name}_total" for name in ("queries", "hits"))
            prompts, hits = (client.metric_in(page, name, engine=str(rank)) for name in names)
        else:
            name, modes = "sglang:realtime_tokens_total", ("prefill_compute", "prefill_cache")
            computed, hits = (client.metric_in(page, name, dp_rank=str(rank), mode=mode) for mode in modes)
            prompts = computed + hits
        counts.prompts.append(prompts)
        counts.hits.append(hits)
    return counts


def both_ranks(engine: Engine) -> list[tuple[Engine, int]]:
    return [(engine, 0), (engine, 1)]


def find_turn(ranks: list[tuple[Engine, int]], before: Counts) -> tuple[int, float]:
    """The place in `ranks` of the one that has got a turn since `before`, and the tokens that it had cached.

    Health checks and the routers' tests have prompts too, but short ones.
    """

    def grown(now: Counts) -> list[int]:
        return [i for i, then in enumerate(before.prompts) if now.prompts[i] - then >= OPENING_TOKENS]

    wait_for("a rank counts the prompt", lambda: grown(count(ranks)), WAIT_S)
    after = count(ranks)
    expect(len(grown(after)) == 1, f"several ranks have computed one request: {before}, then {after}")
    (place,) = grown(after)
    return place, after.hits[place] - before.hits[place]


def is_hit(tokens: float) -> bool:
    return tokens >= OPENING_TOKENS - BLOCK_TOKENS


def complaints(engine: Engine, since: int) -> list[str]:
    """The warnings and errors in the engine's log behind that many characters."""
    return re.findall(r".*(?:WARNING|ERROR|Error|Traceback).*", engine.text()[since:])


# ---- what routers say ----


def routing_of(router: Node, url: str) -> str:
    """Whether the router last said that it chooses among the worker's ranks; "": it has said nothing."""
    found = re.findall(rf"worker\.rank_routing \S+ worker={re.escape(url)} routing=(\w+)", router.program.text())
    return str(found[-1]) if found else ""


def wait_for_routing(routers: list[Node], url: str, routing: str) -> float:
    what = f"the routing to the ranks of {url} is {routing}"
    return wait_for(what, lambda: all(routing_of(router, url) == routing for router in routers), WAIT_S)


def wait_for_events(routers: list[Node], count: int) -> None:
    """Each rank has a port of its own, to which one of the routers listens."""

    def heard_ports() -> set[str]:
        return set(re.findall(r"kv_events\.heard .* port=(\d+)", "".join(one.program.text() for one in routers)))

    wait_for(f"the events of {count} ranks are heard", lambda: len(heard_ports()) == count, WAIT_S)


def wait_for_gossip(routers: list[Node]) -> None:
    def entries(router: Node) -> str:
        return str(sorted((trie["key"], trie["entries"]) for trie in router.view("trees")))

    wait_for("the routers' tries agree", lambda: len(set(map(entries, routers))) == 1, WAIT_S)


def expect_sessions_to_stay(routers: list[Node], ranks: list[tuple[Engine, int]], api: str, firsts: list[Any]) -> str:
    """Send three turns of a session for each of `firsts`, the rank that its first turn names. Routers take turns.

    `ranks` has two for each server, or else no rank is named.
    """
    sessions = [Session(api) for _ in firsts]
    homes, hits = [], 0.0
    for turn, number in itertools.product(range(3), range(len(firsts))):
        named = firsts[number] if turn == 0 else None
        before = count(ranks)
        served(routers[(turn + number) % len(routers)], api, sessions[number].next_turn(stream=turn == 1), named)
        place, cached = find_turn(ranks, before)
        if turn == 0:
            expect(named in (None, place % 2), f"{api}: the client has named rank {named}, but {place} got it")
            homes.append(place)
        else:
            said = f"{api}: turn {turn + 1} of a session of rank {homes[number]} had {cached:.0f} hits at rank {place}"
            expect(place == homes[number] and is_hit(cached), said)
            hits += cached
        wait_for_gossip(routers)
    return f"{api} {hits:.0f} at {homes}"


# ---- a proxy ----


class RankProxy(relay.Relay):
    """A proxy in front of an engine that can drop the choice of a rank, in the head and in the body."""

    def __init__(self, engine: Engine) -> None:
        super().__init__(engine.port, {})
        self.RequestHandlerClass = RankHandler
        self.drops = False
        self.last_named: dict[str, str | None] = {}  # by path, the rank in the head of the last client's request
        self.tests: list[tuple[str, int]] = []  # the path and the status of each test of a router


class RankHandler(relay.Handler):
    server: RankProxy

    def forward(self, body: bytes | None) -> None:
        self.close_connection = True
        rank, name = self.headers[client.RANK_HEADER], self.headers.get("x-request-id", "")
        if body and not name.startswith("grapevine-"):
            self.server.last_named[self.path] = rank
        if self.server.drops:
            rank = None
            body = body and json.dumps({k: v for k, v in json.loads(body).items() if not k.endswith("_rank")}).encode()
        with (
            contextlib.suppress(OSError),
            contextlib.closing(client.request(self.server.engine_port, self.path, body, rank=rank)) as connection,
        ):
            response = connection.getresponse()
            self.answer(response.status, response.getheader("content-type", "text/plain"), response, relay.Plan([]))
            if name == "grapevine-rank-test":
                self.server.tests.append((self.path, response.status))
