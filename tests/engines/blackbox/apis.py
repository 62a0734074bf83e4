"""Requests in each API, and the shape of an answer: a line that is the same for every model and speed.

200 role text+finish:length usage [DONE]     a stream; "+" joins what one event has
503 error(503 "Service Unavailable" The engine is currently busy and)
200 response.created ...                     "..." is an answer that is still open; "cut" one that broke off
"""

from __future__ import annotations

import itertools
import json
import re
from dataclasses import dataclass
from typing import Any

from blackbox.call import Call

PATHS = {
    "chat": "/v1/chat/completions",
    "completions": "/v1/completions",
    "generate": "/generate",
    "messages": "/v1/messages",
    "responses": "/v1/responses",
}
MESSAGE_WORDS = 6  # of an error's message that are compared


@dataclass(frozen=True)
class Form:
    """One way to ask."""

    api: str
    is_stream: bool

    def __str__(self) -> str:
        return f"{self.api} {'stream' if self.is_stream else 'whole'}"

    def body(self, model: str, prompt: str, tokens: int) -> dict[str, Any]:
        if self.api == "generate":
            return {"text": prompt, "stream": self.is_stream, "sampling_params": {"max_new_tokens": tokens}}
        body: dict[str, Any] = {"model": model, "stream": self.is_stream}
        if self.api == "responses":
            return body | {"input": prompt, "max_output_tokens": tokens}
        if self.is_stream and self.api != "messages":
            body["stream_options"] = {"include_usage": True}
        if self.api == "completions":
            return body | {"prompt": prompt, "max_tokens": tokens}
        return body | {"messages": [{"role": "user", "content": prompt}], "max_tokens": tokens}


def data_of(event: str) -> Any:
    """The JSON of an event, or its text if that is not JSON."""
    text = event.partition("data: ")[2] if event.startswith(("data: ", "event: ")) else event
    try:
        return json.loads(text)
    except ValueError:
        return text.strip()


def gist(message: object) -> str:
    return re.sub(r"\d+", "N", " ".join(str(message).split()[:MESSAGE_WORDS]))


def error_label(name: str, error: Any) -> str:
    if not isinstance(error, dict):
        return f"{name}({gist(error)})"
    parts = [str(error["code"])] if error.get("code") is not None else []
    parts += [f'"{error["type"]}"'] if error.get("type") is not None else []
    return f"{name}({' '.join([*parts, gist(error.get('message'))])})"


def choice_labels(data: dict[str, Any]) -> list[str]:
    labels = []
    for choice in data["choices"] or []:
        said = choice.get("delta") or choice.get("message") or {}
        labels += ["role"] if said.get("role") else []
        labels += ["text"] if said.get("content") or choice.get("text") else []
        labels += [f"finish:{choice['finish_reason']}"] if choice.get("finish_reason") else []
    return labels + (["usage"] if data.get("usage") else [])


def generate_labels(data: dict[str, Any]) -> list[str]:
    labels = ["text"] if data["text"] else []
    if reason := data["meta_info"]["finish_reason"]:
        why = [str(reason["status_code"])] if reason.get("status_code") else []
        why += [gist(reason["message"])] if reason.get("message") else []
        labels.append(f"finish:{reason['type']}" + (f"({' '.join(why)})" if why else ""))
    return labels


def response_labels(response: dict[str, Any]) -> list[str]:
    has_text = any(part.get("text") for item in response.get("output") or [] for part in item.get("content") or [])
    labels = [*(["text"] if has_text else []), f"status:{response.get('status')}"]
    return labels + ([error_label("error", response["error"])] if response.get("error") else [])


def stop_label(holder: dict[str, Any]) -> str:
    return f"stop:{holder.get('stop_reason', 'absent') or 'null'}"


def typed_labels(data: dict[str, Any]) -> list[str]:
    """Of /v1/messages and /v1/responses, whose objects name their type."""
    kind: str = data["type"]
    if kind in ("content_block_delta", "response.output_text.delta"):
        return ["text"]
    if kind == "message":
        return [*(["text"] if any(part.get("text") for part in data["content"] or []) else []), stop_label(data)]
    if kind == "message_delta":
        return [stop_label(data["delta"])]
    if kind in ("response.completed", "response.incomplete", "response.failed"):
        return [kind, *(label for label in response_labels(data["response"]) if label != "text")]
    return [kind.removeprefix("response.") if kind.count(".") > 1 else kind]


def labels_of(data: Any) -> list[str]:
    """What one event, or a whole answer, says. Errors are named by their envelope."""
    if not isinstance(data, dict):
        return [gist(data)]
    if data.get("object") == "response":
        return response_labels(data)
    if data.get("object") == "error":
        return [error_label("flat_error", data)]
    if "error" in data:
        return [error_label("typed_error" if data.get("type") == "error" else "error", data["error"])]
    if "choices" in data:
        return choice_labels(data)
    if "meta_info" in data:
        return generate_labels(data)
    return typed_labels(data) if "type" in data else [f"json({' '.join(sorted(data))})"]


def stream_labels(events: list[str]) -> list[str]:
    """A busy engine puts several tokens, or tokens and an abort, into one event. The result does not show that."""
    shown: list[str] = []
    has_role = False
    for event in events:
        labels = [label for label in labels_of(data_of(event)) if label != "role" or not has_role]
        has_role = has_role or "role" in labels
        is_abort = any(label.startswith("finish:abort") for label in labels)
        shown += labels if is_abort else ["+".join(labels)] if labels else []
    shown = [label for label, _ in itertools.groupby(shown)]
    return [a for a, b in itertools.pairwise([*shown, ""]) if not (a == "text" and b.startswith("text+"))]


def shape(call: Call, *, with_comments: bool = False) -> str:
    """Comments come whenever an engine is slow, so they count only where that is certain."""
    has_ended = call.ended.is_set()  # read first: nothing is added after it
    parts = [] if call.status is None else [str(call.status)]
    parts += ["retry-after"] if "retry-after" in call.headers else []
    if call.is_stream:
        parts += stream_labels([event for event in call.events[:] if with_comments or not event.startswith(":")])
    elif has_ended and call.body:
        parts += [label for line in documents(call.body) for label in labels_of(line)]
    return " ".join(parts + (["..."] if not has_ended else ["cut"] if call.is_cut else []))


def documents(body: str) -> list[Any]:
    try:
        return [json.loads(body)]
    except ValueError:
        return [data_of(line) for line in body.splitlines() if line]


@dataclass
class Usage:
    """The last token counts that an answer has; None: it has no such count."""

    prompt: int | None = None
    output: int | None = None
    cached: int | None = None


def usage_of(call: Call) -> Usage:
    usage = Usage()
    for data in map(data_of, call.events) if call.is_stream else documents(call.body):
        if not isinstance(data, dict):
            continue
        holder = data.get("response") or data.get("message") or data
        counts = holder.get("usage") or holder.get("meta_info") or {}
        details = counts.get("prompt_tokens_details") or counts.get("input_tokens_details") or counts
        usage.cached = details.get("cached_tokens", counts.get("cache_read_input_tokens", usage.cached))
        usage.output = counts.get("completion_tokens", counts.get("output_tokens", usage.output))
        if (prompt := counts.get("prompt_tokens", counts.get("input_tokens"))) is not None:
            # Anthropic's input tokens are only those that were neither read from the cache nor written to it.
            usage.prompt = prompt + sum(counts.get(f"cache_{how}_input_tokens") or 0 for how in ("read", "creation"))
    return usage
