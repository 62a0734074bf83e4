"""What nodes conclude about the batch limit and the speed of real engines."""

from __future__ import annotations

import random
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from harness import client
from harness.case import Case, Group, chat, expect, words
from harness.cases_verdict import CHAT, expect_whole, wait_until_ready
from harness.engines import Setup, llama, vllm
from harness.fleet import Fleet, as_workers, mesh


def counts_of(fleet: Fleet, responses: list[client.Answer]) -> list[int]:
    expect_whole(responses)
    return [sum(one.worker == engine.url for one in responses) for engine in fleet.engines]


def single_slots_are_both_used(fleet: Fleet) -> str:
    """Two clients share a system prompt of 2 KB, which one engine has cached."""
    system = {"role": "system", "content": words(600, random.Random(1))[:2048]}
    with mesh(fleet.setup, as_workers(fleet.engines)) as (router,), ThreadPoolExecutor(2) as pool:
        wait_until_ready([router])

        def ask(number: int) -> client.Answer:
            messages = [system, {"role": "user", "content": f"Question {number}"}]
            return client.ask(router.port, CHAT, chat(messages, 200, stream=True))

        ask(-1)
        responses = [one for turn in range(10) for one in pool.map(ask, (2 * turn, 2 * turn + 1))]
    counts = counts_of(fleet, responses)
    expect(counts == [10, 10], f"the engines got {counts}")
    return f"{counts} requests, median TTFT {statistics.median(one.token_at_s[0] for one in responses):.2f} s"


def stream_interval_changes_no_share(fleet: Fleet) -> str:
    """The streams have no token counts. The run outlasts both verdicts on a slow engine."""
    responses: list[client.Answer] = []
    with mesh(fleet.setup, as_workers(fleet.engines)) as (router,), ThreadPoolExecutor(12) as pool:
        wait_until_ready([router])
        end = time.monotonic() + 45

        def keep_asking(seed: int) -> None:
            draw = random.Random(seed)
            while time.monotonic() < end or len(responses) < 200:
                messages = [{"role": "user", "content": words(20, draw)}]
                responses.append(client.ask(router.port, CHAT, chat(messages, 60, stream=True)))

        list(pool.map(keep_asking, range(12)))
        counts = counts_of(fleet, responses)
        expect("worker.slow" not in router.program.text(), f"an engine was called slow; they got {counts}")
    events = max(len(one.token_at_s) for one in responses if one.worker == fleet.engines[0].url)
    expect(events <= 10, f"the first engine sent {events} events in a stream")
    expect(0.25 < counts[0] / len(responses) < 0.42, f"the engines got {counts}")
    return f"{counts} requests; the first engine sent 60 tokens in {events} events"


def single_slots(setup: Setup) -> Fleet:
    return Fleet(setup, "single-slots", [llama(setup, f"single-slot-{i}", "--parallel", "1") for i in (1, 2)], nodes=0)


def stream_intervals(setup: Setup) -> Fleet:
    engines = [vllm(setup, f"interval-{i}", "--stream-interval", tokens) for i, tokens in enumerate(("10", "1", "1"))]
    return Fleet(setup, "stream-intervals", engines, nodes=0)


GROUPS = [
    Group([Case("llama_speed_single_slots_are_both_used", single_slots_are_both_used)], single_slots),
    Group([Case("vllm_speed_stream_interval_changes_no_share", stream_interval_changes_no_share)], stream_intervals),
]
