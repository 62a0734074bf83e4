"""tools/bench overload mocks|dynamo|tenants [--docs] [options]
    more agents than the engines' caches hold: beside SMG on mock engines, and beside Dynamo's KV router and its
    ThunderAgent on Dynamo's mockers; shares and priorities of tenants that flood; up to ten minutes a part

tools/benchmarks/README.md has the method. Each point, which is one contender under one load, has engines of its own,
and several run at the same time. SMG and Dynamo are installed from PyPI, and run in a network namespace that has
nothing but loopback. One point, to try a setting:

    tools/bench overload mocks --only grapevine --loads 60 --seconds 90 --flags='--policy cache_aware'

Points can be measured in separate runs with `--keep FOLDER`. `--combine FOLDER` then reports them together.
"""

import argparse
import subprocess
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

from lib.overload import dynamo, kept, on_dynamo, on_mocks, tenants
from lib.overload.contenders import RELEASE, RELEASE_BIN, SMG, Grapevine
from lib.overload.part import Given, Part
from lib.overload.points import Plan, Point, Results, measure_points
from lib.overload.report import paragraph
from lib.routers import install, isolate
from lib.run import BIN, BenchmarkError, build, machine, run

PARTS = {"mocks": on_mocks.PART, "dynamo": on_dynamo.PART, "tenants": tenants.PART}
LATENESS_MAX_S = 0.1  # of the clients' timers, p99; engines and routers are then as late


def read_options() -> tuple[Part, argparse.Namespace]:
    def words(text: str) -> list[str]:
        return list(dict.fromkeys(text.split(",")))

    def of_each_part(field: str) -> str:
        return "; ".join(f"{name}: {','.join(getattr(part, field))}" for name, part in PARTS.items())

    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("part", choices=PARTS)
    parser.add_argument("--docs", action="store_true", help="write a summary into docs/performance/benchmarks.md")
    parser.add_argument("--only", type=words, help=f"contenders ({of_each_part('contenders')})")
    parser.add_argument("--loads", type=words, help=f"({of_each_part('loads')})")
    parser.add_argument("--seconds", type=float, default=180, help="of a point; the first third is not counted (180)")
    parser.add_argument("--at-once", type=int, help="points that run at the same time (about one core's worth)")
    parser.add_argument("--seed", type=int, default=1, help="of the sessions and the pauses (1)")
    parser.add_argument("--bin", type=Path, default=BIN, help="folder with the grapevine under test")
    parser.add_argument("--flags", default="", help="more flags for it, as --flags='...'")
    parser.add_argument("--logs", type=Path, help="keep the logs of each point in this folder")
    parser.add_argument("--keep", type=Path, help="keep the figures of each point in this folder")
    parser.add_argument("--combine", type=Path, help="measure nothing, and report the points kept in this folder")
    parser.add_argument("--trace", type=Path, default="tools/replay/sample/conversation.jsonl", help="(the sample)")
    parser.add_argument("--cache", type=Path, default=dynamo.CACHE, help="of Dynamo, as for tests/engines/run")
    options = parser.parse_args()
    part = PARTS[options.part]
    if options.docs and (options.only or options.loads or options.flags):
        parser.error("--docs takes the whole part with the defaults: leave out --only, --loads and --flags")
    if options.keep and options.combine:
        parser.error("--combine measures nothing that --keep could keep")
    options.only, options.loads = options.only or part.contenders, options.loads or part.loads
    options.at_once = part.at_once if options.at_once is None else options.at_once
    known = (*part.contenders, *part.other_contenders)
    if not set(options.only) <= set(known):
        parser.error(f"--only takes some of {','.join(known)} in this part")
    if not all(load in part.loads or part.is_load(load) for load in options.loads):
        parser.error(f"--loads takes loads such as {','.join(part.loads)} in this part")
    if options.seconds <= 0 or options.at_once <= 0:
        parser.error("--seconds and --at-once must be above 0")
    if not options.trace.is_file():
        parser.error(f"--trace: there is no file {options.trace}")
    return part, options


def prepare(options: argparse.Namespace) -> None:
    """Build and install. With programs of others, this program then starts again without a network."""
    build("grapevine", "mockworker")
    if RELEASE in options.only and not RELEASE_BIN.exists():
        subprocess.run(["tools/build-releases"], check=True, stdout=sys.stderr)
    if "smg" in options.only:
        install(SMG)
    if options.part == "dynamo":
        dynamo.install(options.cache)
    if "smg" in options.only or options.part == "dynamo":
        isolate()


def measure(part: Part, options: argparse.Namespace, wanted: list[tuple[str, str]]) -> tuple[Results, kept.Conditions]:
    prepare(options)
    given = Given(Grapevine(options.bin, options.flags), options.trace, options.cache)
    points = [Point(load, contender, partial(part.start, given, load, contender)) for load, contender in wanted]
    conditions = kept.Conditions(options.seconds, options.flags, machine().rpartition("; load")[0])
    results = measure_points(points, Plan(options.seconds, options.at_once, options.seed, options.logs))
    if options.keep:
        kept.keep(options.keep, options.part, results, conditions)
    return results, conditions


def main() -> None:
    part, options = read_options()
    sources = {(load, name): (part.same_as(load, name), name) for load in options.loads for name in options.only}
    wanted = list(dict.fromkeys(sources.values()))
    if options.combine:
        results, conditions = kept.combine(options.combine, options.part, wanted)
    else:
        results, conditions = measure(part, options, wanted)
    if options.docs and conditions.flags:
        raise BenchmarkError(f"--docs takes the defaults, but these points had --flags='{conditions.flags}'")
    report = part.report(replace(results, figures={cell: results.figures[of] for cell, of in sources.items()}))
    footnote = f"One {conditions.seconds:g} s run each, {results.failure_count()} failures; {conditions.where}."
    lateness = f"The clients' timers were up to {results.lateness_p99_s * 1000:.0f} ms late (p99)."
    print(report.details, paragraph(f"{footnote} {lateness}"), sep="\n\n")
    for contender in options.only:
        for failure in list(dict.fromkeys(results.failures(contender)))[:3]:
            print(f"failed at {contender}: {failure}", file=sys.stderr)
    if results.lateness_p99_s > LATENESS_MAX_S:
        raise BenchmarkError("the machine was too busy for these figures: end other work, or lower --at-once")
    if options.docs:
        report.write_to_page(options.part, footnote)


if __name__ == "__main__":
    run(main)
