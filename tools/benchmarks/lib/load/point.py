"""A point is one workload at one load on one fleet, behind one contender with so many routers, with one seed."""

import re
import zlib
from dataclasses import dataclass

from .contenders import Contender
from .scale import Scale

Pair = tuple[str, str]  # the names of a workload and a fleet


@dataclass(frozen=True, order=True)
class Point:
    workload: str
    load: float  # in the workload's unit
    fleet: str
    contender: Contender
    seed: int = 1

    @property
    def pair(self) -> Pair:
        return self.workload, self.fleet

    @property
    def name(self) -> str:
        """For the folder of its logs."""
        contender = self.contender
        tuning = f"-{zlib.crc32(contender.tuning.encode()):08x}" if contender.tuning else ""
        words = (self.workload, f"{self.load:g}", self.fleet, contender.name + tuning, contender.routers, self.seed)
        return re.sub(r"[^\w.+@-]", "-", "_".join(map(str, words)))


@dataclass(frozen=True)
class Setting:
    """What the points of one workload on one fleet must have in common to be compared."""

    engines: str  # in words
    scale: Scale
    trace: str = ""
    length: float = 1  # multiplies the requests of a load tool
    quick_s: float = 0  # how long a point of --quick sends; 0 is the workload's own time
    seconds: float = 0  # how long our own clients send
    shape: str = ""  # what they send
    flags: str = ""  # of Grapevine, beyond its defaults
