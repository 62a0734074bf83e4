"""The loads of `tools/bench load sessions`: agents of the size of real ones, whose clients give up."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median

from ...run import BenchmarkError
from ..fleets.simulated_gpus import HOST_TIER, SimulatedGpus
from ..reports.tables import CACHED, CHATS, FAILED, MEDIAN, PACE, PER_MINUTE, RUNS, Column, Columns
from ..reports.text import seconds as in_words
from ..store import Record
from ..workloads.own import Crowd
from ..workloads.recorded import Recorded
from ..workloads.scripts import Cuts, read_test_half
from ..workloads.senders import Chats
from .h100 import AGENTS, GPUS_WAITED
from .suite import Load, Suite

TRACE = Path("agentic/trace.jsonl")  # in a folder of traces
SECONDS = 3600
# The longest sessions have hundreds of turns, and would alone decide when a set is finished.
TURNS_MAX = 20
PAUSE_MAX_S, PATIENCE_S = 10, 300
FILL = 2  # times the users that fit
SESSIONS_PER_USER = 1.5

# By name: the engine, and how many users fit its largest cache, with the mean prompt of the set at FILL.
RECORDED = {
    "moe": (SimulatedGpus(("moe",)), 20),
    "moe-host-tier": (SimulatedGpus(("moe",), variant=HOST_TIER), 30),
    "ranks": (SimulatedGpus(("ranks",)), 25),
}
LONGER, LONGER_USERS, LONGER_SECONDS = "longer", 26, 900
LONGER_AGENTS = replace(AGENTS, first_tokens=(120_000, 200_000), ramp_s=20)
QUESTIONS = Chats(gap_s=5, prompt_tokens=4000, output_tokens=20)
NAMES = (*RECORDED, LONGER)


def _finish_s(runs: Sequence[Record]) -> str:
    """An unfinished set is slower than any other."""
    return in_words(median(each.figures.finish_s or math.inf for each in runs))


def _finished(runs: Sequence[Record]) -> str:
    count = runs[0].figures.sessions
    return f"{median(each.figures.finished_sessions or 0 for each in runs):g} of {count}" if count else "-"


COLUMNS: Columns = (
    *(Column("finished in, s", _finish_s), Column("finished sessions", _finished), PER_MINUTE, *PACE),
    *(CACHED, MEDIAN, *CHATS, FAILED, RUNS, GPUS_WAITED),
)


@dataclass(frozen=True)
class Options:
    traces: Path | None
    cuts: Cuts
    fill: float = FILL
    patience_s: float = PATIENCE_S
    seconds: float | None = None


def _load(name: str, options: Options) -> Load:
    if name == LONGER:
        crowd = Crowd("h100-longer", LONGER_AGENTS, QUESTIONS, options.patience_s)
        return Load(name, crowd, LONGER_USERS, SimulatedGpus(("moe",)), seconds=options.seconds or LONGER_SECONDS)
    if not options.traces:
        raise BenchmarkError(f"the load {name} plays a trace: give --traces a folder with {TRACE}")
    fleet, fitting = RECORDED[name]
    users, file = math.ceil(options.fill * fitting), options.traces / TRACE
    sessions = read_test_half(file, options.cuts.turns_max)[: round(SESSIONS_PER_USER * users)]
    if len(sessions) < users:
        raise BenchmarkError(f"{file} has {len(sessions)} test sessions for the {users} users of {name}: lower --fill")
    return Load(name, Recorded("agentic-trace", sessions, options.cuts, options.patience_s), users, fleet)


def suite(names: Sequence[str], options: Options) -> Suite:
    return Suite("sessions.jsonl", {name: _load(name, options) for name in names}, COLUMNS, options.seconds or SECONDS)
