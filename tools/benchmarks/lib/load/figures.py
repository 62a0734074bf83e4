"""What clients saw: the one record of figures, and how it is summed up from requests."""

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

PERCENTILES = (50, 90, 99)
ERRORS_MAX, ERROR_CHARS_MAX = 3, 200


@dataclass
class Request:
    """One request and what has come of it so far. Its moments are seconds on any one clock."""

    sent_at: float
    first_at: float | None = None
    ended_at: float | None = None
    failure: str = ""
    prompt_tokens: int = 0
    cached_tokens: int = 0
    output_tokens: int = 0

    @staticmethod
    def reported(sent_at: float, ended_at: float, ttft_s: float | None, error: str, output_tokens: int) -> "Request":
        """As a load tool reports it."""
        if error or ttft_s is None:
            return Request(sent_at, None, ended_at, error or "no token")
        return Request(sent_at, sent_at + ttft_s, ended_at, output_tokens=output_tokens)

    def wait_s(self, now: float = math.inf) -> float:
        """Its TTFT, or how long it has waited by now."""
        return (now if self.first_at is None else self.first_at) - self.sent_at


@dataclass
class Turn:
    """One prompt of a session, with each try to get its response."""

    session: str
    is_first: bool  # of its session; a subagent or a compaction only continues one
    tries: list[Request] = field(default_factory=list)
    is_given_up: bool = False  # Its last try has failed, and its session with it.

    def as_request(self) -> Request:
        """From its first try on. Between two tries it still waits."""
        sent_at, last = self.tries[0].sent_at, self.tries[-1]
        return Request(sent_at) if last.failure and not self.is_given_up else replace(last, sent_at=sent_at)

    def wait_s(self, now: float) -> float:
        """Until its first token, until it was given up, or until now."""
        whole = self.as_request()
        return whole.wait_s(whole.ended_at or now)


def quantile(values: Sequence[float], share: float, missing: int = 0) -> float:
    """The `missing` values are larger than any other."""
    rank = max(1, math.ceil(round(share * (len(values) + missing), 9)))
    return sorted(values)[rank - 1] if rank <= len(values) else math.inf


def share_within(target_s: float, requests: Sequence[Request], counted_from: float, end: float) -> float | None:
    """The share of requests whose first token came within the target, or None if there is none to judge.

    A failed request has missed the target. So has one that is still queued at the end, unless it has time left.
    """
    verdicts = []
    for each in requests:
        if each.failure:
            if (each.ended_at or end) >= counted_from:
                verdicts.append(False)
        elif each.first_at is None:
            if each.wait_s(end) > target_s:
                verdicts.append(False)
        elif each.first_at >= counted_from:
            verdicts.append(each.wait_s() <= target_s)
    return sum(verdicts) / len(verdicts) if verdicts else None


def _throughput(requests: Sequence[Request], warm_at: float) -> float:
    """The responses a second from the warm-up to the last request, or over the whole run if that is more.

    The first leaves out the time in which the engines fill and drain, but misses responses that outlast the sending.
    It counts no more responses than requests, so that a backlog from the warm-up is no advantage.
    """
    ends = [each.ended_at for each in requests if each.ended_at is not None and not each.failure]
    first_at, last_at = requests[0].sent_at, requests[-1].sent_at
    spans = (warm_at, last_at), (first_at, max([last_at, *ends]))

    def rate(low: float, high: float) -> float:
        sent = sum(low <= request.sent_at for request in requests)
        return min(sent, sum(low <= end <= high for end in ends)) / (high - low)

    return max((rate(low, high) for low, high in spans if high > low), default=0)


def _failures(requests: Sequence[Request]) -> dict[str, Any]:
    errors = Counter(each.failure[:ERROR_CHARS_MAX] for each in requests if each.failure)
    return {"sent": len(requests), "failed": errors.total(), "errors": dict(errors.most_common(ERRORS_MAX))}


def _counted(requests: Sequence[Request], waits_s: Iterable[float], missing: int) -> dict[str, Any]:
    """The figures that do not depend on who sent the requests."""
    ttfts_s = sorted(round(each, 4) for each in waits_s)
    return {
        **{f"first_p{each}_s": quantile(ttfts_s, each / 100, missing) for each in PERCENTILES},
        **{"ttfts_s": ttfts_s, "missing": missing},
        **_failures(requests),
    }


