"""What happens when agents outgrow the KV caches, here and behind SMG and Dynamo?

A point is one contender under one load. It has engines of its own and runs for --seconds, of which the first third is
not counted. --at-once points run side by side. SMG and Dynamo are installed from PyPI. tools/benchmarks/README.md
has the method.

--flags go to grapevine, and --logs keeps the logs of each point. --keep saves the points in a folder, from which the
same command resumes. --combine reports the points of such a folder without measuring. One point, to try a setting:

    tools/bench overload mocks --routers grapevine --loads 60 --seconds 90 --flags='--policy cache_aware'

In `target` and `frontier`, --routers also takes TTFT targets of Grapevine: 30s, or 2x for twice the TTFT p99 of `off`.
A rival such as smg-tuned has the flags that won its search. --runs repeats each point with the next seeds.

--docs measures the searches and points that tools/benchmarks/results lacks, as far as --routers and --loads name them.
Once none is missing, it writes the manual from that data. --again first drops the named points, but no search.
"""

from dataclasses import replace
from functools import partial
from pathlib import Path

from lib import driver
from lib.load import older
from lib.load.reports import frontier, manual
from lib.load.store import Store
from lib.load.suites import suite
from lib.load.suites.overload import DYNAMO, FRONTIER, MOCKS, SECONDS, TARGETS, TENANTS, Part
from lib.run import BenchmarkError

DRIVER = driver.Driver(__doc__, "grapevine", "mockworker")
PARTS = (
    (MOCKS, "More and more agents on mock engines, against SMG."),
    (DYNAMO, "Agents on Dynamo's mockers, against its KV router and its ThunderAgent."),
    (TENANTS, "The shares and priorities of tenants that flood the engines."),
    (TARGETS, "Whether TTFT targets are met on mock engines at twice what fits, and what they cost."),
    (FRONTIER, "Throughput against TTFT p99 over targets, beside SMG, Dynamo's KV router and ThunderAgent."),
)
SHORT_ROUTERS = {"target": ("off", "2x"), "frontier": ("40s", "smg", "kv", "thunderagent")}


def compare(
    part: Part,
    routers: tuple[str, ...] = (),
    loads: tuple[str, ...] = (),
    at_once: int = 1,
    seconds: float = SECONDS,
    seed: int = 1,
    runs: int = 1,
    flags: str = "",
    logs: Path | None = None,
    keep: Path | None = None,
    combine: Path | None = None,
    docs: bool = False,
    again: bool = False,
) -> None:
    choice = part.choice(loads, routers, range(seed, seed + (part.runs if docs else runs)))
    if docs and ((flags, seconds, seed, runs, keep) != ("", SECONDS, 1, 1, None) or DRIVER.is_short):
        raise BenchmarkError(
            "--docs takes the defaults: leave out --flags, --seconds, --seed, --runs, --keep and --short"
        )
    if combine and (keep or again):
        raise BenchmarkError("--combine measures nothing, so it takes neither --keep nor --again")
    store = Store(takes_invalid=DRIVER.is_short)
    if folder := keep or combine:
        store = Store(folder / part.suite.file, older.of_overload(folder, part))
    published = Store(part.suite.published)
    choice = choice if docs else replace(choice, winners=published.records)
    plan = choice.plan(seconds, flags, at_once)
    if docs:
        for pair, setup in plan.setups.items():
            store.check(pair, setup.setting)
        for record in store.records.values():
            published.add(record)
        store = published
    try:
        if not combine:
            suite.measure(plan, store, again, logs)
    finally:
        suite.print_report(choice, store.records, lambda grid: frontier.table(grid, True) if part.takes_targets else "")
    suite.check_complete(plan.missing(store.records))
    if docs:
        manual.write(part.page, part.files())


for _part, _summary in PARTS:
    _function = partial(compare, _part, routers=_part.contenders, loads=_part.loads, at_once=_part.at_once)
    _short = {"routers": SHORT_ROUTERS.get(_part.name, _part.contenders), "loads": _part.loads[:1], "seconds": 10}
    DRIVER.parts[_part.name] = driver.Part(_summary, _function, _short)

if __name__ == "__main__":
    DRIVER.main()
