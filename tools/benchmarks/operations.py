"""What do restarts and faults cost, and can an autoscaler trust the gauge?

Real nodes and mock engines serve the agents of `overload`. A load is their size as a multiple of what the caches hold.
"""

import asyncio
import multiprocessing
import shlex
import shutil
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from lib.driver import Driver, check_names
from lib.load import figures
from lib.load.cpu import lateness_problem
from lib.load.fleets.fleet import MOCK_SCALE, start_mocks
from lib.load.workloads.client import Client
from lib.load.workloads.senders import Agents
from lib.operations.events import EVENTS, twin_of
from lib.operations.trial import Plan, Record, measure
from lib.proxies import ALL_CORES, Proxy, Setup
from lib.run import BenchmarkError, processes
from lib.table import print_table

DRIVER = Driver(__doc__, "grapevine", "vinectl", "mockworker", "gv_test_clock")
RECOVERED_SHARE = 0.9  # of the twin's turns within RECOVERY_WINDOW_S
RECOVERY_WINDOW_S = 15
FIRST_ENGINES = 2
HEADS = (
    "load",
    "event",
    "lasted, s",
    "errors",
    "turns",
    "of the twin's",
    "while it lasted",
    "recomputed tokens",
    "recovered after, s",
    "named after, s",
    "healthy engines blamed",
)


def share_of_turns(record: Record, twin: Record, start: float, end: float) -> float:
    own, usual = (sum(start <= at < end for at in each.turns_at) for each in (record, twin))
    return own / max(usual, 1)


def recovery(record: Record, twin: Record, seconds: float) -> str:
    if record is twin or record.over_at is None or record.over_at + RECOVERY_WINDOW_S > seconds:
        return "-"
    last = int(seconds - record.over_at - RECOVERY_WINDOW_S)
    for delay in range(last + 1):
        start = record.over_at + delay
        if share_of_turns(record, twin, start, start + RECOVERY_WINDOW_S) >= RECOVERED_SHARE:
            return str(delay)
    return f"> {last}"


def cells_of(name: str, record: Record, twin: Record, seconds: float) -> list[object]:
    lasted = f"> {seconds:g}" if record.over_at is None else f"{record.over_at:.0f}"
    named = "never" if record.named_at is None else f"{record.named_at:.0f}"
    return [
        EVENTS[name].title,
        "-" if record is twin else lasted,
        len(record.failures),
        len(record.turns_at),
        *(f"{share_of_turns(record, twin, 0, end):.2f}" for end in (seconds, record.over_at or seconds)),
        f"{record.recomputed_tokens:,}",
        recovery(record, twin, seconds),
        named if EVENTS[name].harms_engine or EVENTS[name].splits_mesh else "-",
        len(record.wrongly_blamed),
    ]


@DRIVER.part(events=("roll",), loads=(0.2,), warm_up=1, seconds=4)
def disruptions(
    events: tuple[str, ...] = tuple(name for name in EVENTS if name != twin_of(name)),
    loads: tuple[float, ...] = (0.8, 2),
    pd: bool = False,
    nodes: int = 3,
    warm_up: float = 60,
    seconds: float = 180,
    at_once: int = 3 * len(ALL_CORES),
    seed: int = 1,
    flags: str = "",
    logs: Path | None = None,
) -> None:
    """Each event against an undisturbed twin; 16 minutes on two cores. tools/benchmarks/README.md explains the columns.
    A fault lasts half of --seconds. --pd has four prefill and four decode engines, --flags go to the nodes, and --logs
    keeps their logs. It needs ip, iptables, and root or user namespaces."""
    check_names("--events", events, list(EVENTS))
    if nodes < 2:
        raise BenchmarkError("--nodes must be at least 2")
    has_iptables = shutil.which("iptables") or shutil.which("iptables", path="/usr/sbin")
    if not has_iptables and any(EVENTS[name].splits_mesh for name in events):
        raise BenchmarkError("the event partition needs iptables. Install it, or choose other --events.")
    plan = Plan(nodes, pd, warm_up, seconds, seed, shlex.split(flags), logs)
    wanted = {each for name in events for each in (name, twin_of(name))}
    points = [(name, load) for load in loads for name in EVENTS if name in wanted]
    print(f"{len(points)} runs of {warm_up + seconds:g} s", file=sys.stderr)
    with multiprocessing.get_context("fork").Pool(at_once, maxtasksperchild=1) as pool:
        results = pool.starmap_async(measure, [(*point, plan) for point in points], 1)
        # Leaving the block sends SIGTERM, which a worker that is just being forked can miss. So the workers end
        # first, also if a run has failed.
        pool.close()
        pool.join()
    records = dict(zip(points, results.get(), strict=True))
    rows = []
    for (name, load), record in records.items():
        rows.append([f"{load:g}", *cells_of(name, record, records[twin_of(name), load], seconds)])
        failures = [f"{count} times {text}" for text, count in Counter(record.failures).most_common(3)]
        for text in [*failures, *record.wrongly_blamed.values()]:
            print(f"{name} at {load:g}: {text}", file=sys.stderr)
    print_table(HEADS, rows)
    lateness_s = max(figures.quantile(record.lateness_s, 0.99) for record in records.values())
    if lateness_problem(lateness_s) and not DRIVER.is_short:
        raise BenchmarkError(lateness_problem(lateness_s))


async def read_gauges(nodes: list[Proxy], users: int, seconds: float) -> list[int]:
    agents = asyncio.create_task(Agents(users).play(Client([node.port for node in nodes]), "gauge"))
    await asyncio.wait([agents], timeout=seconds)
    if agents.done():
        agents.result()
    return [round(node.metric("gv_model_engines_needed")) for node in nodes]


def follow_gauge(load: float, seconds: float) -> list[object]:
    users, engines = Agents(0).users_at(load, FIRST_ENGINES, MOCK_SCALE.kv_tokens), FIRST_ENGINES
    cells: list[object] = [f"{load:g}", users]
    for _ in range(2):
        with processes(own_sessions=True) as group:
            nodes = Setup(group, start_mocks(group, count=engines), ALL_CORES).cluster(2, "--threads=1")
            gauges = asyncio.run(read_gauges(nodes, users, seconds))
        cells.append(" and ".join(map(str, gauges)))
        engines = max(1, *gauges)
    return cells


@DRIVER.part(loads=(0.5,), seconds=2)
def autoscaling(loads: tuple[float, ...] = (0.5, 1, 2, 4), seconds: float = 150) -> None:
    """gv_model_engines_needed at two nodes with two engines, and then with as many as it asked for; five minutes.
    Each fleet starts with fresh nodes and empty caches."""
    with ProcessPoolExecutor(len(loads)) as pool:
        heads = ("load", "agents", "gauge at each node, with two engines", "once it is followed")
        print_table(heads, pool.map(partial(follow_gauge, seconds=seconds), loads))


if __name__ == "__main__":
    DRIVER.main()
