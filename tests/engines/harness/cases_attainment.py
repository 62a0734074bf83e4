"""The attainment of a TTFT target agrees with the times that clients measure at a real engine."""

from __future__ import annotations

import random
import time
from http.client import HTTPResponse

from harness import client, fleets
from harness.case import Case, Group, chat, expect, words
from harness.fleet import Fleet, as_workers, mesh
from launcher.process import wait_for

METRIC = "gv_ttft_target_requests_total"
SHORT_WORDS, LONG_WORDS = 5, 1500
PAIRS = 6


def await_token(response: HTTPResponse) -> None:
    """The head and the chunk with the role can come before the prefill."""
    for line in response:
        if b'"content":"' in line and b'"content":""' not in line:
            return
    expect(False, f"status {response.status}, and no token")


def measure_ttft_s(port: int, word_count: int, seed: int) -> float:
    body = chat([{"role": "user", "content": words(word_count, random.Random(seed))}], 8, stream=True)
    began = time.monotonic()
    connection = client.request(port, "/v1/chat/completions", body)
    try:
        response = connection.getresponse()
        await_token(response)
        ttft_s = time.monotonic() - began
        response.read()
        return ttft_s
    finally:
        connection.close()


def attainment_agrees_with_clients(fleet: Fleet) -> str:
    """The target is a third of a long prefill on this machine, so that only short prompts meet it."""
    target_s = round(min(measure_ttft_s(fleet.engines[0].port, LONG_WORDS, seed) for seed in (100, 101)) / 3, 3)
    with mesh(fleet.setup, [*as_workers(fleet.engines), "--ttft-target-secs", str(target_s)]) as (router,):
        times_s = [
            measure_ttft_s(router.port, count, seed) for seed, count in enumerate([SHORT_WORDS, LONG_WORDS] * PAIRS)
        ]
        wait_for("all requests are counted", lambda: client.metric(router.admin_port, METRIC) == len(times_s), 30)
        met = client.metric(router.admin_port, METRIC, result="met")
    # A client's time includes its own delays, so it is a little longer than the node's.
    least, most = (sum(ttft_s <= target_s * factor for ttft_s in times_s) for factor in (1, 1.5))
    said = f"{met:.0f} of {len(times_s)} requests met {target_s} s by the node, and {least} by their clients"
    expect(least <= met <= most and 0 < met < len(times_s), f"{said}: {times_s}")
    return said


GROUPS = [Group([Case("llama_attainment_agrees_with_clients", attainment_agrees_with_clients)], fleets.one_llama)]
