"""How much load does it carry on public workloads, beside other routers, on simulated engines or on yours?

inference-perf, aiperf and SGLang's benchmark send five workloads through Grapevine, round robin, SMG and Dynamo's KV
router. The result is one HTML report. It installs 7 GB into your cache folder and takes hours; --quick installs 1 GB
and then ends within 15 minutes. The same command resumes a run. tools/benchmarks/public.md has the method.
"""

import argparse
import math
import sys
import tempfile
import time
from pathlib import Path

from launcher.process import NotReadyError
from lib import tuning
from lib.public import binary, manual, plan, quick
from lib.public.bench import Bench
from lib.public.cpu import limited_by
from lib.public.kept import KeptStore
from lib.public.loads import Loads
from lib.public.options import parse
from lib.public.publication import Publication
from lib.public.report import Report, printable
from lib.public.results import Point, Result, Store
from lib.public.schedule import Schedule
from lib.public.timing import duration, estimate_s
from lib.public.workloads import WORKLOADS
from lib.run import BenchmarkError, run


def is_repeated(result: Result, again: list[str]) -> bool:
    is_limited = bool(limited_by(result.machine_busy, result.tool_busy))
    return result.point.contender.name in again or ("limited" in again and is_limited)


def print_plan(bench: Bench, points: list[Point], left_out: dict[str, str], jobs: int) -> None:
    first = next(iter(bench.settings.values()))
    lines = [first.engines]
    if bench.fleet:
        lines[0] += (
            f"; each holds {first.scale.kv_tokens:,} tokens and prefills {first.scale.prefill_tps:,.0f} a second"
        )
        if not Path(bench.tokenizer_name).is_dir():
            lines.append(f"  the tokenizer {bench.tokenizer_name} must be on Hugging Face; --tokenizer names another")
    for name in bench.settings:
        if own := [point for point in points if point.workload == name]:
            loads = ", ".join(f"{load:g}" for load in sorted({point.load for point in own}))
            about = duration(estimate_s(own, bench.settings, jobs))
            onward = ", then up or down to each router's knee" if bench.is_searched else ""
            lines.append(f"  {name} at {loads} {WORKLOADS[name].unit}{onward}: {len(own)} points, {about}")
    lines += [f"  {name} is left out, since {why}" for name, why in left_out.items()]
    about = duration(estimate_s(points, bench.settings, jobs))
    lines.append(f"{len(points)} points take about {about}." if points else "All points are measured already.")
    if points and bench.is_searched:
        lines[-1] += " A knee far from the first load takes more."
    print(printable("\n".join(lines)), flush=True)


def write_manual(store: Store, options: argparse.Namespace) -> None:
    if options.report:
        print(tuning.trials(Publication.of().tunings(store.results), "TTFT p90, s"))
    files = manual.files(store.results)
    for path, text in files.items():
        path.write_text(text, encoding="utf-8")
    print(f"Wrote {manual.PAGE}." if files else f"{manual.PAGE} stays as it is, since points are missing.")


def write_report(store: Store, options: argparse.Namespace) -> None:
    if options.docs:
        write_manual(store, options)
    report = Report(Publication.of().reported(store.results) if options.docs else store.results.values(), options.goal)
    if not report.results:
        return
    store.folder.mkdir(parents=True, exist_ok=True)
    (store.folder / "report.html").write_text(report.html(), encoding="utf-8")
    for name in report.comparisons:
        for routers, chart in report.charts(name).items():
            (store.folder / f"{name}-{routers}.svg").write_text(chart, encoding="utf-8")
    print(f"\n{report.text(is_full=options.report)}\n\nThe report is {store.folder / 'report.html'}")


def find_binaries(options: argparse.Namespace) -> Path | None:
    folder = binary.find_folder(may_be_installed=options.is_evaluation, may_build=not options.dry_run)
    line = f"Using {folder}/grapevine." if folder else "There is no grapevine yet, so the real run builds one."
    if not folder and options.engines and not options.kv_tokens:
        line += " Until then, the cache size below is assumed; --kv-tokens gives yours."
    print(printable(line), flush=True)
    return folder


def measure(options: argparse.Namespace, store: Store) -> None:
    binaries = find_binaries(options)
    began = time.monotonic()
    bench, left_out = plan.make_bench(options, store, binaries)
    loads: Loads = plan.loads_of(options, bench.settings)
    if options.docs:
        loads = Publication.of(bench.settings, options.contenders, options.routers)
    old = {point for point, each in store.results.items() if loads.covers(point) and is_repeated(each, options.again)}
    points = loads.expected({point: each for point, each in store.results.items() if point not in old})
    print_plan(bench, points, left_out, options.jobs)
    seconds, spent_s = math.inf, time.monotonic() - began
    if options.quick and points:
        budget = quick.budget_for(points, bench.settings, options.jobs, spent_s)
        seconds = budget.seconds - spent_s - quick.RESERVE_S
        print(budget.statement, flush=True)
    if options.dry_run:
        return
    store.folder.mkdir(parents=True, exist_ok=True)  # If that is not allowed, it fails before the first point.
    with tempfile.TemporaryDirectory(prefix="gv-public.", ignore_cleanup_errors=True) as scratch:
        if points:
            bench.prepare(points, Path(scratch))
        # The old results go first, so that an interrupted run leaves no mixture of old and new ones.
        for point in old:
            store.remove(point)
        schedule = Schedule(bench, store, loads, options.jobs, seconds)
        try:
            schedule.run()
        finally:
            if store.results:
                write_report(store, options)
            if loads.expected(store.results):
                print("Some points are left. The same command, without --again, measures them.")
    if schedule.unmeasured or not store.results:
        sys.exit(1)


def main() -> None:
    options = parse(__doc__)
    try:
        store = KeptStore(options.results) if options.docs else Store(options.results)
        for folder in options.combine:
            if not (others := Store(folder).results):
                raise BenchmarkError(f"{folder} has no results")
            for result in [] if options.dry_run else others.values():
                store.add(result)
        is_complete = options.docs and not (
            options.again or options.dry_run or Publication.of().expected(store.results)
        )
        if not options.report and not is_complete:
            measure(options, store)
        elif store.results:
            write_report(store, options)
        else:
            raise BenchmarkError(f"{store.folder} has no results")
    except (BenchmarkError, NotReadyError, OSError) as error:
        raise BenchmarkError(printable(str(error))) from error


if __name__ == "__main__":
    run(main)
