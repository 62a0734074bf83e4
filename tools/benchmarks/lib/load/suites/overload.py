"""The parts of `tools/bench overload`: their loads, and their blocks in the manual."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import median

from ...run import BenchmarkError
from ...table import markdown
from ..contenders import DEFAULT, OFF, RIVALS, TARGET, THUNDERAGENT_BOUNDED, TUNED, Contender
from ..fleets.fleet import Mocks
from ..fleets.mockers import Mockers
from ..reports import frontier, manual
from ..reports.chart import Labels, line_chart
from ..reports.tables import (
    CACHED,
    CHATS,
    FAILED,
    LONGEST,
    MEDIAN,
    P90,
    PER_MINUTE,
    PER_SECOND,
    TAIL,
    TOKENS,
    Column,
    Columns,
    Grid,
    column_for_each,
)
from ..reports.text import paragraph
from ..store import Record, Store
from ..workloads.own import Crowd, Tenants
from ..workloads.senders import Agents, Chats
from .suite import Choice, Load, Suite, note_on

SECONDS = 180
NODE_COUNT = 3  # of Grapevine. A rival is one router, since several of them find less in the caches.
BENCHMARKS, TRADE_OFF = Path("docs/performance/benchmarks.md"), Path("docs/performance/throughput-and-ttft.md")
DETAILS = (TOKENS, CACHED, MEDIAN, TAIL, LONGEST, *CHATS, FAILED)


def contender_of(name: str) -> Contender:
    """By its name on the command line."""
    router, _, variant = name.replace("kv", "dynamo").partition("-")
    if router in RIVALS:
        return Contender(router, 1, {"": "", "tuned": TUNED, "bounded": THUNDERAGENT_BOUNDED}[variant])
    return Contender(name, NODE_COUNT)


@dataclass(frozen=True)
class Part:
    name: str
    suite: Suite
    loads: tuple[str, ...]  # these and the contenders are those of the manual
    contenders: tuple[str, ...]
    at_once: int  # points; about one core's worth
    summary: Callable[[Grid], str]
    runs: int = manual.RUNS
    other_contenders: tuple[str, ...] = ()  # only on request
    page: Path = BENCHMARKS
    charts: Mapping[str, Callable[[Grid], str]] = field(default_factory=dict)  # by file name

    @property
    def takes_targets(self) -> bool:
        return self.page == TRADE_OFF

    def choice(self, loads: Sequence[str], routers: Sequence[str], seeds: range) -> Choice:
        """A relative target brings `off` with it."""
        known = [name for name in (*self.contenders, *self.other_contenders) if not TARGET.fullmatch(name)]
        for name in routers:
            if name not in known and not (self.takes_targets and TARGET.fullmatch(name)):
                also = " and targets like 30s or 2x" if self.takes_targets else ""
                raise BenchmarkError(f"--routers takes {', '.join(known)}{also}; not '{name}'")
        contenders = list(map(contender_of, routers))
        if any(each.is_relative for each in contenders) and OFF not in routers:
            contenders.insert(0, contender_of(OFF))
        return Choice(self.suite, list(map(self.load, loads)), contenders, seeds)

    def load(self, name: str) -> Load:
        if self.name == "mocks" and name.isdecimal() and int(name) > 0:
            return _on_mocks(int(name))
        if name not in (names := self.loads if self.takes_targets else self.suite.loads):
            raise BenchmarkError(f"--loads takes {', '.join(names)}; not '{name}'")
        return self.suite.loads[name]

    def files(self) -> dict[Path, str]:
        """The page and the charts as they should be, or nothing while points are missing."""
        choice = self.choice(self.loads, self.contenders, range(1, self.runs + 1))
        plan, records = choice.plan(SECONDS), Store(self.suite.published).records
        if plan.missing(records):
            return {}
        grid, winners = choice.grid(records), manual.winners(plan.tunings(records))
        bold = ["Bold marks a rival that beats Grapevine's defaults by more than the spread."] if winners else []
        note = paragraph(" ".join([note_on(grid), *bold, manual.source_note(self.suite.published)]))
        page = manual.with_block(self.page, f"overload {self.name}", [self.summary(grid), note, winners])
        return {self.page: page} | {manual.IMAGES / name: draw(grid) for name, draw in self.charts.items()}


def _summary(suite: Suite, rows: Mapping[str, Columns]) -> Callable[[Grid], str]:
    return lambda grid: column_for_each(grid, ((suite.loads[name].title, each) for name, each in rows.items()))


# More and more agents on mock engines that have memory for about 30 of them.


def _on_mocks(agents: int) -> Load:
    return Load(f"{agents} agents", Crowd("agents", Agents(0), Chats()), agents, Mocks())


def _rates_chart(grid: Grid) -> str:
    labels = Labels(
        title="Throughput when agents outgrow the KV caches",
        subtitle="Real routers, four mock engines. Admission control queues new sessions until they fit. "
        "Higher is better.",
        x="concurrent agents",
        y="throughput, turns/s",
        mark=(30, "the caches hold about 30 agents"),
    )
    lines: dict[str, dict[int, float]] = {}
    for (_, contender), runs in grid.items():
        title = "Grapevine without admission control" if contender.name == OFF else contender.kind
        lines.setdefault(title, {})[round(runs[0].point.load)] = PER_SECOND.runs(runs).median
    return line_chart(lines, labels)


_MOCKS = Suite("mocks.jsonl", {str(n): _on_mocks(n) for n in (16, 24, 36, 48, 60)}, (PER_SECOND, *DETAILS), SECONDS)
# The chart has the rates under all loads. The table adds what they cost, just below the caches' size and at twice that.
_MOCKS_ROWS: dict[str, Columns] = {
    "24": (PER_SECOND, PER_SECOND.spread(), LONGEST),
    "60": (PER_SECOND, PER_SECOND.spread(), CACHED, MEDIAN, LONGEST),
}
MOCKS = Part(
    name="mocks",
    suite=_MOCKS,
    loads=tuple(_MOCKS.loads),
    contenders=(DEFAULT, OFF, "smg", "smg-tuned"),
    at_once=12,
    summary=_summary(_MOCKS, _MOCKS_ROWS),
    charts={"overload.svg": _rates_chart},
)


# Smaller agents on Dynamo's mockers, by the share of the KV memory that they need.


def _on_mockers(share: float, large_factor: int = 1, told_factor: int = 1) -> Load:
    """The rivals read no size of the KV memory, so a wrong one changes nothing for them."""
    agents = Agents(0, 1000, (3000, 5000), 200, 8, turns=(8, 16), pause_s=(1, 3), large_factor=large_factor)
    crowd = Crowd("uneven-agents" if large_factor > 1 else "small-agents", agents, Chats(gap_s=4, output_tokens=8))
    scale = Mockers().scale(crowd.name)
    users = agents.users_at(share, scale.engines, scale.kv_tokens)
    title = f"{users} {'uneven ' * (large_factor > 1)}agents"
    if told_factor > 1:
        return Load(f"{title}, wrong size", crowd, users, Mockers("mockers-wrong-size", told_factor), Mockers())
    return Load(title, crowd, users, Mockers())


_DYNAMO_LOADS = {
    "0.9": _on_mockers(0.9, large_factor=3),
    "2.0": _on_mockers(2),
    "2.0-wrong-size": _on_mockers(2, told_factor=4),
    "4.0": _on_mockers(4),
}
_DYNAMO = Suite("dynamo.jsonl", _DYNAMO_LOADS, (PER_MINUTE, *DETAILS), SECONDS)
_DYNAMO_ROWS: dict[str, Columns] = {
    "0.9": (PER_MINUTE, LONGEST),
    "2.0": (PER_MINUTE, PER_MINUTE.spread(), CACHED, MEDIAN, LONGEST),
    "2.0-wrong-size": (PER_MINUTE,),
    "4.0": (PER_MINUTE, LONGEST),
}
_OF_DYNAMO = ("kv", "kv-tuned", "thunderagent", "thunderagent-tuned")
DYNAMO = Part(
    name="dynamo",
    suite=_DYNAMO,
    loads=tuple(_DYNAMO_LOADS),
    contenders=(DEFAULT, *_OF_DYNAMO),
    at_once=6,
    summary=_summary(_DYNAMO, _DYNAMO_ROWS),
    other_contenders=(OFF, "smg", "smg-tuned", "thunderagent-bounded"),
)


# Two tenants on the mock engines.


def _share_of_a(runs: Sequence[Record]) -> str:
    """Weights apply within a class, so the interactive requests do not count."""
    a, b = (median(each.players[name].service_tokens or 0 for each in runs) for name in "ab")
    return f"{a / max(a + b, 1) * 100:.0f}"


_FAIRNESS: Columns = (
    Column("smaller tenant's share, %", _share_of_a),
    LONGEST.of("b", "larger tenant's max TTFT, s"),
    P90.of("interactive", "interactive requests' TTFT p90, s"),
)


def _fairness(grid: Grid) -> str:
    heads = ("`--admission off`" if each.name == OFF else f"weights {each.name}" for _, each in grid)
    return markdown(("measure", *heads), ((row.title, *map(row.cell, grid.values())) for row in _FAIRNESS), False)


_FLOOD = Load("32 and 64 agents", Tenants("tenants", Agents(0), Chats(2, 2000, 8)), 96, Mocks())
_TENANTS = Suite("tenants.jsonl", {"agents": _FLOOD}, (*_FAIRNESS, FAILED), SECONDS)
TENANTS = Part("tenants", _TENANTS, ("agents",), ("1:1", "3:1", OFF), at_once=12, summary=_fairness, runs=1)


# One load of another part over TTFT targets.

# No router can meet 1 s here, since an idle engine takes longer to prefill the first turn of a session.
TARGETS = Part(
    name="target",
    suite=replace(_MOCKS, file="target.jsonl"),
    loads=("60",),
    contenders=(OFF, DEFAULT, "2x", "1.5x", "1.25x", "0.5x", "1s"),
    at_once=12,
    summary=frontier.table,
    runs=1,
    page=TRADE_OFF,
)
# Its data is that of the part `dynamo`, so that their common points are measured once.
FRONTIER = Part(
    name="frontier",
    suite=_DYNAMO,
    loads=("2.0",),
    contenders=(
        OFF,
        DEFAULT,
        "40s",
        "30s",
        "25s",
        "20s",
        "15s",
        "smg",
        "smg-tuned",
        *_OF_DYNAMO,
        "thunderagent-bounded",
    ),
    at_once=6,
    summary=frontier.table,
    page=TRADE_OFF,
    charts={"frontier.svg": frontier.chart},
)
