"""What happens when agents outgrow the KV caches, here and behind SMG and Dynamo?

A point is one contender under one load. It has engines of its own and runs for --seconds, of which the first third is
not counted. --at-once points run side by side. SMG and Dynamo are installed from PyPI, and run in a network namespace
that has only loopback. tools/benchmarks/README.md has the method. Each part takes up to ten minutes.

--flags go to grapevine, --logs keeps the logs of each point, and --cache is that of tests/engines/run.
--keep saves each point in a folder, and --combine reports the points of such a folder without measuring.
--docs writes a summary into docs/performance. One point, to try a setting:

    tools/bench overload mocks --routers grapevine --loads 60 --seconds 90 --flags='--policy cache_aware'

In `target` and `frontier`, --routers also takes TTFT targets of Grapevine: 30s, or 2x for twice the TTFT p99 of `off`.
With --docs, the points of --routers replace those in tools/benchmarks/results, and the page is written from all there.
"""

import subprocess
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

from lib import driver
from lib.overload import dynamo, kept, on_dynamo, on_mocks, sweep, sweep_report, tenants
from lib.overload.contenders import RELEASE, RELEASE_BIN, SMG, Grapevine
from lib.overload.part import Given, Part
from lib.overload.points import Plan, Point, check_lateness, measure_points
from lib.overload.report import paragraph
from lib.routers import install, isolate
from lib.run import BIN, BenchmarkError

DRIVER = driver.Driver(__doc__, "grapevine", "mockworker")
PARTS = {
    "mocks": (on_mocks.PART, "More and more agents on mock engines, against SMG."),
    "dynamo": (on_dynamo.PART, "Agents on Dynamo's mockers, against its KV router and its ThunderAgent."),
    "tenants": (tenants.PART, "The shares and priorities of tenants that flood the engines."),
}
SWEEPS = (
    (sweep.TARGET, "Whether TTFT targets are met on mock engines at twice what fits, and what they cost."),
    (sweep.FRONTIER, "Throughput against TTFT p99 over targets, beside SMG, Dynamo's KV router and ThunderAgent."),
)
TRACE = Path("tools/replay/sample/conversation.jsonl")


def install_contenders(part: Part, routers: tuple[str, ...], cache: Path) -> None:
    """With programs of others, this program then starts again without a network."""
    if RELEASE in routers and not RELEASE_BIN.exists():
        subprocess.run(["tools/build-releases"], check=True, stdout=sys.stderr)
    if "smg" in routers:
        install(SMG)
    if part is on_dynamo.PART:
        dynamo.install(cache)
    if "smg" in routers or part is on_dynamo.PART:
        isolate()


def check_choice(part: Part, routers: tuple[str, ...], loads: tuple[str, ...], trace: Path) -> None:
    driver.check_names("--routers", routers, [*part.contenders, *part.other_contenders])
    driver.check_names("--loads", tuple(load for load in loads if not part.is_load(load)), list(part.loads))
    if not trace.is_file():
        raise BenchmarkError(f"--trace: there is no file {trace}")


def compare(
    name: str,
    routers: tuple[str, ...] = (),
    loads: tuple[str, ...] = (),
    at_once: int = 1,
    seconds: float = 180,
    seed: int = 1,
    flags: str = "",
    trace: Path = TRACE,
    cache: Path = dynamo.CACHE,
    logs: Path | None = None,
    keep: Path | None = None,
    combine: Path | None = None,
    docs: bool = False,
) -> None:
    part = PARTS[name][0]
    check_choice(part, routers, loads, trace)
    if docs and ((routers, loads, flags) != (part.contenders, part.loads, "") or DRIVER.is_short):
        raise BenchmarkError("--docs takes the defaults: leave out --routers, --loads, --flags and --short")
    if keep and combine:
        raise BenchmarkError("--combine measures nothing that --keep could keep")
    sources = {(load, router): (part.same_as(load, router), router) for load in loads for router in routers}
    wanted = list(dict.fromkeys(sources.values()))
    if combine:
        results, conditions = kept.combine(combine, name, wanted)
    else:
        install_contenders(part, routers, cache)
        given = Given(Grapevine(BIN, flags), trace, cache)
        points = [Point(load, router, partial(part.start, given, load, router)) for load, router in wanted]
        conditions = kept.Conditions.here(seconds, flags)
        results = measure_points(points, Plan(seconds, at_once, seed, logs))
    if keep:
        kept.keep(keep, name, results, conditions)
    if docs and conditions.flags:
        raise BenchmarkError(f"--docs takes the defaults, but these points had --flags='{conditions.flags}'")
    report = part.report(replace(results, figures={cell: results.figures[of] for cell, of in sources.items()}))
    footnote = f"One {conditions.seconds:g} s run each, {results.failure_count()} failures; {conditions.where}."
    lateness = f"The clients' timers were up to {results.lateness_p99_s * 1000:.0f} ms late (p99)."
    print(report.details, paragraph(f"{footnote} {lateness}"), sep="\n\n")
    results.print_failures()
    if not DRIVER.is_short:
        check_lateness(results.lateness_p99_s)
    if docs:
        report.write_to_page(name, footnote)


def compare_targets(
    chosen: sweep.Sweep,
    routers: tuple[str, ...] = (),
    at_once: int = 1,
    seconds: float = 180,
    seed: int = 1,
    flags: str = "",
    cache: Path = dynamo.CACHE,
    logs: Path | None = None,
    keep: Path | None = None,
    combine: Path | None = None,
    docs: bool = False,
) -> None:
    chosen.check_names(routers)
    if docs and (flags or seed != 1 or DRIVER.is_short):
        raise BenchmarkError("--docs takes the defaults: leave out --flags, --seed and --short")
    if keep and combine:
        raise BenchmarkError("--combine measures nothing that --keep could keep")
    if combine:
        records = chosen.read(combine, routers)
    else:
        install_contenders(chosen.part, routers, cache)
        earlier = chosen.read(sweep.RESULTS) | (chosen.read(keep) if keep else {})
        given = Given(Grapevine(BIN, flags), TRACE, cache)
        records = chosen.measure(routers, given, Plan(seconds, at_once, seed, logs), earlier)
    if keep:
        chosen.write(keep, records)
    lateness_s = max(record.lateness_p99_s for record in records.values())
    lateness = f"The clients' timers were up to {lateness_s * 1000:.0f} ms late (p99)."
    print(sweep_report.table(records), paragraph(f"{sweep_report.footnote(records)} {lateness}"), sep="\n\n")
    if not DRIVER.is_short:
        check_lateness(lateness_s)
    if docs:
        sweep_report.publish(chosen, records)


for _name, (_part, _summary) in PARTS.items():
    _function = partial(compare, _name, routers=_part.contenders, loads=_part.loads, at_once=_part.at_once)
    DRIVER.parts[_name] = driver.Part(_summary, _function, {"loads": _part.loads[:1], "seconds": 10})
for _sweep, _summary in SWEEPS:
    _function = partial(compare_targets, _sweep, routers=_sweep.contenders, at_once=len(_sweep.contenders))
    DRIVER.parts[_sweep.name] = driver.Part(_summary, _function, {"routers": _sweep.short_contenders, "seconds": 10})

if __name__ == "__main__":
    DRIVER.main()
