"""Requests of each API, and streamed responses to them with the members that vLLM 0.32 sends."""

import itertools
import json
from dataclasses import dataclass
from typing import Any

Json = dict[str, Any]

PATHS = {
    "completions": "/v1/completions",
    "chat": "/v1/chat/completions",
    "messages": "/v1/messages",
    "responses": "/v1/responses",
}
WORDS = (" the", " answer", " of", " a", " model", ",", " token", " by", " token", ".\n")
PROMPT_TOKENS = 500


@dataclass(frozen=True)
class Response:
    """Its events: those before the tokens, one for each token, and those after them."""

    opening: bytes
    tokens: list[bytes]
    closing: bytes

    def whole(self) -> bytes:
        return b"".join([self.opening, *self.tokens, self.closing])


def request(api: str, number: int) -> bytes:
    """About 2 KB."""
    prompt = f"{number} " + "Some words, and then some more of them. " * 50
    messages = [{"role": "user", "content": prompt}]
    own: dict[str, Json] = {
        "completions": {"prompt": prompt, "max_tokens": 100_000},
        "chat": {"messages": messages},
        "messages": {"messages": messages, "max_tokens": 100_000},
        "responses": {"input": messages, "store": False},
    }
    return json.dumps({"model": "bench", "stream": True} | own[api]).encode()


def _event(data: Json) -> bytes:
    name = f"event: {data['type']}\n" if "type" in data else ""
    return f"{name}data: {json.dumps(data, separators=(',', ':'))}\n\n".encode()


def _encoded(opening: list[Json], tokens: list[Json], closing: list[Json], end: bytes = b"") -> Response:
    return Response(b"".join(map(_event, opening)), list(map(_event, tokens)), b"".join(map(_event, closing)) + end)


def _chunk(kind: str, output: Json, finish: str | None = None) -> Json:
    choice = {"index": 0} | output | {"logprobs": None, "finish_reason": finish, "token_ids": None}
    return {"id": "cmpl-8f4eeed54d48bef7", "object": kind, "created": 1798310812, "model": "bench", "choices": [choice]}


def _completion(pieces: list[str], _: bool) -> Response:
    tokens = [_chunk("text_completion", {"text": piece}) for piece in pieces]
    return _encoded([], tokens, [_chunk("text_completion", {"text": ""}, "stop")], b"data: [DONE]\n\n")


def _chat(pieces: list[str], is_call: bool) -> Response:
    def chunk(delta: Json, finish: str | None = None) -> Json:
        return _chunk("chat.completion.chunk", {"delta": delta}, finish)

    def call(**members: object) -> Json:
        return chunk({"content": None, "tool_calls": [{"index": 0} | members]})

    opening = [chunk({"role": "assistant", "content": ""})]
    if is_call:
        opening.append(call(id="chatcmpl-tool-ba8cda72b564cd38", type="function", function={"name": "write"}))
    tokens = [call(function={"arguments": piece}) if is_call else chunk({"content": piece}) for piece in pieces]
    return _encoded(opening, tokens, [chunk({}, "tool_calls" if is_call else "stop")], b"data: [DONE]\n\n")


def _messages(pieces: list[str], is_call: bool) -> Response:
    message: Json = {"id": "chatcmpl-b29f77346362ed88", "type": "message", "role": "assistant", "content": []}
    message |= {"model": "bench", "stop_reason": None, "usage": {"input_tokens": PROMPT_TOKENS, "output_tokens": 0}}
    call: Json = {"type": "tool_use", "id": "chatcmpl-tool-a62346f10cc88d69", "name": "write", "input": {}}
    block = call if is_call else {"type": "text", "text": ""}
    kind, member = ("input_json_delta", "partial_json") if is_call else ("text_delta", "text")
    end = {"stop_reason": "tool_use" if is_call else "end_turn", "stop_sequence": None}
    usage = {"input_tokens": PROMPT_TOKENS, "output_tokens": len(pieces)}
    return _encoded(
        [
            {"type": "message_start", "message": message},
            {"type": "content_block_start", "content_block": block, "index": 0},
        ],
        [{"type": "content_block_delta", "delta": {"type": kind, member: piece}, "index": 0} for piece in pieces],
        [
            {"type": "content_block_stop", "index": 0},
            {"type": "message_delta", "delta": end, "usage": usage},
            {"type": "message_stop"},
        ],
    )


def _responses(pieces: list[str], is_call: bool) -> Response:
    numbers, whole = itertools.count(), "".join(pieces)

    def event(kind: str, **members: object) -> Json:
        return members | {"sequence_number": next(numbers), "type": f"response.{kind}"}

    response: Json = {"id": "resp_9bd0cf97472149d6", "created_at": 1798310816, "model": "bench", "object": "response"}
    response |= {"output": [], "status": "in_progress", "usage": None}
    item: Json = {"id": "msg_ab4bc414c8a8c1e7", "content": [], "role": "assistant", "type": "message"}
    if is_call:
        item = {"arguments": "", "call_id": "chatcmpl-tool-b2fd055dfb5f2efd", "name": "write", "type": "function_call"}
        item["id"] = "fc_9a4a6117999d51c1"
    place = {"item_id": item["id"], "output_index": 0}
    opening = [event("created", response=response), event("in_progress", response=response)]
    opening.append(event("output_item.added", item=item | {"status": "in_progress"}, output_index=0))
    if is_call:
        tokens = [event("function_call_arguments.delta", delta=piece, **place) for piece in pieces]
        closing = [event("function_call_arguments.done", arguments=whole, name="write", **place)]
        item = item | {"arguments": whole, "status": "completed"}
    else:
        part: Json = {"annotations": [], "text": whole, "type": "output_text", "logprobs": None}
        opening.append(event("content_part.added", content_index=0, **place, part=part | {"text": ""}))
        tokens = [event("output_text.delta", content_index=0, delta=piece, logprobs=[], **place) for piece in pieces]
        closing = [event("output_text.done", content_index=0, **place, text=whole)]
        closing.append(event("content_part.done", content_index=0, **place, part=part))
        item = item | {"content": [part], "status": "completed"}
    usage = {"input_tokens": PROMPT_TOKENS, "output_tokens": len(pieces), "total_tokens": PROMPT_TOKENS + len(pieces)}
    closing.append(event("output_item.done", item=item, output_index=0))
    closing.append(event("completed", response=response | {"output": [item], "status": "completed", "usage": usage}))
    return _encoded(opening, tokens, closing)


def response(api: str, count: int, is_call: bool = False) -> Response:
    """`count` tokens of text, or of the arguments of one tool call."""
    pieces = list(itertools.islice(itertools.cycle(WORDS), count))
    if is_call:
        pieces = ['{"text": "', *(json.dumps(piece)[1:-1] for piece in pieces[2:]), '"}']
    makers = {"completions": _completion, "chat": _chat, "messages": _messages, "responses": _responses}
    return makers[api](pieces, is_call)
