"""What happens when agents outgrow the KV caches, here and behind SMG and Dynamo?

A point is one contender under one load. It has engines of its own and runs for --seconds, of which the first third is
not counted. --at-once points run side by side. SMG and Dynamo are installed from PyPI, and run in a network namespace
that has only loopback. tools/benchmarks/README.md has the method. Each part takes up to ten minutes.

--flags go to grapevine, --logs keeps the logs of each point, and --cache is that of tests/engines/run.
--keep saves each point in a folder, and --combine reports the points of such a folder without measuring.
--docs writes a summary into docs/performance/benchmarks.md. One point, to try a setting:

    tools/bench overload mocks --routers grapevine --loads 60 --seconds 90 --flags='--policy cache_aware'
"""

import subprocess
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

from lib import driver
from lib.overload import dynamo, kept, on_dynamo, on_mocks, tenants
from lib.overload.contenders import RELEASE, RELEASE_BIN, SMG, Grapevine
from lib.overload.part import Given, Part
from lib.overload.points import Plan, Point, check_lateness, measure_points
from lib.overload.report import paragraph
from lib.routers import install, isolate
from lib.run import BIN, BenchmarkError, machine

DRIVER = driver.Driver(__doc__, "grapevine", "mockworker")
PARTS = {
    "mocks": (on_mocks.PART, "More and more agents on mock engines, against SMG."),
    "dynamo": (on_dynamo.PART, "Agents on Dynamo's mockers, against its KV router and its ThunderAgent."),
    "tenants": (tenants.PART, "The shares and priorities of tenants that flood the engines."),
}


def install_contenders(name: str, routers: tuple[str, ...], cache: Path) -> None:
    """With programs of others, this program then starts again without a network."""
    if RELEASE in routers and not RELEASE_BIN.exists():
        subprocess.run(["tools/build-releases"], check=True, stdout=sys.stderr)
    if "smg" in routers:
        install(SMG)
    if name == "dynamo":
        dynamo.install(cache)
    if "smg" in routers or name == "dynamo":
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
    trace: Path = Path("tools/replay/sample/conversation.jsonl"),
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
        install_contenders(name, routers, cache)
        given = Given(Grapevine(BIN, flags), trace, cache)
        points = [Point(load, router, partial(part.start, given, load, router)) for load, router in wanted]
        conditions = kept.Conditions(seconds, flags, machine().rpartition("; load")[0])
        results = measure_points(points, Plan(seconds, at_once, seed, logs))
    if keep:
        kept.keep(keep, name, results, conditions)
    if docs and conditions.flags:
        raise BenchmarkError(f"--docs takes the defaults, but these points had --flags='{conditions.flags}'")
    report = part.report(replace(results, figures={cell: results.figures[of] for cell, of in sources.items()}))
    footnote = f"One {conditions.seconds:g} s run each, {results.failure_count()} failures; {conditions.where}."
    lateness = f"The clients' timers were up to {results.lateness_p99_s * 1000:.0f} ms late (p99)."
    print(report.details, paragraph(f"{footnote} {lateness}"), sep="\n\n")
    for router in routers:
        for failure in list(dict.fromkeys(results.failures(router)))[:3]:
            print(f"failed at {router}: {failure}", file=sys.stderr)
    if not DRIVER.is_short:
        check_lateness(results.lateness_p99_s)
    if docs:
        report.write_to_page(name, footnote)


for _name, (_part, _summary) in PARTS.items():
    _function = partial(compare, _name, routers=_part.contenders, loads=_part.loads, at_once=_part.at_once)
    DRIVER.parts[_name] = driver.Part(_summary, _function, {"loads": _part.loads[:1], "seconds": 10})

if __name__ == "__main__":
    DRIVER.main()
