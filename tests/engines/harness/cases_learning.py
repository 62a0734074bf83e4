"""An engine that holds what it reports is believed to hold that, whatever its template and its kind of attention."""

from __future__ import annotations

import json
import random
import time
from pathlib import Path

from harness import client, fleets
from harness.case import Case, Group, chat, expect, words
from harness.cases_events import EVENTS
from harness.engines import Setup, vllm
from harness.fleet import Fleet, as_workers, mesh
from launcher.cluster import Node
from launcher.process import wait_for

Messages = list[dict[str, str]]

TEMPLATE = str(Path(__file__).with_name("dropped_reasoning.jinja"))
NO_EVENTS = ["--kv-events", "off"]
REQUEST_S = 0.25  # routers count time in seconds, so a cache must not turn over in one
ESTIMATE_S = 1.5  # until what was learnt shows


class Observer:
    """Sends chats through one router, and remembers what that router has believed of its only worker."""

    def __init__(self, router: Node, request_s: float = REQUEST_S) -> None:
        self.router = router
        self.request_s = request_s
        self.trusts: list[float] = []
        self.tiers = 1
        self.was_off = False

    def look(self) -> None:
        worker = self.router.workers()[0]
        self.trusts.append(worker["trust"])
        self.tiers = max(self.tiers, len(worker["cache_tiers"]))
        self.was_off |= not worker["prefix_caching"]

    def ask(self, messages: Messages) -> int:
        """Returns the cached tokens."""
        began = time.monotonic()
        answer = client.ask(self.router.port, "/v1/chat/completions", chat(messages, 1))
        expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
        self.look()
        time.sleep(max(0.0, began + self.request_s - time.monotonic()))
        details = answer.json()["usage"].get("prompt_tokens_details") or {}
        return int(details.get("cached_tokens") or 0)

    def emptied(self) -> int:
        return self.router.program.text().count("worker.emptied")

    def expect_belief(self, emptied: int = 0) -> str:
        time.sleep(ESTIMATE_S)
        self.look()
        said = f"believed to hold {min(self.trusts):.2f} to {max(self.trusts):.2f} of its report"
        expect(min(self.trusts) >= 0.8 and max(self.trusts) <= 1.25, said)
        expect(self.tiers == 1, f"{said}, in {self.tiers} tiers")
        expect(not self.was_off, "it was believed to cache nothing")
        expect(self.emptied() == emptied, f"worker.emptied was logged {self.emptied()} times")
        return said


def alike(source: random.Random, count: int) -> list[Messages]:
    """Prompts of 450 tokens. Their first 50 are the same, which is less than a block of the routers."""
    system = {"role": "system", "content": words(45, source)}
    return [[system, {"role": "user", "content": words(400, source)}] for _ in range(count)]


def prompts_that_begin_alike_leave_the_size(fleet: Fleet) -> str:
    """The cache has room for 20 of 30 prompts, which come in turn and then at random."""
    source = random.Random(24)
    prompts = alike(source, 30)
    with mesh(fleet.setup, as_workers(fleet.engines) + NO_EVENTS) as (router,):
        observer = Observer(router)
        cached = [observer.ask(prompt) for prompt in prompts * 2 + source.choices(prompts, k=50)]
        miss = sorted(cached[30:60])[15]
        expect(0 < miss < 100, f"evicted prompts had {cached[30:60]} cached tokens")
        return f"{observer.expect_belief()}; a miss has {miss} cached tokens"


def flush_is_noticed_though_prompts_begin_alike(fleet: Fleet) -> str:
    """Each prompt has a second to itself. Otherwise the result would depend on which of them share one."""
    prompts = alike(random.Random(5), 7)
    with mesh(fleet.setup, as_workers(fleet.engines) + NO_EVENTS) as (router,):
        observer = Observer(router, request_s=1.05)
        for prompt in prompts * 2:
            observer.ask(prompt)
        engine = fleet.engines[0]
        wait_for("the flush", lambda: client.ask(engine.port, "/flush_cache", {}).status == 200, 30)
        for count, prompt in enumerate(prompts[:3], 1):
            observer.ask(prompt)
            if observer.emptied() > 0:
                return f"noticed after {count} prompts; {observer.expect_belief(emptied=1)}"
        return observer.expect_belief(emptied=1)


