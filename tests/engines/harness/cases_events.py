"""What an engine holds, as routers learn it from its KV cache events, and from its answers alone."""

from __future__ import annotations

import functools
import json
import random
import re
import time
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness import client
from harness.case import Case, Group, chat, expect, words
from harness.engines import Setup, sglang, sglang_events, vllm
from harness.fleet import Fleet

BLOCK_TOKENS = 32
CONVERSATIONS = 64  # of about 500 tokens: four times the cache
WARM, JUDGED = 60, 240  # requests that fill the cache, and those that count
# Routers ask for events once a second. After a shorter pause, it would be chance whether they know what the previous
# request has evicted, which is an 18th of this cache.
HEAR_EVENTS_S = 1.5
# The engine chooses its ports, and routers ask it for them.
EVENTS = {"enable_kv_cache_events": True, "publisher": "zmq", "endpoint": "tcp://*:0", "replay_endpoint": "tcp://*:0"}


@dataclass
class Sums:
    """Cached tokens over requests, as routers predicted them and as the engine reported them."""

    requests: int = 0
    predicted: int = 0
    reported: int = 0
    off: int = 0  # requests that were wrong by more than a block

    def add(self, predicted: int, reported: int) -> None:
        self.requests += 1
        self.predicted += predicted
        self.reported += reported
        self.off += abs(predicted - reported) > BLOCK_TOKENS

    def __str__(self) -> str:
        error = self.predicted / self.reported - 1 if self.reported else 0.0
        return (
            f"{self.predicted} tokens predicted as cached, {self.reported} reported ({error:+.1%}); "
            f"{self.off / self.requests:.0%} of {self.requests} requests off by more than a block"
        )


class Talk:
    """Conversations that grow, some more often than others, among prompts that come once."""

    def __init__(self, seed: int) -> None:
        self.source = random.Random(seed)
        self.open: list[list[dict[str, str]]] = [self.begin() for _ in range(CONVERSATIONS)]

    def begin(self) -> list[dict[str, str]]:
        # With equal lengths, an error of a few tokens would cross a block's end in every conversation or in none.
        length = 300 + self.source.randrange(BLOCK_TOKENS)
        return [{"role": "system", "content": words(length, self.source)}]

    def next(self) -> list[dict[str, str]]:
        """The messages to send. Those of a conversation are kept, for run() to add the answer."""
        if self.source.random() < 0.3:
            return [{"role": "user", "content": words(400, self.source)}]
        place = min(int(self.source.expovariate(4 / CONVERSATIONS)), CONVERSATIONS - 1)
        if len(self.open[place]) > 16:
            self.open[place] = self.begin()
        messages = self.open[place]
        messages.append({"role": "user", "content": words(40, self.source)})
        return messages


def run(fleet: Fleet, talk: Talk, count: int, pause_s: float) -> None:
    for number in range(count):
        # Routers count time in whole seconds, so a request that lies in two would outlive its eviction by one. They
        # also keep every entry for ten. At more than one request a second, this tiny cache would forget within those.
        time.sleep(-time.time() % 1)
        messages = talk.next()
        router = fleet.routers[number % len(fleet.routers)]
        answer = client.ask(router.port, "/v1/chat/completions", chat(messages, 8))
        expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
        messages.append({"role": "assistant", "content": answer.text()})
        time.sleep(pause_s)


def compare(fleet: Fleet, pause_s: float, tolerance: float, off_share: float = 1) -> str:
    """Compare what routers predict with what the engine reports, once its cache is full."""
    talk = Talk(seed=1)
    run(fleet, talk, WARM, pause_s)
    log_bytes = [len(router.program.text()) for router in fleet.routers]
    run(fleet, talk, JUDGED, pause_s)
    sums = Sums()
    for router, begin in zip(fleet.routers, log_bytes, strict=True):
        for found in re.finditer(r"predicted_tokens=(\d+) cached_tokens=(\d+)", router.program.text()[begin:]):
            sums.add(int(found[1]), int(found[2]))
    expect(sums.reported > 0, f"{sums}: nothing to compare")
    expect(abs(sums.predicted - sums.reported) <= tolerance * sums.reported, str(sums))
    expect(sums.off <= off_share * sums.requests, str(sums))
    return str(sums)


def source_of(fleet: Fleet) -> set[str]:
    """By what each router knows the size of the engine's cache."""
    workers = [client.ask(router.port, "/grapevine/v1/workers").json()["workers"] for router in fleet.routers]
    return {worker["capacity_source"] for listed in workers for worker in listed}


def events_tell_what_is_cached(fleet: Fleet, tolerance: float = 0.03, off_share: float = 1) -> str:
    """The cache holds a quarter of what conversations and single prompts need."""
    said = compare(fleet, HEAR_EVENTS_S, tolerance, off_share)
    expect(source_of(fleet) == {"events"}, f"{said}; known by {source_of(fleet)}")
    return said


def answers_tell_what_is_cached(fleet: Fleet, tolerance: float = 0.10, off_share: float = 1) -> str:
    """The same without events: routers learn from the cached tokens that the engine reports."""
    fleet.options = lambda engines: ["--worker-urls", engines[0].url, "--kv-events", "off"]
    fleet.start_routers()
    return compare(fleet, 0, tolerance, off_share)


def other_version(programs: Path) -> Case:
    def check(fleet: Fleet) -> str:
        """The same requests through other routers, for comparison."""
        fleet.setup = replace(fleet.setup, programs=programs)
        fleet.options = lambda engines: ["--worker-urls", engines[0].url]
        fleet.start_routers()
        return compare(fleet, HEAR_EVENTS_S, float("inf"))

    return Case("vllm_another_version_predicts_what_is_cached", check)


def small_cache_with_events(setup: Setup) -> Fleet:
    """One vLLM with 8,192 tokens of cache that publishes its events."""
    small = ("--num-gpu-blocks-override", "256", "--max-model-len", "4096")
    return Fleet(setup, "events", [vllm(setup, "vllm-events", *small, "--kv-events-config", json.dumps(EVENTS))])


def sglang_with_events(setup: Setup) -> Fleet:
    """Its cache is as large as that of the vLLM above."""
    return Fleet(setup, "sglang-events", [sglang(setup, "sglang-events", *sglang_events())])


def cases(kind: str, **bounds: Any) -> list[Case]:
    checks = (events_tell_what_is_cached, answers_tell_what_is_cached)
    return [Case(f"{kind}_{check.__name__}", functools.partial(check, **bounds)) for check in checks]


# Routers know ages in whole seconds, so they can be wrong about a prompt that is just being evicted. Only a quarter of
# the requests are hits, and each such prompt moves the sum by 2 %. So SGLang is judged by the wrong requests, too.
GROUPS = [
    Group(cases("vllm"), small_cache_with_events),
    Group(cases("sglang", tolerance=0.15, off_share=0.05), sglang_with_events),
]
