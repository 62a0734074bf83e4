"""What comes through a router equals what the engine says itself, ids and times apart."""

from __future__ import annotations

import math
from typing import Any

from harness import client, fleets
from harness.case import Case, Group, chat, expect
from harness.engines import MODEL
from harness.fleet import Fleet

# Different in each answer of one engine, too.
VOLATILE = {"id", "created", "created_at", "timings", "cached_tokens", "created_cache_tokens", "request_id"}
VOLATILE |= {"total_duration", "load_duration", "prompt_eval_duration", "eval_duration"}
# Of the `meta_info` of /generate. Most other fields are times, and which of them are there varies, too.
META_INFO = ("finish_reason", "prompt_tokens", "completion_tokens", "weight_version")
# The router answers these itself, in its own words.
STATUS_ONLY = {"unknown_model"}

QUESTION = [
    {"role": "system", "content": "You explain how a worker is chosen."},
    {"role": "user", "content": "Which worker gets the next request?"},
]
STEADY = {"temperature": 0}
USAGE = {"stream_options": {"include_usage": True}}

Row = tuple[str, str, Any]

COMMON: list[Row] = [
    ("chat", "/v1/chat/completions", chat(QUESTION, 20, **STEADY)),
    ("chat_stream", "/v1/chat/completions", chat(QUESTION, 20, stream=True, **STEADY)),
    ("chat_stream_with_usage", "/v1/chat/completions", chat(QUESTION, 20, stream=True, **STEADY, **USAGE)),
    ("completion", "/v1/completions", {"model": MODEL, "prompt": "The worker", "max_tokens": 12} | STEADY),
    (
        "completion_stream",
        "/v1/completions",
        {"model": MODEL, "prompt": "The", "max_tokens": 9, "stream": True} | STEADY,
    ),
    ("token_ids", "/v1/completions", {"model": MODEL, "prompt": [300, 301, 302, 900], "max_tokens": 8} | STEADY),
    ("wrong_type", "/v1/chat/completions", {"model": MODEL, "messages": "hi"}),
    ("no_messages", "/v1/chat/completions", {"model": MODEL}),
    ("models", "/v1/models", None),
]

VLLM: list[Row] = [
    (
        "answer_token_ids",
        "/v1/completions",
        {"model": MODEL, "prompt": "The", "max_tokens": 8, "return_token_ids": True} | STEADY,
    ),
    ("two_samples", "/v1/completions", {"model": MODEL, "prompt": "The", "max_tokens": 8, "n": 2, "seed": 7}),
    ("logprobs", "/v1/completions", {"model": MODEL, "prompt": "The", "max_tokens": 4, "logprobs": 2} | STEADY),
    ("batch_of_prompts", "/v1/completions", {"model": MODEL, "prompt": ["The", "A"], "max_tokens": 4} | STEADY),
    ("value_out_of_range", "/v1/chat/completions", chat(QUESTION, 5, temperature=-1)),
    ("prompt_too_long", "/v1/completions", {"model": MODEL, "prompt": [300] * 9000, "max_tokens": 8}),
    ("unknown_model", "/v1/chat/completions", chat(QUESTION, 5) | {"model": "nobody"}),
    ("tokenize", "/tokenize", {"model": MODEL, "prompt": "Which worker?"}),
    ("responses", "/v1/responses", {"model": MODEL, "input": "Which worker?", "max_output_tokens": 8} | STEADY),
]

GENERATE = {"text": "The worker", "sampling_params": {"max_new_tokens": 8, "temperature": 0}}
SGLANG: list[Row] = [
    ("generate", "/generate", GENERATE),
    ("generate_stream", "/generate", GENERATE | {"stream": True}),
    ("generate_from_token_ids", "/generate", {"input_ids": [300, 301], "sampling_params": GENERATE["sampling_params"]}),
    ("generate_batch", "/generate", GENERATE | {"text": ["The", "A"]}),
    *(row for row in VLLM if row[0] in ("logprobs", "batch_of_prompts", "value_out_of_range", "prompt_too_long")),
]
OLLAMA: list[Row] = [
    (
        "native_chat",
        "/api/chat",
        {"model": MODEL, "messages": QUESTION, "stream": False, "options": {"num_predict": 8} | STEADY},
    ),
]
ROWS = {"vllm": COMMON + VLLM, "sglang": COMMON + SGLANG, "llama": COMMON, "ollama": COMMON + OLLAMA}
# SGLang's complaint about missing messages quotes the request, to which the router of a pair has added fields.
PAIR_ROWS = [row for row in COMMON + SGLANG if row[0] != "no_messages"]


