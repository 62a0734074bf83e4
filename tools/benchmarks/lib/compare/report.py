"""The tables and the verdict of a comparison."""

from statistics import geometric_mean

from ..table import print_table
from .loads import Load
from .ratios import TINY, Pairs, ratio, regressions
from .runs import Figures

Results = dict[tuple[Load, str], list[Figures]]  # by load and side, for each seed
GOALS = {"off": 0.95, "reported": 0.9}  # of that side's throughput


def _rows(loads: list[Load]) -> dict[str, list[Load]]:
    groups = {load.group: [other for other in loads if other.group == load.group] for load in loads}
    rows = {load.name: [load] for load in loads}
    for name, members in (groups | {"all": loads}).items():
        overloaded = [load for load in members if load.is_overloaded]
        for title, some in ((f"mean of {name}", members), (f"mean of {name}, overloaded", overloaded)):
            if some and some not in rows.values():
                rows[title] = some
    return rows


def report(loads: list[Load], results: Results, baseline: str) -> list[str]:
    """Print the tables, and return the regressions."""

    def pairs(members: list[Load], side: str) -> Pairs:
        return [list(zip(results[load, "tree"], results[load, side], strict=True)) for load in members]

    def cells(members: list[Load], side: str) -> list[object]:
        turns = geometric_mean(max(TINY, run.turns_per_minute) for load in members for run in results[load, side])
        return [f"{turns:,.0f}", *(ratio(pairs(members, side), figure) for figure in Figures._fields)]

    rows = _rows(loads)
    titles = {"off": "--admission off", "reported": "cached tokens in responses", "baseline": baseline}
    heads = ("load", "its turns a minute", "throughput", "TTFT p50", "TTFT p99")
    for side, title in titles.items():
        print(f"\n### The working tree over {title}: geometric means (95 % intervals)")
        print_table(heads, ((name, *cells(members, side)) for name, members in rows.items()))
    for side, goal in GOALS.items():
        ratios = {load.name: ratio(pairs([load], side), "turns_per_minute") for load in loads}
        missed = "".join(f"\n  {name}: {turns}" for name, turns in ratios.items() if turns.mean < goal)
        print(f"\nBelow {goal} of the throughput with {titles[side]}:{missed or ' none'}", flush=True)
    return [f"{name}: {text}" for name, members in rows.items() for text in regressions(pairs(members, "baseline"))]
