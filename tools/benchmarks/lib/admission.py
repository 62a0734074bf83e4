"""The loads of `tools/bench simulate admission`, and the targets that admission control must meet on them.

Each figure is the mean over the seeds. The best rate of a cluster is the highest that it reaches with any number of
users, with or without admission control. The last column of a table names the targets that a load misses.
"""

from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, fields, replace
from statistics import mean

from .lab import Json, simulate
from .table import print_table

# Multiples of the users that fit. The rate peaks near 1, or above it where pauses are long.
FILLS = (0.8, 1, 2, 4, 7)
# The GPUs hold a quarter of what the host tier does.
HOST_FILLS = (0.25, 0.5, 1, 2, 4, 7)

LITTLE_GAIN = 1.1
HEAD = (
    "load",
    "users",
    "turns a minute",
    "of the best",
    "of the plain load",
    "cache hit rate",
    "max TTFT, s",
    "off: turns",
    "off: max TTFT, s",
    "failed sessions",
    "off: failed sessions",
    "seemed emptied",
    "misses",
)


@dataclass(frozen=True)
class Cluster:
    engines: int
    pause_s: int
    has_host: bool = False

    def fills(self) -> tuple[float, ...]:
        return HOST_FILLS if self.has_host else FILLS

    def flags(self) -> str:
        engine = "h100-host" if self.has_host else "h100"
        routers = 1 if self.engines == 1 else 3
        return f"--engine {engine} --engines {self.engines} --routers {routers} --pause-max-s {self.pause_s}"

    def __str__(self) -> str:
        engines = "1 engine" if self.engines == 1 else f"{self.engines} engines"
        return f"{engines}{', host tier' if self.has_host else ''}, pauses to {self.pause_s} s"


@dataclass(frozen=True)
class Load:
    cluster: Cluster
    fill: float | None  # None: `flags` set the users
    name: str = ""
    flags: str = ""
    least_of_best: float | None = None  # None: the best rate is no measure for it
    plain: "Load | None" = None  # the load to compare with
    least_of_plain: float = 0

    def __str__(self) -> str:
        fill = "" if self.fill is None else f"{self.fill:g} times"
        return ", ".join(filter(None, (str(self.cluster), fill, self.name)))


@dataclass(frozen=True)
class Result:
    """The names are those of the laboratory's JSON."""

    users: float
    turns_per_minute: float
    hit_rate: float
    longest_wait_s: float
    failed_sessions: float
    emptied: float


class Laboratory:
    """Runs each command once, however many tables need it."""

    def __init__(self, pool: ThreadPoolExecutor, common: list[object], seeds: int) -> None:
        self._pool = pool
        self._common = common
        self._seeds = seeds
        self._runs: dict[str, list[Future[list[Json]]]] = {}

    def start(self, load: Load, is_off: bool = False) -> list[Future[list[Json]]]:
        fill = "" if load.fill is None else f"--fill {load.fill}"
        flags = f"{load.cluster.flags()} {fill} {load.flags} --contenders prefix_cost{'/off' if is_off else ''}"
        if flags not in self._runs:
            words = (*flags.split(), *self._common)
            self._runs[flags] = [self._pool.submit(simulate, *words, "--seed", 1 + n) for n in range(self._seeds)]
        return self._runs[flags]

    def result(self, load: Load, is_off: bool = False) -> Result:
        lines = [run.result()[0] for run in self.start(load, is_off)]
        return Result(*(mean(line[field.name] for line in lines) for field in fields(Result)))


ONE, FOUR, FOUR_PAUSING = Cluster(1, 10), Cluster(4, 30), Cluster(4, 600)
ONE_HOST = Cluster(1, 10, has_host=True)


def rising(cluster: Cluster) -> list[Load]:
    least = 0.7 if cluster.has_host else 0.75
    return [Load(cluster, fill, least_of_best=least if fill >= 2 else 0) for fill in cluster.fills()]


def overload() -> Iterator[Load]:
    for engines in (1, 4):
        for pause_s in (10, 30, 600):
            yield from rising(Cluster(engines, pause_s))


def host() -> Iterator[Load]:
    for cluster in (ONE_HOST, Cluster(4, 30, has_host=True)):
        yield from rising(cluster)


def varied(*changes: tuple[str, str], least_of_plain: float = 0) -> Iterator[Load]:
    """Overloads that differ from a plain one by a name and flags."""
    for plain in (Load(ONE, 2), Load(ONE, 4), Load(FOUR, 4)):
        for name, flags in changes:
            yield replace(plain, name=name, flags=flags, least_of_best=0, plain=plain, least_of_plain=least_of_plain)