def stable(value: Any) -> Any:
    """`value` without what differs from answer to answer."""
    if isinstance(value, dict):
        if "meta_info" in value:
            value = value | {"meta_info": {key: value["meta_info"][key] for key in META_INFO}}
        return {key: stable(inner) for key, inner in value.items() if key not in VOLATILE}
    if isinstance(value, list):
        return [stable(inner) for inner in value]
    return value


def merged(answer: client.Answer) -> dict[str, Any]:
    """A stream as a whole: an engine puts several tokens into one event when it is busy."""
    events = [event for event in answer.events() if event != "[DONE]"]
    choices = [choice for event in events for choice in event.get("choices", [])]
    return {
        "text": answer.text() or (events[-1].get("text") if events else ""),  # each event of /generate has all so far
        "fields": sorted({key for event in events for key in event}),
        "reasons": [choice["finish_reason"] for choice in choices if choice.get("finish_reason")],
        "usage": [event["usage"] for event in events if event.get("usage")],
        "is_done": answer.events()[-1] == "[DONE]",
    }


def content(answer: client.Answer) -> Any:
    if answer.headers.get("content-type", "").startswith("text/event-stream"):
        return stable(merged(answer))
    value = answer.json()
    # Of a list of models the entries count: what else is in it tells of one engine, and the router speaks for all.
    return stable(value["data"] if isinstance(value, dict) and value.get("object") == "list" else value)


def difference(own: Any, routed: Any, path: str = "") -> str:
    """Where two values differ first."""
    if type(own) is type(routed) and isinstance(own, dict | list):
        if isinstance(own, dict):
            if own.keys() != routed.keys():
                return f"{path}: fields {sorted(own.keys() ^ routed.keys())} on one side only"
            pairs = [(key, own[key], routed[key]) for key in own]
        else:
            if len(own) != len(routed):
                return f"{path}: {len(own)} entries, {len(routed)} through the router"
            pairs = [(str(i), a, b) for i, (a, b) in enumerate(zip(own, routed, strict=True))]
        return next((found for key, a, b in pairs if (found := difference(a, b, f"{path}/{key}"))), "")
    if isinstance(own, float) and isinstance(routed, float) and math.isclose(own, routed, abs_tol=1e-4):
        return ""  # log-probabilities depend in their last digits on what was cached
    return "" if own == routed else f"{path}: {own!r}, through the router {routed!r}"


def case(kind: str, row: Row, *, quick: bool = False) -> Case:
    name, path, body = row

    def check(fleet: Fleet) -> str:
        own = client.ask((fleet.reference or fleet.engines[0]).port, path, body)
        for router in fleet.routers:
            routed = client.ask(router.port, path, body)
            expect(
                own.status == routed.status,
                f"status {own.status}, through the router {routed.status}: {routed.body[:300]!r}",
            )
            found = "" if name in STATUS_ONLY else difference(content(own), content(routed))
            expect(not found, found)
        return str(own.status)

    return Case(f"{kind}_{name}_equals_the_engines_own", check, quick)


def cases(kind: str) -> list[Case]:
    return [case(kind, row, quick=True) for row in ROWS[kind]]


GROUPS = [
    Group(cases("vllm"), fleets.one_vllm),
    Group(cases("sglang"), fleets.one_sglang),
    Group(cases("llama"), fleets.one_llama),
    Group(cases("ollama"), fleets.one_ollama),
    Group([case("sglang_pair", row, quick=True) for row in PAIR_ROWS], fleets.sglang_pair),
]
