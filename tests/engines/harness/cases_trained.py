"""What random weights cannot show: answers that make sense, end by themselves, and have words of several tokens."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from harness import cases_answers, cases_continuation, client, streams
from harness.case import Case, Group, expect
from harness.engines import MODEL, Setup, sglang, vllm_trained
from harness.fleet import READY_S, Fleet
from harness.model import download_trained
from launcher.process import wait_for

CHAT = "/v1/chat/completions"
MAX_TOKENS = 100


def asking(text: str) -> dict[str, Any]:
    messages = [{"role": "user", "content": text}]
    return {"model": MODEL, "messages": messages, "max_tokens": MAX_TOKENS, "temperature": 0}


CAPITAL = asking("What is the capital of France?")
STREAM = asking("What is the capital of Australia?") | cases_continuation.STREAM


def trained_vllm(setup: Setup) -> Fleet:
    return Fleet(setup, "vllm-trained", [vllm_trained(setup, "vllm-trained")], nodes=2)


def trained_sglang(setup: Setup) -> Fleet:
    engine = sglang(setup, "sglang-trained", model=download_trained(setup.cache))
    return Fleet(setup, "sglang-trained", [engine], nodes=2)


def answers_sensibly_and_stops(fleet: Fleet) -> str:
    whole = client.ask(fleet.routers[0].port, CHAT, CAPITAL)
    expect(whole.status == 200 and "Paris" in whole.text(), f"status {whole.status}: {whole.body[:300]!r}")
    expect(whole.json()["choices"][0]["finish_reason"] == "stop", f"it did not stop: {whole.body!r}")
    stream = streams.read(CHAT, client.ask(fleet.routers[1].port, CHAT, CAPITAL | cases_continuation.STREAM).body)
    wanted = [streams.Block("text", whole.text())]
    expect((stream.blocks, stream.finish) == (wanted, "stop"), f"{whole.text()!r}, streamed {stream}")
    return repr(whole.text())


def a_second_turn_finds_the_first(fleet: Fleet) -> str:
    """The routers' prediction holds with a real tokenizer and template, too."""
    facts = " ".join(f"Vineyard number {number} has {7 * number} rows of Riesling." for number in range(1, 30))
    body: dict[str, Any] = asking(f"{facts} Which grape grows there?") | {"max_tokens": 20}
    first = client.ask(fleet.routers[0].port, CHAT, body)
    body["messages"] += [{"role": "assistant", "content": first.text()}, {"role": "user", "content": "Is it white?"}]
    before = fleet.total("gv_cached_tokens_predicted_total")
    usage = client.ask(fleet.routers[0].port, CHAT, body).json()["usage"]
    cached = usage["prompt_tokens_details"]["cached_tokens"]
    wait_for("the router counts it", lambda: fleet.total("gv_cached_tokens_predicted_total") > before, READY_S)
    predicted = fleet.total("gv_cached_tokens_predicted_total") - before
    said = f"{predicted:.0f} of {usage['prompt_tokens']} tokens predicted as cached, {cached} reported"
    expect(cached > 0 and abs(predicted - cached) <= 0.2 * cached, said)
    return said


def cases(kind: str) -> list[Case]:
    checks: dict[str, Callable[[Fleet], str]] = {
        "answers_sensibly_and_stops": answers_sensibly_and_stops,
        "a_second_turn_finds_the_first": a_second_turn_finds_the_first,
        "continues_a_chat_to_its_natural_end": functools.partial(cases_continuation.goes_on_after_any_event, STREAM),
    }
    rows = [("chat", CHAT, CAPITAL), ("chat_stream", CHAT, STREAM)]
    return [
        *(cases_answers.case(f"{kind}_trained", row) for row in rows),
        *(Case(f"{kind}_trained_{name}", check) for name, check in checks.items()),
    ]


GROUPS = [Group(cases("vllm"), trained_vllm), Group(cases("sglang"), trained_sglang)]
