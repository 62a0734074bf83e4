"""One run of a load tool: what it is given, and the requests that it reports."""

import math
from dataclasses import dataclass
from pathlib import Path

from ..load_tool_setup import Package
from .scale import Scale


@dataclass(frozen=True)
class Job:
    url: str
    model: str
    tokenizer: Path
    api_key: str
    folder: Path
    scale: Scale
    load: float  # requests a second, or sessions
    length: float  # a multiple of the workload's own number of requests, or of its duration
    timing_seed: int  # the same for all contenders
    text_seed: int  # a new one makes prompts that no engine has cached
    timeout_s: int
    trace: Path | None = None
    is_quick: bool = False


@dataclass(frozen=True)
class Request:
    """Times are seconds since the epoch. A failed request has an infinite TTFT, so that percentiles count it."""

    start_s: float
    end_s: float
    ttft_s: float
    error: str = ""

    @staticmethod
    def failed(start_s: float, end_s: float, error: str) -> "Request":
        return Request(start_s, end_s, math.inf, error or "no token")


@dataclass(frozen=True)
class Tool:
    package: Package
    modules: tuple[str, ...]  # imported once for all runs
    variables: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True)
class Command:
    """Arguments of the tool's Python."""

    arguments: list[str]
    variables: dict[str, str]
