"""Conversations stay where their cache is, shared prompts are spread, and predictions come true."""

from __future__ import annotations

import collections
import itertools
import random
import time

from harness import client, fleets
from harness.case import LONG, SHORT, Case, Group, at_once, chat, expect, words
from harness.engines import Setup, vllm
from harness.fleet import Fleet

FALSE_WARNINGS = ["its cache was emptied", "is its prefix caching off?"]
CLIENTS = 28
SHARED_S = 60.0
# Nodes evict no entry that is younger than 10 s, and a fast machine sends a round of prompts in less.
EVICTABLE_AFTER_S = 11.0
# Two clients with this pause send at most 50 prompts in that time. Half of them miss, and the two small caches hold 29.
PRESSURE_PAUSE_S = 0.4


def converse(fleet: Fleet, number: int, turns: int, choices: list[str] = SHORT) -> list[str]:
    """One conversation of growing prompts, each turn through another router. Returns the engine of each turn."""
    source = random.Random(number)
    messages = [{"role": "system", "content": f"Conversation {number}. " + words(200, source, choices)}]
    workers = []
    for turn in range(turns):
        messages.append({"role": "user", "content": words(40, source, choices)})
        router = fleet.routers[(number + turn) % len(fleet.routers)]
        answer = client.ask(router.port, "/v1/chat/completions", chat(messages, 40))
        expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
        messages.append({"role": "assistant", "content": answer.text()})
        workers.append(answer.worker)
    return workers


def converse_at_once(
    fleet: Fleet, numbers: range, turns: int, width: int, choices: list[str] = SHORT
) -> list[list[str]]:
    """Conversations by their number, `width` of them at a time. Returns the engines of each."""
    workers: list[list[str]] = []

    def work(column: int) -> None:
        for number in numbers[column::width]:
            workers.append(converse(fleet, number, turns, choices))

    at_once(width, work)
    return workers


def conversations_stay_on_their_engine(fleet: Fleet) -> str:
    """Eight conversations of six turns, four at a time."""
    turns = converse_at_once(fleet, range(8), 6, width=4)
    moved = sum(a != b for workers in turns for a, b in itertools.pairwise(workers))
    begun = collections.Counter(workers[0] for workers in turns)
    expect(moved == 0, f"{moved} of {len(turns) * 5} turns went to another engine")
    expect(len(begun) == len(fleet.engines), f"all conversations began on one engine: {dict(begun)}")
    return f"0 of {len(turns) * 5} turns moved; begun on {sorted(begun.values())}"


def shared_prompt_is_spread(fleet: Fleet) -> str:
    """28 clients with one system prompt of 1,650 bytes and short questions, answers of 150 tokens."""
    system = ("You work for a bicycle shop. Answer briefly. " * 40)[:1650]
    count: collections.Counter[str] = collections.Counter()
    end = time.monotonic() + SHARED_S

    def work(number: int) -> None:
        source = random.Random(number)
        asked = 0
        while time.monotonic() < end:
            asked += 1
            question = f"Customer {number}, question {asked}: {words(8, source)}"
            messages = [{"role": "system", "content": system}, {"role": "user", "content": question}]
            router = fleet.routers[(number + asked) % len(fleet.routers)]
            answer = client.ask(router.port, "/v1/chat/completions", chat(messages, 150))
            expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
            count[answer.worker] += 1

    at_once(CLIENTS, work)
    shares = sorted(count[engine.url] for engine in fleet.engines)
    mean = sum(shares) / len(shares)
    expect(mean / 2 <= shares[0] and shares[-1] <= 1.5 * mean, f"requests per engine: {shares}")
    return f"requests per engine: {shares}"


