"""Paths beside chats and completions: /v1/responses, /v1/messages, /tokenize, and those for all workers."""

from __future__ import annotations

import functools
from typing import Any

from harness import client
from harness.case import Case, Group, chat, expect
from harness.cases_continuation import two_llama, two_sglang, two_vllm
from harness.engines import MODEL
from harness.fleet import Fleet
from launcher.process import wait_for

QUESTION = [{"role": "user", "content": "Which worker?"}]
MESSAGE = {"model": MODEL, "messages": QUESTION, "max_tokens": 20, "temperature": 0}
RESPONSE = {"model": MODEL, "input": "Which worker?", "max_output_tokens": 20, "temperature": 0}
ROWS: dict[str, tuple[str, dict[str, Any]]] = {
    "a_message": ("/v1/messages", MESSAGE),
    "a_streamed_message": ("/v1/messages", MESSAGE | {"stream": True}),
    "a_count_of_tokens": ("/v1/messages/count_tokens", {"model": MODEL, "messages": QUESTION}),
    "a_response": ("/v1/responses", RESPONSE),
    "a_streamed_response": ("/v1/responses", RESPONSE | {"stream": True}),
    "tokenize": ("/tokenize", {"model": MODEL, "prompt": "Which worker?", "content": "Which worker?"}),
    "detokenize": ("/detokenize", {"model": MODEL, "tokens": [300, 301]}),
}


def texts(value: Any) -> str:
    """All members named "text", joined."""
    if isinstance(value, dict):
        return value["text"] if isinstance(value.get("text"), str) else texts(list(value.values()))
    return "".join(map(texts, value)) if isinstance(value, list) else ""


def said(port: int, path: str, body: dict[str, Any]) -> Any:
    """The text of an answer, or all of it if it has none."""
    answer = client.ask(port, path, body)
    expect(answer.status == 200, f"status {answer.status} at port {port}: {answer.body[:300]!r}")
    value = answer.events() if body.get("stream") else answer.json()
    return texts(value) or value


def equals_the_engines_own(path: str, body: dict[str, Any], fleet: Fleet) -> str:
    own = said(fleet.engines[0].port, path, body)
    for router in fleet.routers:
        routed = said(router.port, path, body)
        expect(routed == own, f"the engine says {own!r}, through the router {routed!r}")
    return repr(own)[:60]


def an_adapter_reaches_all_workers(fleet: Fleet) -> str:
    adapter = {"lora_name": "everywhere", "lora_path": str(fleet.setup.models / "adapter")}
    body = chat(QUESTION, 2) | {"model": "everywhere"}
    ports = [engine.port for engine in fleet.engines] + [router.port for router in fleet.routers]

    def all_answer(status: int) -> bool:
        return all(client.ask(port, "/v1/chat/completions", body).status == status for port in ports)

    said(fleet.routers[0].port, "/v1/load_lora_adapter", adapter)
    expect(all_answer(200), "not all engines and routers serve the adapter at once")
    said(fleet.routers[1].port, "/v1/unload_lora_adapter", {"lora_name": "everywhere"})
    wait_for("all engines and routers refuse the adapter", lambda: all_answer(404), 60)
    return "served by all at once"


def cases(kind: str) -> list[Case]:
    rows = [Case(f"{kind}_path_{name}", functools.partial(equals_the_engines_own, *row)) for name, row in ROWS.items()]
    return rows + ([Case("vllm_path_for_all_workers", an_adapter_reaches_all_workers)] if kind == "vllm" else [])


GROUPS = [Group(cases("vllm"), two_vllm), Group(cases("sglang"), two_sglang), Group(cases("llama"), two_llama)]
