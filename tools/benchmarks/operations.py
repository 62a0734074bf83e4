"""tools/bench operations [EVENT...] [--loads X...] [--pd] [--nodes N] [--seconds S]
    what restarts, a partition, wrong clocks and sick engines cost agents, each against an undisturbed twin, with real
    nodes and mock engines; it takes 16 minutes on two cores, and needs ip, iptables, and root or user namespaces

README.md explains the method and the columns.
"""

import argparse
import multiprocessing
import shlex
import sys
from collections import Counter
from pathlib import Path

from lib.operations.events import EVENTS, twin_of
from lib.operations.trial import Plan, Record, measure
from lib.overload.contenders import CORES
from lib.overload.figures import quantile
from lib.overload.report import table
from lib.run import BenchmarkError, build, machine, run

RECOVERED_SHARE = 0.9  # of the twin's turns within RECOVERY_WINDOW_S
RECOVERY_WINDOW_S = 15
LATENESS_MAX_S = 0.1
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


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("events", nargs="*", help=f"{', '.join(EVENTS)} (all)")
    parser.add_argument("--loads", nargs="+", type=float, default=[0.8, 2], help="times what the caches hold (0.8 2)")
    parser.add_argument("--pd", action="store_true", help="four prefill and four decode engines")
    parser.add_argument("--nodes", type=int, default=3, help="(3)")
    parser.add_argument("--warm-up", type=float, default=60, help="seconds before the event (60)")
    parser.add_argument("--seconds", type=float, default=180, help="from the event on; a fault lasts half (180)")
    parser.add_argument("--at-once", type=int, default=3 * len(CORES), help="runs side by side (three a core)")
    parser.add_argument("--seed", type=int, default=1, help="of the sessions (1)")
    parser.add_argument("--flags", type=shlex.split, default=[], help="further flags of the nodes, as one word")
    parser.add_argument("--logs", type=Path, help="keep the logs in this folder")
    options = parser.parse_args()
    if unknown := set(options.events) - set(EVENTS):
        parser.error(f"no event {min(unknown)}; there are {', '.join(EVENTS)}")
    if min(options.nodes - 1, options.seconds, options.at_once, *options.loads) <= 0:
        parser.error("--nodes must be at least 2, and --seconds, --at-once and --loads must be positive")
    return options


def main() -> None:
    options = parse()
    plan = Plan(options.nodes, options.pd, options.warm_up, options.seconds, options.seed, options.flags, options.logs)
    wanted = {each for name in options.events or EVENTS for each in (name, twin_of(name))}
    points = [(name, load) for load in options.loads for name in EVENTS if name in wanted]
    build("grapevine", "vinectl", "mockworker", "gv_test_clock")
    print(f"{len(points)} runs of {plan.warm_up_s + plan.seconds:g} s; {machine()}", file=sys.stderr)
    with multiprocessing.get_context("fork").Pool(options.at_once, maxtasksperchild=1) as pool:
        records = dict(zip(points, pool.starmap(measure, [(*point, plan) for point in points], 1), strict=True))
        # Leaving the block sends SIGTERM, which a worker that is just being forked can miss.
        pool.close()
        pool.join()
    rows = []
    for (name, load), record in records.items():
        rows.append([f"{load:g}", *cells_of(name, record, records[twin_of(name), load], plan.seconds)])
        failures = [f"{count} times {text}" for text, count in Counter(record.failures).most_common(3)]
        for text in [*failures, *record.wrongly_blamed.values()]:
            print(f"{name} at {load:g}: {text}", file=sys.stderr)
    print(table(HEADS, rows))
    lateness_s = max(quantile(record.lateness_s, 0.99) for record in records.values())
    if lateness_s > LATENESS_MAX_S:
        raise BenchmarkError(f"the clients were {lateness_s:.2f} s late, so the figures do not hold; lower --at-once")


if __name__ == "__main__":
    run(main)