class Forecast:
    """Tokens that routers predicted as cached and that engines reported, since this object was made."""

    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        self.before = self.read()
        self.log_bytes = len(fleet.log())

    def read(self) -> tuple[float, float]:
        names = ("gv_cached_tokens_predicted_total", "gv_cached_tokens_reported_total")
        return self.fleet.total(names[0]), self.fleet.total(names[1])

    def judge(self, tolerance: float) -> str:
        now = self.read()
        predicted, reported = now[0] - self.before[0], now[1] - self.before[1]
        said = f"{predicted:.0f} tokens predicted as cached, {reported:.0f} reported"
        expect(reported > 0, f"{said}: nothing to compare")
        said += f" ({predicted / reported - 1:+.0%})"
        expect(abs(predicted - reported) <= tolerance * reported, said)
        log = self.fleet.log()[self.log_bytes :]
        warnings = [text for text in FALSE_WARNINGS if text in log]
        expect(not warnings, f"{said}; false warnings: {warnings}")
        return said


def predictions_come_true(fleet: Fleet) -> str:
    """Ten conversations of eight turns, two at a time, in caches with room for all."""
    forecast = Forecast(fleet)
    converse_at_once(fleet, range(100, 110), 8, width=2)
    return forecast.judge(0.10)


def predictions_come_true_for_long_words(fleet: Fleet) -> str:
    """The same with questions of 6 bytes a token, as technical texts have them."""
    forecast = Forecast(fleet)
    converse_at_once(fleet, range(110, 120), 8, width=2, choices=LONG)
    return forecast.judge(0.10)


def ask_prompts(fleet: Fleet, order: list[int], pause_s: float = 0) -> None:
    """Prompts of some 560 tokens by number, two at a time."""

    def work(half: int) -> None:
        for place in range(half, len(order), 2):
            prompt = f"Document {order[place]}. " + words(550, random.Random(order[place]))
            messages = [{"role": "user", "content": prompt}]
            router = fleet.routers[place % len(fleet.routers)]
            answer = client.ask(router.port, "/v1/chat/completions", chat(messages, 4))
            expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
            time.sleep(pause_s)

    at_once(2, work)


def predictions_come_true_under_cache_pressure(fleet: Fleet) -> str:
    """117 prompts, four times what the caches hold; some are asked for far more often than others."""
    source = random.Random(5)
    numbers = range(117)
    order = source.choices(numbers, [1 / (number + 1) for number in numbers], k=500)
    ask_prompts(fleet, order[:200], PRESSURE_PAUSE_S)  # caches are full from here on
    forecast = Forecast(fleet)
    ask_prompts(fleet, order[200:], PRESSURE_PAUSE_S)
    return forecast.judge(0.20)


def prompts_in_rotation_are_not_predicted(fleet: Fleet) -> str:
    """Each prompt returns after all others, when the engines have long dropped it."""
    before = fleet.total("gv_cached_tokens_predicted_total")
    log_bytes = len(fleet.log())
    for _ in range(3):
        ask_prompts(fleet, list(range(200, 317)))
        time.sleep(EVICTABLE_AFTER_S)
    predicted = fleet.total("gv_cached_tokens_predicted_total") - before
    sent = 117 * 2 * 560
    said = f"{predicted:.0f} of {sent} repeated tokens predicted as cached"
    expect(predicted <= 0.2 * sent, said)
    log = fleet.log()[log_bytes:]
    warnings = [text for text in FALSE_WARNINGS if text in log]
    expect(not warnings, f"{said}; false warnings: {warnings}")
    return said


ROOMY = [
    conversations_stay_on_their_engine,
    predictions_come_true,
    predictions_come_true_for_long_words,
    shared_prompt_is_spread,
]
TIGHT = [predictions_come_true_under_cache_pressure, prompts_in_rotation_are_not_predicted]


def cases(kind: str, *, has_room: bool = True) -> list[Case]:
    return [Case(f"{kind}_{check.__name__}", check) for check in (ROOMY if has_room else TIGHT)]


def two_small_caches(setup: Setup) -> Fleet:
    """8,192 tokens each."""
    small = ["--num-gpu-blocks-override", "256", "--max-model-len", "4096"]
    return Fleet(setup, "small", [vllm(setup, f"vllm-small-{i}", *small) for i in (1, 2)])


GROUPS = [
    Group(cases("vllm"), fleets.two_vllm),
    Group(cases("sglang"), fleets.two_sglang),
    Group(cases("vllm", has_room=False), two_small_caches),
]
