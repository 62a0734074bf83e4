"""What a part of the benchmark consists of."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from launcher.process import Processes

from .contenders import Grapevine
from .figures import Players
from .points import Results
from .report import Report


@dataclass(frozen=True)
class Given:
    """What the command line has said, and what was installed for it."""

    grapevine: Grapevine
    trace: Path
    engines_cache: Path


@dataclass(frozen=True)
class Part:
    loads: tuple[str, ...]
    contenders: tuple[str, ...]
    at_once: int  # points; about one core's worth
    start: Callable[[Given, str, str, Processes], Players]  # of a load and a contender
    report: Callable[[Results], Report]
    other_contenders: tuple[str, ...] = ()  # only on request
    is_load: Callable[[str], bool] = lambda _: False  # of loads only on request
    # The load that is measured for a load and a contender. It is another where the contender sees no difference.
    same_as: Callable[[str, str], str] = lambda load, _: load
