"""What a part of the benchmark consists of."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from launcher.forked import ForkServer
from launcher.process import Processes

from .contenders import Grapevine
from .figures import Players
from .report import PAGE, Report
from .results import Results


@dataclass(frozen=True)
class Given:
    """What the command line has said, and what was installed for it."""

    grapevine: Grapevine
    trace: Path
    dynamo: ForkServer | None = None
    tuning: str = ""  # the flags of a rival


@dataclass(frozen=True)
class Part:
    name: str
    data: str  # names the file of its points
    loads: tuple[str, ...]
    contenders: tuple[str, ...]
    at_once: int  # points; about one core's worth
    start: Callable[[Given, str, str, Processes], Players]  # of a load and a contender
    report: Callable[[Results], Report]
    other_contenders: tuple[str, ...] = ()  # only on request
    is_load: Callable[[str], bool] = lambda _: False  # of loads only on request
    # The load that is measured for a load and a contender. It is another where the contender sees no difference.
    same_as: Callable[[str, str], str] = lambda load, _: load
    title: Callable[[str], str] = str  # of a load
    runs: int = 1  # of each point in the manual
    candidates: Mapping[str, tuple[str, ...]] = field(default_factory=dict)  # the flags that are tried, by rival
    tuning_load: str = ""
    page: Path = PAGE
    is_sweep: bool = False  # it has one load, and takes TTFT targets as contenders
