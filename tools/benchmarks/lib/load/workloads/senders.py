"""What our own clients send: agents in a closed loop, and short chats at their own pace.

A sender plays until it is cancelled, or has nothing left. What it sends and how long it pauses follows from its seed.
"""

import asyncio
import itertools
import random
import string
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from statistics import mean
from typing import Protocol

from ..figures import Figures
from .client import Client, message

# With its space each is four bytes, which is a token of mockworker, and a token of the model in dynamo.py.
WORDS = tuple(map("".join, itertools.islice(itertools.product(string.ascii_lowercase, repeat=3), 4096)))
WARM_UP_SHARE = 1 / 3

Range = tuple[int, int]  # both ends are included


@dataclass(frozen=True)
class Writer:
    """Makes text from words that are one token each."""

    words: Sequence[str] = WORDS

    def text(self, draw: random.Random, tokens: int) -> bytes:
        # Caches compare prefixes, so repetition within a text changes nothing, and saves CPU time.
        phrase = draw.choices(self.words, k=min(tokens, 100))
        return " ".join(itertools.islice(itertools.cycle(phrase), tokens)).encode()


class Sender(Protocol):
    async def play(self, client: Client, seed: str) -> None: ...


def _drawn(draw: random.Random, size: int | Range) -> int:
    """A fixed size draws nothing, so that the sessions of a seed stay as they were published."""
    return size if isinstance(size, int) else draw.randint(*size)


def _mean(size: int | Range) -> float:
    return size if isinstance(size, int) else mean(size)


@dataclass(frozen=True)
class Agents:
    """Each user plays one session after the other. Every turn sends the whole history."""

    users: int
    shared_tokens: int = 1000
    first_tokens: Range = (8000, 12000)
    turn_tokens: int | Range = 300
    output_tokens: int | Range = 40
    turns: Range = (12, 28)
    pause_s: tuple[float, float] = (0.5, 1.5)
    large_factor: int = 1  # of the first message of every fifth user
    ramp_s: float = 15.0  # within which the users begin
    writer: Writer = field(default=Writer(), repr=False)

    def mean_tokens(self) -> float:
        """Of a history in the middle of its session, without the shared prompt."""
        first = mean(self.first_tokens) * (4 + self.large_factor) / 5
        return first + mean(self.turns) / 2 * (_mean(self.turn_tokens) + _mean(self.output_tokens))

    def users_at(self, share: float, engine_count: int, engine_tokens: int) -> int:
        """How many users need this share of the KV memory."""
        return round(share * engine_count * (engine_tokens - self.shared_tokens) / self.mean_tokens())

    async def play(self, client: Client, seed: str) -> None:
        async with asyncio.TaskGroup() as group:
            for number in range(self.users):
                group.create_task(self._user(client, seed, number))

    async def _user(self, client: Client, seed: str, number: int) -> None:
        system = message("system", self.writer.text(random.Random(0), self.shared_tokens))
        draw = random.Random(f"{seed}/{number}")
        await asyncio.sleep(draw.uniform(0, self.ramp_s))
        while True:
            session = f"{draw.getrandbits(64):x}"
            tokens = draw.randint(*self.first_tokens) * (self.large_factor if number % 5 == 4 else 1)
            history = [system, message("user", self.writer.text(draw, tokens))]
            for turn in range(count := draw.randint(*self.turns)):
                output_tokens = _drawn(draw, self.output_tokens)
                answer = await client.turn(history, output_tokens, session, turn == 0, turn == count - 1)
                if answer is None:
                    break
                question = self.writer.text(draw, _drawn(draw, self.turn_tokens))
                history += [message("assistant", answer), message("user", question)]
                await asyncio.sleep(draw.uniform(*self.pause_s))
            await client.end_session(session)


@dataclass(frozen=True)
class Chats:
    """One unrelated question after each gap, whether the earlier ones were answered or not."""

    gap_s: float = 1.0
    prompt_tokens: int = 200
    output_tokens: int = 40
    writer: Writer = field(default=Writer(), repr=False)

    async def play(self, client: Client, seed: str) -> None:
        draw = random.Random(seed)
        async with asyncio.TaskGroup() as group:
            while True:
                question = message("user", self.writer.text(draw, self.prompt_tokens))
                group.create_task(client.chat([question], self.output_tokens))
                await asyncio.sleep(self.gap_s)


Players = Mapping[str, tuple[Sender, Client]]


async def measure(
    players: Players, seconds: float, seed: int = 1, warm_up_share: float = WARM_UP_SHARE
) -> dict[str, Figures]:
    """Plays all senders together, for `seconds` at most. At the end their open requests are closed."""
    began_at = time.monotonic()
    async with asyncio.TaskGroup() as group:
        plays = [group.create_task(each.play(client, f"{seed}/{name}")) for name, (each, client) in players.items()]
        await asyncio.wait(plays, timeout=seconds)
        counted_from, end = began_at + seconds * warm_up_share, time.monotonic()
        figures = {name: client.figures(counted_from, end) for name, (_, client) in players.items()}
        for play in plays:
            play.cancel()
    return figures
