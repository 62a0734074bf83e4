"""Does mockworker keep the time of a real engine under load?

The pace of a vLLM is measured, mockworker is given it, and both get the same loads.
"""

from __future__ import annotations

import random
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from harness import client, fleets
from harness.case import Case, Group, at_once, chat, expect, words
from harness.engines import MODEL
from harness.fleet import Fleet
from launcher.cluster import start_engines
from launcher.process import Processes

FACTOR = 1.5
PROBES = 16  # as many as the engine runs at a time


@dataclass
class Load:
    """What a load was like: medians of all its streams, and its length."""

    first_token_s: float
    between_tokens_s: float
    total_s: float

    def __str__(self) -> str:
        times = f"first token {self.first_token_s * 1e3:.0f} ms, between tokens {self.between_tokens_s * 1e3:.1f} ms"
        return f"{times}, all done in {self.total_s:.1f} s"


def run(port: int, clients: int, requests: int, body: Callable[[random.Random], dict[str, Any]]) -> Load:
    """`clients` at once, each with `requests` streams one after the other."""
    first: list[float] = []
    gaps: list[float] = []
    salt = random.randrange(1 << 30)  # nothing of an earlier load is cached

    def work(number: int) -> None:
        source = random.Random(salt + number)
        for _ in range(requests):
            question = body(source)
            answer = client.ask(port, "/v1/chat/completions", question | {"stream": True})
            expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
            first.append(answer.token_at_s[0])
            # A busy engine puts several tokens into one event, so gaps between events say nothing.
            gaps.append((answer.token_at_s[-1] - answer.token_at_s[0]) / max(1, question["max_tokens"] - 1))

    began = time.monotonic()
    at_once(clients, work)
    return Load(statistics.median(first), statistics.median(gaps), time.monotonic() - began)


def asking(prompt_words: int, tokens: int, system: str = "") -> Callable[[random.Random], dict[str, Any]]:
    def body(source: random.Random) -> dict[str, Any]:
        messages = [{"role": "system", "content": system}] if system else []
        return chat([*messages, {"role": "user", "content": words(prompt_words, source)}], tokens)

    return body


def pace_of(port: int, context_words: int) -> list[str]:
    """Measure a vLLM, and say the same to mockworker.

    The longer the context, the longer a token takes, and mockworker does not know that. So the pace is
    measured behind as much context as the load has, which is cached by then and delays nobody.
    """
    context = words(context_words, random.Random(context_words))
    run(port, 1, 2, asking(10, 10, context))
    alone = run(port, 1, 3, asking(10, 60, context)).between_tokens_s
    full = run(port, PROBES, 1, asking(10, 100, context)).between_tokens_s
    # Several prompts at once, since a full batch takes longer per token than a single prompt.
    prefill_s = run(port, 4, 2, asking(1000, 1)).total_s
    per_running = max(0.0, (full - alone) / (PROBES - 1))
    step = alone - per_running
    return [
        *("--decode-ms", f"{step * 1e3:.2f}", "--per-running-ms", f"{per_running * 1e3:.3f}"),
        *("--prefill-tps", f"{8 * 1000 / prefill_s:.0f}", "--batch-tokens", "2048"),
    ]


@dataclass
class Plan:
    """A load, and how many words of context its streams have."""

    clients: int
    requests: int
    context_words: int
    body: Callable[[random.Random], dict[str, Any]]


SYSTEM = ("You work for a bicycle shop. Answer briefly. " * 40)[:1650]
PLANS = {
    "a_shared_prompt": Plan(28, 3, 400, asking(10, 60, SYSTEM)),
    "long_prompts": Plan(8, 3, 1200, asking(1200, 30)),
}


def case(name: str) -> Case:
    def check(fleet: Fleet) -> str:
        real = fleet.engines[0]
        plan = PLANS[name]
        pace = pace_of(real.port, plan.context_words)
        flags = f"--model {MODEL} --kind vllm --enable-prompt-tokens-details --max-running {PROBES} --block-tokens 32"
        with Processes(fleet.setup.logs, fleet.setup.programs, own_sessions=True) as group:
            (port,) = start_engines(group, *flags.split(), *pace)
            own = run(real.port, plan.clients, plan.requests, plan.body)
            mocked = run(port, plan.clients, plan.requests, plan.body)
        said = f"vLLM: {own}; mockworker {' '.join(pace)}: {mocked}"
        for field in ("first_token_s", "between_tokens_s", "total_s"):
            factor = getattr(mocked, field) / getattr(own, field)
            expect(1 / FACTOR <= factor <= FACTOR, f"{field} differs by {factor:.2f}; {said}")
        return said

    return Case(f"mockworker_keeps_the_time_of_a_vllm_under_{name}", check)


CASES = [case(name) for name in PLANS]
GROUPS = [Group(CASES, fleets.one_vllm)]
