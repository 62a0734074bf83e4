"""What a workload provides, and what it is given for one point."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from launcher.process import Processes

from ..contenders import Routers
from ..fleets.engines import Engines
from ..point import Point, Setting
from ..site import Site
from ..store import Record


@dataclass(frozen=True)
class Timing:
    sending_s: float
    timeout_s: int  # of one request; 0 is none
    total_s: float  # as expected
    making_s: float = 0  # the part of it in which the tool makes the prompts of a quick point


@dataclass(frozen=True)
class Stage:
    """Engines and routers that are ready for one point."""

    point: Point
    setting: Setting
    site: Site
    group: Processes
    engines: Engines
    routers: Routers
    fresh_seed: int | None  # makes text that kept engines have not seen; lengths and times follow the point's seed
    target_s: float | None  # for the TTFT
    on_warm: Callable[[], None]  # If it is called, the engines' cache hits count only from then.


class Workload(ABC):
    name: str
    unit: str  # of its load
    node_flags: tuple[str, ...] = ()  # that Grapevine needs for it

    def install(self) -> Path | None:
        """Returns the Python of its load tool, if it has one."""
        return None

    @abstractmethod
    def timing(self, point: Point, setting: Setting) -> Timing: ...

    @abstractmethod
    def play(self, stage: Stage) -> Record:
        """Sends the load. The runner adds to the record what only the engines and routers know."""
