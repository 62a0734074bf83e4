"""How much load does it carry on public workloads, beside other routers, on simulated engines or on yours?

inference-perf, aiperf and SGLang's benchmark send five workloads through Grapevine, round robin, SMG and Dynamo's KV
router. The result is one HTML report. It installs 7 GB into your cache folder and takes hours; --quick installs 1 GB
and then ends within 15 minutes. The same command resumes a run. tools/benchmarks/public.md has the method.
"""

import argparse
import math
import os
import shutil
import sys
import time
from dataclasses import replace
from pathlib import Path

from launcher.process import NotReadyError
from lib.load import older
from lib.load.fleets.engines import base_url
from lib.load.fleets.fleet import Running
from lib.load.plan import Plan
from lib.load.point import Point
from lib.load.reports import manual
from lib.load.reports.evaluation import Report
from lib.load.reports.text import duration, printable
from lib.load.runner import Runner
from lib.load.schedule import Schedule, site_of
from lib.load.store import Record, Store
from lib.load.suites import public_manual, quick
from lib.load.suites.public import plan_of, setups_of
from lib.load.suites.public_options import parse
from lib.run import BIN, BenchmarkError, build, run


def store_in(folder: Path) -> Store:
    return Store(folder / public_manual.DATA.name, older.of_public(folder))


def is_repeated(record: Record, again: list[str]) -> bool:
    return record.point.contender.name in again or ("limited" in again and bool(record.limited_by))


def print_plan(plan: Plan, points: list[Point], left_out: dict[str, str]) -> None:
    _, fleet, first = next(iter(plan.setups.values()))
    lines = [first.engines]
    if fleet.is_kept:
        lines[0] += (
            f"; each holds {first.scale.kv_tokens:,} tokens and prefills {first.scale.prefill_tps:,.0f} a second"
        )
    if isinstance(fleet, Running) and not Path(fleet.tokenizer).is_dir():
        lines.append(f"  the tokenizer {fleet.tokenizer} must be on Hugging Face; --tokenizer names another")
    for pair, (workload, _, _) in plan.setups.items():
        if own := [point for point in points if point.pair == pair]:
            loads = ", ".join(f"{load:g}" for load in sorted({point.load for point in own}))
            onward = ", then up or down to each router's knee" if plan.grids else ""
            about = duration(plan.estimate_s(own))
            lines.append(f"  {workload.name} at {loads} {workload.unit}{onward}: {len(own)} points, {about}")
    lines += [f"  {name} is left out, since {why}" for name, why in left_out.items()]
    about = duration(plan.estimate_s(points))
    lines.append(f"{len(points)} points take about {about}." if points else "All points are measured already.")
    if points and plan.grids:
        lines[-1] += " A knee far from the first load takes more."
    print(printable("\n".join(lines)), flush=True)


def write_report(store: Store, options: argparse.Namespace) -> None:
    if options.docs:
        manual.write(public_manual.PAGE, public_manual.files(store.records))
    report = public_manual.report_of(store.records) if options.docs else Report(store.records.values(), options.goal)
    if not report.results:
        return
    folder = options.results
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "report.html").write_text(report.html(), encoding="utf-8")
    for name in report.comparisons:
        for routers, chart in report.charts(name).items():
            (folder / f"{name}-{routers}.svg").write_text(chart, encoding="utf-8")
    print(f"\n{report.text(is_full=options.report)}\n\nThe report is {folder / 'report.html'}")


def find_binaries(may_be_installed: bool, may_build: bool) -> Path | None:
    """GV_BIN goes before the PATH, and that before this checkout. None means that it would have to be built."""
    if named := os.environ.get("GV_BIN"):
        if not shutil.which("grapevine", path=named):
            raise BenchmarkError(f"GV_BIN is {named!r}, which has no program grapevine. Correct or unset it.")
        return Path(named).resolve()
    if may_be_installed and (installed := shutil.which("grapevine")):
        return Path(installed).parent.resolve()
    if may_build:
        build("grapevine", setup="--ask")
    return BIN.resolve() if (BIN / "grapevine").exists() else None


def measure(options: argparse.Namespace, store: Store) -> None:
    binaries = find_binaries(may_be_installed=options.is_evaluation, may_build=not options.dry_run)
    line = f"Using {binaries}/grapevine." if binaries else "There is no grapevine yet, so the real run builds one."
    if not binaries and options.engines and not options.kv_tokens:
        line += " Until then, the cache size below is assumed; --kv-tokens gives yours."
    print(printable(line), flush=True)
    began = time.monotonic()
    setups, left_out = setups_of(options, store, binaries)
    for pair, setup in setups.items() if binaries or not options.engines else ():
        store.check(pair, setup.setting)
    plan = plan_of(options, setups)
    if options.docs:
        published = public_manual.plan([name for name, _ in setups], options.contenders, options.routers)
        plan = replace(published, setups=setups, jobs=options.jobs)
    old = {point for point in plan.covered(store.records) if is_repeated(store.records[point], options.again)}
    points = plan.missing({point: each for point, each in store.records.items() if point not in old})
    print_plan(plan, points, left_out)
    seconds, spent_s = math.inf, time.monotonic() - began
    if options.quick and points:
        budget = quick.budget_for(points, plan, spent_s)
        seconds = budget.seconds - spent_s - quick.RESERVE_S
        print(budget.statement, flush=True)
    if options.dry_run:
        return
    assert binaries
    options.results.mkdir(parents=True, exist_ok=True)  # If that is not allowed, it fails before the first point.
    with site_of(binaries) as site:
        running = {name: base_url(url) for name, url in options.router}
        runner = Runner(setups, site, options.results / "logs", flags=options.flags, running_routers=running)
        runner.prepare(points)
        store.remove(old)  # They go first, so that an interrupted run leaves no mixture of old and new results.
        schedule = Schedule(runner, store, plan, seconds)
        try:
            schedule.run()
        finally:
            write_report(store, options)
            if plan.missing(store.records):
                print("Some points are left. The same command, without --again, measures them.")
    if schedule.unmeasured or not store.records:
        sys.exit(1)


def main() -> None:
    options = parse(__doc__)
    try:
        store = Store(public_manual.DATA) if options.docs else store_in(options.results)
        for folder in options.combine:
            if not (others := store_in(folder).records):
                raise BenchmarkError(f"{folder} has no results")
            for record in [] if options.dry_run else others.values():
                store.add(record)
        is_complete = options.docs and not (
            options.again or options.dry_run or public_manual.plan().missing(store.records)
        )
        if not options.report and not is_complete:
            measure(options, store)
        elif store.records:
            write_report(store, options)
        else:
            raise BenchmarkError(f"{options.results} has no results")
    except (BenchmarkError, NotReadyError, OSError) as error:
        raise BenchmarkError(printable(str(error))) from error


if __name__ == "__main__":
    run(main)