def refused_prompts_leave_the_tries_of_all_nodes(fleet: Fleet) -> str:
    """Each of the two is several times as long as the cache. Entries of less than ten seconds are never evicted."""
    source = random.Random(27)
    known = alike(source, 1)[0]
    with mesh(fleet.setup, as_workers(fleet.engines) + NO_EVENTS, nodes=2) as routers:
        Observer(routers[0]).ask(known)
        time.sleep(11)
        blocks = routers[0].workers()[0]["blocks"]
        for router in routers:
            long = chat([{"role": "user", "content": words(30000, source)}], 1)
            status = client.ask(router.port, "/v1/chat/completions", long).status
            expect(status == 400, f"the long prompt got {status}")
        time.sleep(ESTIMATE_S)
        left = [router.workers()[0]["blocks"] for router in routers]
        answer = client.ask(routers[1].port, "/v1/chat/completions", chat(known, 1))
        predicted = int(answer.headers["x-grapevine-predicted-tokens"])
        cached = answer.json()["usage"]["prompt_tokens_details"]["cached_tokens"]
        said = f"{blocks} blocks before, {left} after; predicted {predicted}, cached {cached}"
        expect(left == [blocks, blocks] and predicted > 0.8 * cached, said)
        return said


def dropped_reasoning_leaves_the_size(fleet: Fleet) -> str:
    """Agents call a tool twice for each question, and send all their reasoning back."""
    source = random.Random(25)
    dialogs: list[Messages] = [[] for _ in range(3)]
    lost = []
    with mesh(fleet.setup, as_workers(fleet.engines) + NO_EVENTS) as (router,):
        observer = Observer(router)
        for _ in range(4):
            for messages in dialogs:
                messages.append({"role": "user", "content": words(60, source)})
                lost.append(observer.ask(messages))
            for call in range(3):
                for messages in dialogs:
                    messages.append({"role": "assistant", "reasoning": words(250, source), "content": words(9, source)})
                    if call < 2:
                        messages.append({"role": "tool", "tool_call_id": "call", "content": words(40, source)})
                        observer.ask(messages)
        expect(max(lost[3:6]) < 100, f"the template kept the reasoning: second questions had {lost[3:6]} cached tokens")
        return observer.expect_belief()


def ask_documents(fleet: Fleet, options: list[str], source_of_size: str) -> str:
    """The second question to a document finds nothing, since no window was kept at the document's end."""
    source = random.Random(source_of_size)
    documents = [words(700, source) for _ in range(12)]
    with mesh(fleet.setup, as_workers(fleet.engines) + options) as (router,):
        observer = Observer(router)

        def ask(document: str) -> int:
            return observer.ask([{"role": "user", "content": f"{document} {words(70, source)}"}])

        again = [{"role": "user", "content": words(400, source)}]
        expect([observer.ask(again) > 0 for _ in range(2)] == [False, True], "a repeated prompt was not cached")
        cached = [[ask(document) for document in documents] for _ in range(3)]
        expect(max(cached[1]) < 100 and max(cached[2]) > 600, f"second and third questions had {cached[1:]}")
        said = observer.expect_belief()
        found = router.workers()[0]["capacity_source"]
        expect(found == source_of_size, f"its size is known by {found}")
        return said


def sliding_window_leaves_the_size(fleet: Fleet) -> str:
    return ask_documents(fleet, NO_EVENTS, "told")


def sliding_window_does_not_contradict_events(fleet: Fleet) -> str:
    return ask_documents(fleet, [], "events")


def vllm_that_drops_reasoning(setup: Setup) -> Fleet:
    """It has 8,192 tokens of cache."""
    small = ("--num-gpu-blocks-override", "256", "--max-model-len", "4096")
    return Fleet(setup, "learning", [vllm(setup, "vllm-learning", *small, "--chat-template", TEMPLATE)], nodes=0)


def vllm_with_a_window(setup: Setup) -> Fleet:
    engine = vllm(setup, "vllm-sliding", "--kv-events-config", json.dumps(EVENTS), model=setup.models / "sliding")
    return Fleet(setup, "sliding", [engine], nodes=0)


GROUPS = [
    Group(
        [
            Case("sglang_prompts_that_begin_alike_leave_the_size", prompts_that_begin_alike_leave_the_size),
            Case("sglang_flush_is_noticed_though_prompts_begin_alike", flush_is_noticed_though_prompts_begin_alike),
            Case("sglang_refused_prompts_leave_the_tries_of_all_nodes", refused_prompts_leave_the_tries_of_all_nodes),
        ],
        fleets.one_sglang,
    ),
    Group(
        [
            Case("vllm_prompts_that_begin_alike_leave_the_size", prompts_that_begin_alike_leave_the_size),
            Case("vllm_dropped_reasoning_leaves_the_size", dropped_reasoning_leaves_the_size),
            Case("vllm_refused_prompts_leave_the_tries_of_all_nodes", refused_prompts_leave_the_tries_of_all_nodes),
        ],
        vllm_that_drops_reasoning,
    ),
    Group(
        [
            Case("vllm_sliding_window_leaves_the_size", sliding_window_leaves_the_size),
            Case("vllm_sliding_window_does_not_contradict_events", sliding_window_does_not_contradict_events),
        ],
        vllm_with_a_window,
    ),
]