@dataclass(frozen=True)
class Figures:
    """Of the time after the warm-up; the longest waits and the failures are those of the whole run.

    None was not recorded. A percentile is infinite if too many requests failed.
    """

    per_s: float  # finished requests
    first_p50_s: float
    first_p90_s: float
    first_p99_s: float
    longest_s: float | None = None
    output_tokens_per_s: float | None = None  # of the finished requests
    cached_share: float | None = None  # of the prompt tokens
    sent: int | None = None
    failed: int = 0
    errors: dict[str, int] = field(default_factory=dict)  # the most frequent ones
    is_p99_open: bool = False  # the request at that percentile still waited at the end
    is_longest_open: bool = False
    service_tokens: int | None = None  # uncached prompt tokens + 2 x output tokens
    target_s: float | None = None  # for the TTFT
    within_share: float | None = None  # see share_within()
    ttfts_s: list[float] = field(default_factory=list)  # for other percentiles; the manual's data leaves them out
    missing: int = 0  # the failed requests that count in percentiles
    longest_stall_s: float | None = None  # Turn.wait_s() of all turns but the first of each session
    longest_start_s: float | None = None  # and of those first ones
    failed_begun_sessions: int | None = None  # in which a turn was given up
    sessions: int | None = None  # of a fixed set
    finished_sessions: int | None = None
    finish_s: float | None = None  # until that set was finished; None also if any of its sessions was not

    @property
    def waits(self) -> str:
        """For a line of text."""
        longest = f"{'> ' * self.is_longest_open}{self.longest_s:.3g}"
        return f"TTFT p50 {self.first_p50_s:.3g} s, p99 {self.first_p99_s:.3g} s, max {longest} s"

    def ttft_s(self, percentile: float) -> float:
        if percentile in PERCENTILES:
            return float(getattr(self, f"first_p{percentile:g}_s"))
        return quantile(self.ttfts_s, percentile / 100, self.missing)

    @staticmethod
    def of(requests: Sequence[Request], counted_from: float, end: float, target_s: float | None = None) -> "Figures":
        """Of a load that was cut off at `end`. A request that has no first token then counts with its time so far."""
        sound = [each for each in requests if not each.failure]
        finished = [each for each in sound if each.ended_at is not None and each.ended_at >= counted_from]
        waits_s = [each.wait_s(end) for each in sound if (each.first_at or end) >= counted_from]
        p99_s = quantile(waits_s, 0.99)
        longest = max(sound, key=lambda each: each.wait_s(end), default=Request(end))
        prompt_tokens = sum(each.prompt_tokens for each in finished)
        cached_tokens = sum(each.cached_tokens for each in finished)
        output_tokens = sum(each.output_tokens for each in finished)
        return Figures(
            per_s=len(finished) / (end - counted_from),
            longest_s=longest.wait_s(end),
            output_tokens_per_s=output_tokens / (end - counted_from),
            cached_share=cached_tokens / max(prompt_tokens, 1),
            is_p99_open=any(each.first_at is None and each.wait_s(end) == p99_s for each in sound),
            is_longest_open=longest.first_at is None,
            service_tokens=prompt_tokens - cached_tokens + 2 * output_tokens,
            target_s=target_s,
            within_share=None if target_s is None else share_within(target_s, requests, counted_from, end),
            **_counted(requests, waits_s, 0),
        )

    @staticmethod
    def of_turns(turns: Sequence[Turn], counted_from: float, end: float, target_s: float | None = None) -> "Figures":
        """A TTFT begins with the first try, or clients that give up would shorten it. Each failed try is a failure."""
        return replace(
            Figures.of([each.as_request() for each in turns], counted_from, end, target_s),
            longest_stall_s=max((each.wait_s(end) for each in turns if not each.is_first), default=None),
            longest_start_s=max((each.wait_s(end) for each in turns if each.is_first), default=None),
            failed_begun_sessions=len({each.session for each in turns if each.is_given_up}),
            **_failures([request for each in turns for request in each.tries]),
        )

    @staticmethod
    def of_ended(requests: Sequence[Request], warm_up_share: float, is_quick: bool = False) -> "Figures":
        """Of a load that was sent to its end. A failed request is slower than any other.

        In a quick point, failures of the warm-up count too, since its short timeouts relieve the engines.
        """
        requests = sorted(requests, key=lambda request: request.sent_at)
        measured = requests[int(len(requests) * warm_up_share) :]
        missing = sum(bool(each.failure) for each in (requests if is_quick else measured))
        sound = [each for each in requests if not each.failure]
        per_s = _throughput(requests, measured[0].sent_at)
        return Figures(
            per_s=per_s,
            longest_s=max((each.wait_s() for each in sound), default=None),
            output_tokens_per_s=per_s * sum(each.output_tokens for each in sound) / max(len(sound), 1),
            **_counted(requests, (each.wait_s() for each in measured if not each.failure), missing),
        )