def sizes() -> Iterator[Load]:
    told = (("reports 4 times its size", "--told 4"), ("reports half", "--told 0.5"), ("reports no size", "--told 0"))
    return varied(*told, least_of_plain=0.9)


def routers() -> Iterator[Load]:
    for cluster in (FOUR, FOUR_PAUSING):
        one = Load(cluster, 4, "1 router", "--routers 1", least_of_best=0.75)
        yield one
        yield replace(one, name="8 routers", flags="--routers 8", plain=one, least_of_plain=0.95)


def little() -> Iterator[Load]:
    for rate in (0.03, 0.045):
        flags = f"--visitors {rate} --users 1 --seconds 9000 --warm-up-s 3600"
        yield Load(FOUR_PAUSING, None, f"{rate} visitors a second", flags)
    for cluster in (ONE, FOUR, ONE_HOST):
        yield Load(cluster, 0.9)
    for fill in (2, 4):
        yield Load(ONE, fill, "prefill 20 times as fast", "--prefill 480000")


def patience() -> Iterator[Load]:
    for cluster in (ONE, FOUR_PAUSING):
        for fill in (2, 4, 7):
            yield Load(cluster, fill, "5 tries of 300 s", "--patience-s 300 --tries 5", 0, Load(cluster, fill))


TABLES: dict[str, Callable[[], Iterator[Load]]] = {
    "overload": overload,
    "host": host,
    "sizes": sizes,
    "counters": lambda: varied(
        ("counters only", "--knowledge counters"),
        ("counters only, reports 4 times its size", "--knowledge counters --told 4"),
        least_of_plain=0.9,
    ),
    "unstreamed": lambda: varied(("unstreamed", "--unstreamed 1")),
    "fresh": lambda: varied(("routers restart", "--situation fresh-routers")),
    "strays": lambda: varied(("2 % stray misses", "--stray-misses 0.02")),
    "adapters": lambda: varied(("4 adapters", "--adapters 4")),
    "routers": routers,
    "little": little,
    "patience": patience,
}


def runs_for_best(load: Load) -> list[tuple[Load, bool]]:
    loads = [] if load.least_of_best is None else rising(load.cluster)
    return [(other, is_off) for other in loads for is_off in (False, True)]


def misses_against_off(on: Result, off: Result) -> Iterator[str]:
    """The rule on the maximum TTFT is that of `replay lab --judge`."""
    gains_little = on.turns_per_minute < LITTLE_GAIN * off.turns_per_minute
    if on.turns_per_minute < 0.97 * off.turns_per_minute:
        yield "turns"
    if on.longest_wait_s > (3 * off.longest_wait_s + 5 if gains_little else 5 * off.longest_wait_s):
        yield "TTFT"
    if on.failed_sessions > off.failed_sessions:
        yield "failed"
    if on.emptied > 0:
        yield "emptied"


def share_of(rate: float, whole: float) -> float | None:
    return rate / whole if whole > 0 else None


def row_of(lab: Laboratory, load: Load) -> list[str]:
    on, off = lab.result(load), lab.result(load, is_off=True)
    best = max((lab.result(*other).turns_per_minute for other in runs_for_best(load)), default=0)
    of_best = share_of(on.turns_per_minute, best)
    of_plain = share_of(on.turns_per_minute, lab.result(load.plain).turns_per_minute if load.plain else 0)
    targets = (("best", of_best, load.least_of_best or 0), ("plain", of_plain, load.least_of_plain))
    misses = [name for name, share, least in targets if share is not None and share < least]
    return [
        str(load),
        "open" if load.fill is None else f"{on.users:,.0f}",
        f"{on.turns_per_minute:.1f}",
        *("" if share is None else f"{share:.2f}" for share in (of_best, of_plain)),
        f"{on.hit_rate:.2f}",
        f"{on.longest_wait_s:,.0f}",
        f"{off.turns_per_minute:.1f}",
        f"{off.longest_wait_s:,.0f}",
        *(f"{each.failed_sessions:.3g}" if "--patience-s" in load.flags else "" for each in (on, off)),
        f"{on.emptied:.3g}" if on.emptied > 0 else "",
        ", ".join([*misses, *misses_against_off(on, off)]),
    ]


def report(lab: Laboratory, name: str) -> None:
    loads = list(TABLES[name]())
    for load in loads:
        for needed in ((load, False), (load, True), (load.plain or load, False), *runs_for_best(load)):
            lab.start(*needed)
    rows = [row_of(lab, load) for load in loads]
    used = [column for column in range(len(HEAD)) if any(row[column] for row in rows)]
    heads, *cells = ([row[column] for column in used] for row in (HEAD, *rows))
    print(f"\n### {name}")
    print_table(heads, cells)
    print(f"\n{sum(bool(row[-1]) for row in rows)} of {len(rows)} loads miss a target.")
