"""Plays loads for a time, and sums up what their clients saw."""

import asyncio
import math
import statistics
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from .client import Client, Exchange
from .loads import Load

WARM_UP_SHARE = 1 / 3

Players = Mapping[str, tuple[Load, Client]]


def quantile(values: Sequence[float], share: float) -> float:
    return sorted(values)[math.ceil(len(values) * share) - 1] if values else math.nan


def share_within(target_s: float, exchanges: Sequence[Exchange], counted_from: float, end: float) -> float | None:
    """The share of requests whose first token came within the target, or None if there is none to judge.

    A failed request has missed the target. So has one that is still queued at the end, unless it has time left.
    """
    verdicts = []
    for each in exchanges:
        if each.failure:
            if (each.ended_at or end) >= counted_from:
                verdicts.append(False)
        elif each.first_at is None:
            if end - each.sent_at > target_s:
                verdicts.append(False)
        elif each.first_at >= counted_from:
            verdicts.append(each.first_at - each.sent_at <= target_s)
    return sum(verdicts) / len(verdicts) if verdicts else None


@dataclass(frozen=True)
class Figures:
    """Of the time after the warm-up; the longest wait and the failures are those of the whole run.

    A request that has no first token at the end counts with the time that it has waited by then.
    """

    per_s: float  # finished requests
    cached_share: float  # of their prompt tokens
    service_tokens: int  # uncached prompt tokens + 2 x output tokens
    first_p50_s: float
    first_p90_s: float
    first_p99_s: float
    longest_s: float
    is_longest_open: bool  # that request still waited at the end
    failures: tuple[str, ...]
    is_p99_open: bool = False  # the request at that percentile still waited at the end
    target_s: float | None = None
    within_share: float | None = None  # see share_within()

    @staticmethod
    def of(exchanges: Sequence[Exchange], counted_from: float, end: float, target_s: float | None = None) -> "Figures":
        def wait_s(exchange: Exchange) -> float:
            return (exchange.first_at or end) - exchange.sent_at

        sound = [each for each in exchanges if not each.failure]
        finished = [each for each in sound if each.ended_at is not None and each.ended_at >= counted_from]
        waits = [wait_s(each) for each in sound if (each.first_at or end) >= counted_from]
        p99_s = quantile(waits, 0.99)
        longest = max(sound, key=wait_s, default=Exchange(end))
        prompt_tokens = sum(each.prompt_tokens for each in finished)
        cached_tokens = sum(each.cached_tokens for each in finished)
        return Figures(
            per_s=len(finished) / (end - counted_from),
            cached_share=cached_tokens / max(prompt_tokens, 1),
            service_tokens=prompt_tokens - cached_tokens + 2 * sum(each.output_tokens for each in finished),
            first_p50_s=quantile(waits, 0.5),
            first_p90_s=quantile(waits, 0.9),
            first_p99_s=p99_s,
            longest_s=wait_s(longest),
            is_longest_open=longest.first_at is None,
            failures=tuple(each.failure for each in exchanges if each.failure),
            is_p99_open=any(each.first_at is None and wait_s(each) == p99_s for each in sound),
            target_s=target_s,
            within_share=None if target_s is None else share_within(target_s, exchanges, counted_from, end),
        )

    @staticmethod
    def median(runs: Sequence["Figures"]) -> "Figures":
        """Each figure is the median of its own values. The failures are those of all runs."""

        def middle(name: str) -> float:
            return float(statistics.median(getattr(run, name) for run in runs))

        shares = [run.within_share for run in runs if run.within_share is not None]
        p99_s, longest_s = middle("first_p99_s"), middle("longest_s")
        return Figures(
            per_s=middle("per_s"),
            cached_share=middle("cached_share"),
            service_tokens=round(middle("service_tokens")),
            first_p50_s=middle("first_p50_s"),
            first_p90_s=middle("first_p90_s"),
            first_p99_s=p99_s,
            longest_s=longest_s,
            # A median is a lower bound if it would rise with the waits that were cut off.
            is_longest_open=statistics.median(math.inf if r.is_longest_open else r.longest_s for r in runs) > longest_s,
            failures=tuple(failure for run in runs for failure in run.failures),
            is_p99_open=statistics.median(math.inf if r.is_p99_open else r.first_p99_s for r in runs) > p99_s,
            target_s=runs[0].target_s,
            within_share=statistics.median(shares) if shares else None,
        )


async def measure(players: Players, seconds: float, seed: int = 1) -> dict[str, Figures]:
    """Play all loads together. At the end their open requests are closed."""
    began_at = time.monotonic()
    async with asyncio.TaskGroup() as group:
        plays = [group.create_task(load.play(client, f"{seed}/{name}")) for name, (load, client) in players.items()]
        await asyncio.sleep(seconds)
        end = time.monotonic()
        counted_from = began_at + seconds * WARM_UP_SHARE
        figures = {
            name: Figures.of(client.exchanges, counted_from, end, client.target_s)
            for name, (_, client) in players.items()
        }
        for play in plays:
            play.cancel()
    return figures
