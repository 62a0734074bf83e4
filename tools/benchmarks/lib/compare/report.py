"""The tables and the verdict of a comparison."""

from statistics import geometric_mean

from ..table import print_table
from .loads import Load
from .ratios import Pairs, Ratio, ratio, regressions, set_regressions, speed
from .runs import TINY, Figures

Results = dict[tuple[Load, str], list[Figures]]  # by load and side, for each seed
GOALS = {"off": 0.95, "reported": 0.9, "fixed": 0.95}  # of that side's throughput
TITLES = {"off": "--admission off", "reported": "cached tokens in responses", "fixed": "the best fixed --swap-share"}


def _rows(loads: list[Load]) -> dict[str, list[Load]]:
    groups = {load.group: [other for other in loads if other.group == load.group] for load in loads}
    rows = {load.name: [load] for load in loads}
    for name, members in (groups | {"all": loads}).items():
        overloaded = [load for load in members if load.is_overloaded]
        for title, some in ((f"mean of {name}", members), (f"mean of {name}, overloaded", overloaded)):
            if some and some not in rows.values():
                rows[title] = some
    return rows


def _pairs(results: Results, loads: list[Load], side: str) -> Pairs:
    return [list(zip(results[load, "tree"], results[load, side], strict=True)) for load in loads]


def _print_missed(side: str, ratios: dict[str, Ratio]) -> None:
    missed = "".join(f"\n  {name}: {each}" for name, each in ratios.items() if each.mean < GOALS[side])
    print(f"\nBelow {GOALS[side]} of the throughput with {TITLES[side]}:{missed or ' none'}", flush=True)


def report_steady(loads: list[Load], results: Results, baseline: str) -> list[str]:
    """Print the tables of loads that run for a fixed time, and return the regressions."""

    def cells(members: list[Load], side: str) -> list[object]:
        turns = geometric_mean(max(TINY, run.turns_per_minute) for load in members for run in results[load, side])
        figures = ("turns_per_minute", "ttft_s_p50", "ttft_s_p99")
        return [f"{turns:,.0f}", *(ratio(_pairs(results, members, side), figure) for figure in figures)]

    rows = _rows(loads)
    heads = ("load", "its turns a minute", "throughput", "TTFT p50", "TTFT p99")
    for side in ("off", "reported", "baseline"):
        print(f"\n### The working tree over {TITLES.get(side, baseline)}: geometric means (95 % intervals)")
        print_table(heads, ((name, *cells(members, side)) for name, members in rows.items()))
    for side in ("off", "reported"):
        _print_missed(side, {load.name: ratio(_pairs(results, [load], side), "turns_per_minute") for load in loads})
    return [
        f"{name}: {text}"
        for name, members in rows.items()
        for text in regressions(_pairs(results, members, "baseline"))
    ]


def _set_cells(runs: list[Figures]) -> list[str]:
    mark = "*" if any(run.unserved_turns for run in runs) else ""
    return [
        f"{geometric_mean(run.whole_set_s for run in runs):,.0f}{mark}",
        f"{max(run.longest_stall_s for run in runs):,.0f}",
        f"{max(run.longest_start_s for run in runs):,.0f}",
        str(sum(run.failed_begun_sessions for run in runs)),
    ]


def report_sets(loads: list[Load], results: Results, baseline: str) -> list[str]:
    """The same for fixed sets of sessions. A cell of two figures has the tree's, and then the other side's."""

    def cells(members: list[Load], side: str) -> list[object]:
        ours, other = (_set_cells([run for load in members for run in results[load, of]]) for of in ("tree", side))
        return [speed(_pairs(results, members, side)), *map(" / ".join, zip(ours, other, strict=True))]

    rows = _rows(loads)
    sides = [side for side in ("off", "fixed") if (loads[0], side) in results]
    heads = ("load", "speed", "time to finish, s", "longest stall, s", "longest start, s", "failed begun sessions")
    for side in (*sides, "baseline"):
        print(f"\n### Fixed sets of sessions: the working tree / {TITLES.get(side, baseline)}")
        print_table(heads, ((name, *cells(members, side)) for name, members in rows.items()))
    print("\n* A run failed sessions or met the time limit. Its unserved turns count at the pace of the others.")
    for side in sides:
        _print_missed(side, {load.name: speed(_pairs(results, [load], side)) for load in loads})
    return [
        f"{name}: {text}"
        for name, members in rows.items()
        for text in set_regressions(_pairs(results, members, "baseline"))
    ]
