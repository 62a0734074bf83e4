"""How much load does it carry on public workloads, beside other routers, on simulated engines or on yours?

inference-perf, aiperf and SGLang's benchmark send five workloads at rising loads through Grapevine, round robin, SMG
and Dynamo's KV router. The result is one HTML report. It installs 7 GB and takes over an hour; --quick installs 1 GB
and takes a few minutes. The same command resumes a run. tools/benchmarks/public.md has the method.
"""

import argparse
import sys
import tempfile
from pathlib import Path

from launcher.process import NotReadyError
from lib.public import plan
from lib.public.analysis import Goal
from lib.public.bench import Bench
from lib.public.cpu import limited_by
from lib.public.manual import write_to_manual
from lib.public.options import parse
from lib.public.report import Report, printable
from lib.public.results import Point, Result, Store
from lib.public.schedule import Schedule, duration, estimate_s
from lib.public.workloads import WORKLOADS
from lib.run import BenchmarkError, build, run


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
    for name in bench.settings:
        if own := [point for point in points if point.workload == name]:
            loads = ", ".join(f"{load:g}" for load in sorted({point.load for point in own}))
            about = duration(estimate_s(own, bench.settings, jobs))
            lines.append(f"  {name} at {loads} {WORKLOADS[name].unit}: {len(own)} points, {about}")
    lines += [f"  {name} is left out, since {why}" for name, why in left_out.items()]
    about = duration(estimate_s(points, bench.settings, jobs))
    lines.append(f"{len(points)} points take about {about}." if points else "All points are measured already.")
    print(printable("\n".join(lines)), flush=True)


def write_report(store: Store, options: argparse.Namespace) -> None:
    report = Report(store.results.values(), Goal(options.percentile, options.ttft_limit))
    (store.folder / "report.html").write_text(report.html(), encoding="utf-8")
    for name in report.comparisons:
        for routers, chart in report.charts(name).items():
            (store.folder / f"{name}-{routers}.svg").write_text(chart, encoding="utf-8")
    if options.docs:
        write_to_manual(report)
    print(f"\n{report.text(is_full=options.report)}\n\nThe report is {store.folder / 'report.html'}")


def measure(options: argparse.Namespace, store: Store) -> None:
    if options.engines or not options.dry_run:
        build("grapevine", setup="--check" if options.dry_run else "--ask")
    bench, left_out = plan.make_bench(options, store)
    kept = {point for point, result in store.results.items() if not is_repeated(result, options.again)}
    points = [point for point in plan.points_of(options, bench) if point not in kept]
    print_plan(bench, points, left_out, options.jobs)
    if options.dry_run:
        return
    schedule = Schedule(bench, store, points, options.jobs)
    with tempfile.TemporaryDirectory(prefix="gv-public.", ignore_cleanup_errors=True) as scratch:
        if points:
            bench.prepare(points, Path(scratch))
        # The old results go first, so that an interrupted run leaves no mixture of old and new ones.
        for point in store.results.keys() & points:
            store.remove(point)
        try:
            schedule.run()
        finally:
            if store.results:
                write_report(store, options)
            if missing := len(points - store.results.keys()):
                print(f"{missing} points are missing. The same command, without --again, measures them.")
    if missing:
        sys.exit(1)


def main() -> None:
    options = parse(__doc__)
    try:
        store = Store(options.results)
        for folder in options.combine:
            if not (others := Store(folder).results):
                raise BenchmarkError(f"{folder} has no results")
            for result in [] if options.dry_run else others.values():
                store.add(result)
        if not options.report:
            measure(options, store)
        elif store.results:
            write_report(store, options)
        else:
            raise BenchmarkError(f"{store.folder} has no results")
    except (BenchmarkError, NotReadyError, OSError) as error:
        raise BenchmarkError(printable(str(error))) from error


if __name__ == "__main__":
    run(main)
