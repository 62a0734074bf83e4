"""Does the working tree route worse than the last release? (simulated)

tools/replay/compare.md describes the loads, the statistics and the verdict.
"""

import os
import shutil
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.compare.loads import Load, choose
from lib.compare.release import CACHE, build_simulator
from lib.compare.report import Results, report
from lib.compare.runs import Simulator
from lib.driver import Driver
from lib.lab import REPLAY
from lib.run import BenchmarkError

DRIVER = Driver(__doc__, "replay")
CORES = len(os.sched_getaffinity(0))


def measure(runs: dict[Load, list[list[str]]], tree: Simulator, baseline: Simulator, jobs: int) -> Results:
    """`runs` has the flags of each seed."""
    sides = {
        "tree": (tree, "--contenders prefix_cost"),
        "baseline": (baseline, "--contenders prefix_cost"),
        "off": (tree, "--contenders prefix_cost/off"),
        "reported": (tree, "--contenders prefix_cost --knowledge answers"),
    }
    results: Results = {}
    pool = ThreadPoolExecutor(jobs)
    try:
        pending = {
            (load, side): pool.map(simulator.run, [words + flags.split() for words in seeds])
            for load, seeds in runs.items()
            for side, (simulator, flags) in sides.items()
        }
        for number, load in enumerate(runs, 1):
            print(f"load {number} of {len(runs)}: {load.name}", file=sys.stderr)
            results |= {(load, side): list(pending[load, side]) for side in sides}
    finally:
        pool.shutdown(cancel_futures=True)
    return results


@DRIVER.part(loads=("/hybrid@",), seeds=2, flags="--seconds 30 --warm-up-s 10")
def release(
    *,
    traces: Path | None = None,
    loads: tuple[str, ...] = (),
    seed: int = 1,
    seeds: int = 6,
    version: str = "",
    against: Path | None = None,
    jobs: int = CORES,
    flags: str = "",
) -> None:
    """Throughput and TTFT over those of the last release, of --admission off, and of engines that report cached tokens.
    It fails on a regression beyond the noise. Each load runs with --seeds seeds from --seed on; tune only below 1000.
    --loads keeps the loads whose names contain one of these texts. --version names an earlier release, from
    0.5.0 on, and --against a `replay` to take its place. --traces and --flags are those of `tools/bench simulate`."""
    if seeds < 2:
        raise BenchmarkError("a confidence interval needs --seeds 2 or more")
    for program in (REPLAY, against):
        if program and not (program.is_file() and os.access(program, os.X_OK)):
            raise BenchmarkError(f"{program} is no program; `tools/build dev replay` builds build/dev/bin/replay")
    chosen = choose(loads, traces)
    runs = {load: [load.words(seed + step, traces) + flags.split() for step in range(seeds)] for load in chosen}
    with tempfile.TemporaryDirectory() as scratch:
        # These are copies, so that a build during the comparison does not change it.
        ours, theirs = Path(scratch, "tree"), Path(scratch, "baseline")
        shutil.copy(REPLAY, ours)
        if against:
            shutil.copy(against, theirs)
        name = str(against or build_simulator(theirs, version))
        results = measure(runs, Simulator(ours, CACHE / "results"), Simulator(theirs, CACHE / "results"), jobs)
    print(f"Seeds {seed} to {seed + seeds - 1}.{'' if traces else ' Without --traces, two workloads are left out.'}")
    if found := report(chosen, results, name):
        raise BenchmarkError("\n  ".join((f"regressions against {name}:", *found)))
    print(f"\nNo regression against {name}.")


if __name__ == "__main__":
    DRIVER.main()
