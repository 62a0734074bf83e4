"""How long an idle engine takes, beside what a node expects of it from the load that it has seen."""

import asyncio
import json
import random
from statistics import median
from urllib.parse import urlsplit

from launcher.cluster import Node
from launcher.loopback import fetch

from ..run import BenchmarkError
from .figures import Request
from .fleets.engines import Engines
from .workloads.client import Client, message
from .workloads.senders import Writer

PROMPT_TOKENS = (4000, 30_000, 100_000)
TURN_TOKENS, OUTPUT_TOKENS = 1000, 50
ROUNDS = 3

Times = dict[str, list[float]]  # the measured and the expected milliseconds, by the title of the work


def _titles(tokens: int) -> tuple[str, ...]:
    return (
        f"TTFT of a new prompt of {tokens:,} tokens",
        f"TTFT of {TURN_TOKENS:,} more tokens behind {tokens:,} cached ones",
        f"time per output token behind {tokens:,}",
    )


def _prompt(tokens: int) -> bytes:
    """No cache has it, whatever ran before."""
    return message("user", Writer().text(random.Random(), tokens))


def _expected_ms(model: str, node: Node, tokens: int) -> tuple[float, ...]:
    """The time for a turn is what it adds to the prefill of the whole prompt."""

    def expected(count: int) -> dict[str, float]:
        body = {"model": model, "messages": [json.loads(_prompt(count))]}
        explanation = json.loads(fetch(node.admin_port, "/grapevine/v1/explain", body, node.operator_key()))
        return dict(explanation["legs"][0]["candidates"][0])

    first, longer = expected(tokens), expected(tokens + TURN_TOKENS)
    return first["prefill_ms"], longer["prefill_ms"] - first["prefill_ms"], first["output_token_ms"]


async def _measured_ms(client: Client, tokens: int) -> tuple[float, ...]:
    async def send(messages: list[bytes]) -> Request:
        if await client.chat(messages, OUTPUT_TOKENS) is None:
            raise BenchmarkError(f"the idle engine failed a request: {client.requests[-1].failure}")
        return client.requests[-1]

    prompt = _prompt(tokens)
    first, turn = await send([prompt]), await send([prompt, _prompt(TURN_TOKENS)])
    assert first.first_at and first.ended_at
    token_s = (first.ended_at - first.first_at) / max(1, first.output_tokens - 1)
    return 1000 * first.wait_s(), 1000 * turn.wait_s(), 1000 * token_s


def compare_times(engines: Engines, node: Node, sizes: tuple[int, ...] = PROMPT_TOKENS) -> Times:
    """The node is asked first, and the requests pass it by, so it learns nothing from them."""
    expected = {tokens: _expected_ms(engines.model, node, tokens) for tokens in sizes}
    client, times = Client([urlsplit(engines.urls[0]).port or 0], model=engines.model), {}
    for tokens in sizes:
        rounds = [asyncio.run(_measured_ms(client, tokens)) for _ in range(ROUNDS)]
        for title, expected_ms, *measured_ms in zip(_titles(tokens), expected[tokens], *rounds, strict=True):
            times[title] = [median(measured_ms), expected_ms]
    return times
