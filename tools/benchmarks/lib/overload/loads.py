"""What clients send: agents and floods in a closed loop, short chats and a trace at their own pace.

A load plays until it is cancelled. What it sends and how long it pauses follows from its seed.
"""

import asyncio
import itertools
import json
import random
import string
import time
from collections.abc import Coroutine, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import mean
from typing import Protocol

from .client import Client, message

# With its space each is four bytes, which is a token of mockworker, and a token of the model in dynamo.py.
WORDS = tuple(map("".join, itertools.islice(itertools.product(string.ascii_lowercase, repeat=3), 4096)))
AFTER_FAILURE_S = 1.0

Range = tuple[int, int]  # both ends are included


@dataclass(frozen=True)
class Writer:
    """Makes text from words that are one token each."""

    words: Sequence[str] = WORDS

    def text(self, draw: random.Random, tokens: int) -> bytes:
        # Caches compare prefixes, so repetition within a text changes nothing, and saves CPU time.
        phrase = draw.choices(self.words, k=min(tokens, 100))
        return " ".join(itertools.islice(itertools.cycle(phrase), tokens)).encode()


class Load(Protocol):
    async def play(self, client: Client, seed: str) -> None: ...


async def _together(plays: Iterable[Coroutine[None, None, object]]) -> None:
    async with asyncio.TaskGroup() as group:
        for play in plays:
            group.create_task(play)


@dataclass(frozen=True)
class Agents:
    """Each user plays one session after the other. Every turn sends the whole history."""

    users: int
    shared_tokens: int = 1000
    first_tokens: Range = (8000, 12000)
    turn_tokens: int = 300
    output_tokens: int = 40
    turns: Range = (12, 28)
    pause_s: tuple[float, float] = (0.5, 1.5)
    large_factor: int = 1  # of the first message of every fifth user
    ramp_s: float = 15.0  # within which the users begin
    writer: Writer = Writer()

    def mean_tokens(self) -> float:
        """Of a history in the middle of its session, without the shared prompt."""
        first = mean(self.first_tokens) * (4 + self.large_factor) / 5
        return first + mean(self.turns) / 2 * (self.turn_tokens + self.output_tokens)

    def users_at(self, share: float, engine_count: int, engine_tokens: int) -> int:
        """How many users need this share of the KV memory."""
        return round(share * engine_count * (engine_tokens - self.shared_tokens) / self.mean_tokens())

    async def play(self, client: Client, seed: str) -> None:
        await _together(self._user(client, seed, number) for number in range(self.users))

    async def _user(self, client: Client, seed: str, number: int) -> None:
        system = message("system", self.writer.text(random.Random(0), self.shared_tokens))
        draw = random.Random(f"{seed}/{number}")
        await asyncio.sleep(draw.uniform(0, self.ramp_s))
        while True:
            session = f"{draw.getrandbits(64):x}"
            tokens = draw.randint(*self.first_tokens) * (self.large_factor if number % 5 == 4 else 1)
            history = [system, message("user", self.writer.text(draw, tokens))]
            for _ in range(draw.randint(*self.turns)):
                while (answer := await client.chat(history, self.output_tokens, session)) is None:
                    await asyncio.sleep(AFTER_FAILURE_S)
                history += [message("assistant", answer), message("user", self.writer.text(draw, self.turn_tokens))]
                await asyncio.sleep(draw.uniform(*self.pause_s))
            await client.end_session(session)


@dataclass(frozen=True)
class Flood:
    """Each user sends one unrelated prompt after the other, without a pause."""

    users: int
    prompt_tokens: Range
    output_tokens: int
    ramp_s: float = 5.0

    async def play(self, client: Client, seed: str) -> None:
        await _together(self._user(client, random.Random(f"{seed}/{number}")) for number in range(self.users))

    async def _user(self, client: Client, draw: random.Random) -> None:
        await asyncio.sleep(draw.uniform(0, self.ramp_s))
        while True:
            prompt = message("user", Writer().text(draw, draw.randint(*self.prompt_tokens)))
            if await client.chat([prompt], self.output_tokens) is None:
                await asyncio.sleep(AFTER_FAILURE_S)


@dataclass(frozen=True)
class Chats:
    """One unrelated question after each gap, whether the earlier ones were answered or not."""

    gap_s: float = 1.0
    prompt_tokens: int = 200
    output_tokens: int = 40

    async def play(self, client: Client, seed: str) -> None:
        draw = random.Random(seed)
        async with asyncio.TaskGroup() as group:
            while True:
                question = message("user", Writer().text(draw, self.prompt_tokens))
                group.create_task(client.chat([question], self.output_tokens))
                await asyncio.sleep(self.gap_s)


@dataclass(frozen=True)
class Trace:
    """A trace in Mooncake's format at its own pace, with shorter prompts and answers."""

    path: Path
    block_tokens: int  # in place of 512
    output_tokens_max: int

    STEP_S = 3.0  # of its timestamps; the requests of one step are spread over it

    async def play(self, client: Client, seed: str) -> None:
        draw, began_at = random.Random(seed), time.monotonic()
        with self.path.open(encoding="utf-8") as lines:
            async with asyncio.TaskGroup() as group:
                for entry in map(json.loads, lines):
                    await asyncio.sleep(began_at + entry["timestamp"] / 1000 - time.monotonic())
                    tokens = min(entry["output_length"], self.output_tokens_max)
                    group.create_task(self._send(client, draw.uniform(0, self.STEP_S), entry["hash_ids"], tokens))

    async def _send(self, client: Client, delay_s: float, blocks: list[int], output_tokens: int) -> None:
        prompt = b" ".join(Writer().text(random.Random(block), self.block_tokens) for block in blocks)
        await asyncio.sleep(delay_s)
        await client.chat([message("user", prompt)], max(output_tokens, 1))
