"""Turns the sessions of the agentic trace into scripts: the prompts that an agent sends, and its pauses.

The trace has only sizes, and ids for the blocks of a prompt. A script has text whose prefixes agree as those ids do.
It also has messages, since routers recognize a session by them.
"""

import itertools
import random
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from .senders import Writer
from .traces import AGENT_BLOCK_TOKENS, Json, read_agents

PROMPT_TOKENS_MAX, OUTPUT_TOKENS_MAX = 250_000, 4000  # as in `replay lab`
SYSTEM_TOKENS_MAX = 16_000
TOKEN_BYTES = 4  # a word with its space
FRAME_TOKENS = 6  # about what a chat template adds to a message
TURN_TOKENS_MIN = 2 * (FRAME_TOKENS + 1)  # a response and a question of one word each
COMPACTED_SHARE = 2 / 3  # A prompt that shrinks to less has replaced its history, and any other has edited it.


class Message(NamedTuple):
    role: str
    content: bytes


Prompt = tuple[Message, ...]
Write = Callable[[int], bytes]  # makes so many tokens that no other prompt has there


@dataclass(frozen=True)
class Cuts:
    turns_max: int  # of a session, besides those of its subagents
    pause_max_s: float


@dataclass(frozen=True)
class Step:
    pause_s: float  # before it
    prompt: Prompt = field(repr=False)
    output_tokens: int


# The stages of a session follow each other. In each, one agent or several subagents take their steps side by side.
Script = list[list[list[Step]]]


def tokens_of(prompt: Sequence[Message]) -> int:
    return sum(len(each.content) // TOKEN_BYTES + FRAME_TOKENS for each in prompt)


def _is_call(entry: Json) -> bool:
    return bool(entry["type"] == "subagent")


def _stretch(session: list[Json], turns_max: int) -> list[Json]:
    """Its first turns. Few sessions have subagents, so there the stretch moves until it has the first of them."""
    own = [at for at, entry in enumerate(session) if not _is_call(entry)]
    before_call = next((at for at, entry in enumerate(session) if _is_call(entry)), 0)
    first = max(0, min(before_call - turns_max // 2, len(own) - turns_max)) if before_call >= turns_max else 0
    return session[first : own[first + turns_max] if first + turns_max < len(own) else None]


def read_test_half(file: Path, turns_max: int) -> list[list[Json]]:
    """The odd sessions. The even ones are for tuning the router."""
    return [_stretch(session, turns_max) for _, session in read_agents(file)[1::2]]


def _shared_tokens(row: Json, other: Json) -> int:
    """Of the start of two prompts. The last tokens of `other` have no id, and count if all before them agree."""
    blocks = 0
    for (first, count), (other_first, other_count) in zip(row["h"], other["h"], strict=False):
        blocks += min(count, other_count) if first == other_first else 0
        if (first, count) != (other_first, other_count):
            break
    return int(other["in"]) if 0 < blocks == sum(count for _, count in other["h"]) else blocks * AGENT_BLOCK_TOKENS


def _head(prompt: Prompt, tokens: int) -> Prompt:
    head = []
    for role, content in prompt:
        if (tokens := tokens - FRAME_TOKENS) > 0:
            head.append(Message(role, content[: tokens * TOKEN_BYTES]))
        tokens -= len(content) // TOKEN_BYTES
    return tuple(head)


def _edited(prompt: Prompt, kept: int, tokens: int, write: Write) -> Prompt:
    """It has `tokens`, and differs after the `kept` ones. Its last messages stay, as when tool results are cleared."""
    head = _head(prompt, kept)
    if head == prompt[: len(head)]:
        head += (Message(prompt[len(head)].role, b""),)  # The edit begins with the next message.
    tail = prompt[len(head) :]
    spare = tokens - tokens_of(head) - tokens_of(tail)
    while tail and spare < 1:
        spare, tail = spare + tokens_of(tail[:1]), tail[1:]
    return (*head[:-1], Message(head[-1].role, head[-1].content + write(spare)), *tail)


def _history(earlier: Prompt, kept: int, tokens: int, write: Write) -> Prompt:
    """What a prompt of `tokens` has before its last response and question."""
    size = tokens_of(earlier)
    if kept >= size:
        return earlier
    kept = min(kept, tokens - TURN_TOKENS_MIN)
    if tokens < COMPACTED_SHARE * size:
        return _head(earlier, kept)
    return _edited(earlier, kept, min(size, tokens - TURN_TOKENS_MIN), write)


def _prompts(rows: Sequence[Json], tokens_max: int, write: Write) -> Iterator[Prompt]:
    """Each builds on the latest of the earlier ones with which it shares the most."""
    made: list[Prompt] = []
    sizes: list[int] = []
    for at, row in enumerate(rows):
        # A cut prompt leaves room for the later turns to grow, since a router takes a repeated one for a retry.
        room = tokens_max - TURN_TOKENS_MIN * (len(rows) - 1 - at)
        tokens = max(min(row["in"], room), 2 * TURN_TOKENS_MIN)
        shares = ((min(_shared_tokens(row, rows[each]), sizes[each]), each) for each in range(at))
        kept, base = max(shares, default=(0, 0))
        own = [each for each in range(at) if rows[each]["agent"] == row["agent"]]
        if own and not kept:
            # Its first block has changed, as by a timestamp, which is an edit and no new conversation.
            kept, base = FRAME_TOKENS + 1, own[-1]
        if not kept:
            later = filter(None, (_shared_tokens(each, row) for each in rows[at + 1 :]))
            system = min(SYSTEM_TOKENS_MAX, tokens - TURN_TOKENS_MIN, *later)
            prompt: Prompt = (Message("system", write(system - FRAME_TOKENS)),)
        elif not own:
            prompt = _head(made[base], min(kept, tokens - TURN_TOKENS_MIN))
        else:
            prompt = _history(made[base], kept, tokens, write)
            if prompt[-1].role == "user":
                fitting = tokens - tokens_of(prompt) - TURN_TOKENS_MIN + 1
                prompt += (Message("assistant", write(min(_output_tokens(rows[base]), fitting))),)
        made.append((*prompt, Message("user", write(tokens - tokens_of(prompt) - FRAME_TOKENS))))
        sizes.append(tokens_of(made[-1]))
        yield made[-1]


def _output_tokens(row: Json) -> int:
    return int(max(1, min(row["out"], OUTPUT_TOKENS_MAX)))


def script_of(session: list[Json], pause_max_s: float, context_tokens: int, writer: Writer, seed: str) -> Script:
    """Subagents that were called between the same two turns run side by side."""
    draw = random.Random(seed)
    rows = [row for entry in session for row in entry.get("requests", [entry])]
    tokens_max = min(PROMPT_TOKENS_MAX, context_tokens - OUTPUT_TOKENS_MAX)
    prompts = _prompts(rows, tokens_max, lambda tokens: b" " + writer.text(draw, max(1, tokens)))

    def step(row: Json, waited_s: float) -> Step:
        pause_s = 0 if row is rows[0] else (row.get("think_time") or 0) - waited_s
        return Step(max(0, min(pause_s, pause_max_s)), next(prompts), _output_tokens(row))

    script: Script = []
    waited_s = 0.0  # The parent's recorded pause includes the time of its subagents, which it now spends anew.
    for is_call, group in itertools.groupby(session, _is_call):
        entries = list(group)
        agents = [each["requests"] for each in entries] if is_call else [entries]
        script.append([[step(row, 0 if at else waited_s) for at, row in enumerate(each)] for each in agents])
        waited_s = max(each[-1]["t"] + (each[-1].get("api_time") or 0) for each in agents) if is_call else 0
    return script
