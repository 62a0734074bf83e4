"""The load of `tools/bench gpu`, and its report, which needs only the records. gpu.md has the method."""

from dataclasses import replace
from pathlib import Path
from statistics import median

from ...table import markdown
from ..contenders import DEFAULT, NATIVE_THUNDERAGENT, OFF, Contender
from ..fleets.fleet import Fleet
from ..reports.tables import CACHED, CHATS, FAILED, MEDIAN, P90, PER_MINUTE, STALL, START, TOKENS, Grid
from ..reports.text import paragraph
from ..store import Record, Records
from ..tuning import THUNDERAGENT_FULL
from ..workloads.own import Crowd
from .h100 import AGENTS
from .sessions import QUESTIONS
from .suite import Load, Suite, note_on

PAGE = Path("tools/benchmarks/gpu.md")
SECONDS = 1200
FILL = 2  # The agents' contexts are so many times the cache.
CROWD = Crowd("gpu-agents", replace(AGENTS, first_tokens=(80_000, 120_000), ramp_s=20), QUESTIONS)
# ThunderAgent is the best rival on simulated GPUs, and has the tuning that won there.
CONTENDERS = {
    DEFAULT: Contender(DEFAULT, 3),
    OFF: Contender(OFF, 3),
    NATIVE_THUNDERAGENT: Contender(NATIVE_THUNDERAGENT, 1, THUNDERAGENT_FULL),
}
SUITE = Suite("gpu.jsonl", {}, (PER_MINUTE, TOKENS, CACHED, MEDIAN, P90, STALL, START, CHATS[0], FAILED), SECONDS)


def load_on(fleet: Fleet) -> Load:
    agents = CROWD.agents.users_at(FILL, 1, fleet.scale(CROWD.name).kv_tokens)
    return Load(CROWD.name, CROWD, agents, fleet)


def _times(runs: list[Record], is_aligned: bool) -> str:
    if not runs:
        return ""
    rows = []
    for title in runs[0].times:
        measured_ms, expected_ms = map(median, zip(*(each.times[title] for each in runs), strict=True))
        rows.append((title, f"{measured_ms:,.1f}", f"{expected_ms:,.1f}", f"{expected_ms / measured_ms:.2f}"))
    return markdown(("at the idle engine", "measured, ms", "a node's model, ms", "ratio"), rows, is_aligned)


def _report_of(runs: list[Record], is_aligned: bool) -> list[str]:
    cells = {each: [run for run in runs if run.point.contender == each] for each in CONTENDERS.values()}
    grid: Grid = {("", each): own for each, own in cells.items() if own}
    rows = [(column.title, *map(column.cell, grid.values())) for column in SUITE.columns]
    setting = runs[0].setting
    note = f"The engine is {setting.engines}. Its cache holds {setting.scale.kv_tokens:,} tokens."
    return [
        paragraph(f"{note} There are {runs[0].point.load:g} agents. {note_on(grid)}"),
        markdown(("", *(each.title for _, each in grid)), rows, is_aligned),
        _times([each for each in runs if each.times], is_aligned),
    ]


def report(records: Records, is_aligned: bool = True) -> list[str]:
    """The paragraphs and tables of each type of GPU."""
    by_fleet: dict[str, list[Record]] = {}
    for point, record in sorted(records.items()):
        by_fleet.setdefault(point.fleet, []).append(record)
    blocks = [block for runs in by_fleet.values() for block in _report_of(runs, is_aligned) if block]
    return blocks or ["There is no run yet."]
