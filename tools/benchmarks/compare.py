"""Does the working tree route worse than the last release? (simulated)

tools/replay/compare.md describes the loads, the statistics and the verdict.
"""

import os
import shutil
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import geometric_mean

from lib.compare.loads import Load, choose
from lib.compare.release import CACHE, build_simulator
from lib.compare.report import Results, report_sets, report_steady
from lib.compare.runs import Simulator
from lib.driver import Driver
from lib.lab import REPLAY
from lib.run import BenchmarkError

DRIVER = Driver(__doc__, "replay")
CORES = len(os.sched_getaffinity(0))


def sides_of(load: Load, swap_shares: tuple[float, ...]) -> dict[str, str]:
    """The flags of each side. All but the baseline run in the tree's simulator."""
    usual = "--contenders prefix_cost"
    sides = {"tree": usual, "baseline": usual, "off": "--contenders prefix_cost/off"}
    if load.set_users:
        return sides | {f"share {share}": f"{usual} --swap-share {share}" for share in swap_shares}
    return sides | {"reported": f"{usual} --knowledge answers"}


def measure(
    runs: dict[Load, list[list[str]]], tree: Simulator, baseline: Simulator, swap_shares: tuple[float, ...], jobs: int
) -> Results:
    """`runs` has the flags of each seed."""
    results: Results = {}
    pool = ThreadPoolExecutor(jobs)
    try:
        pending = {
            load: {
                side: pool.map((baseline if side == "baseline" else tree).run, [each + flags.split() for each in seeds])
                for side, flags in sides_of(load, swap_shares).items()
            }
            for load, seeds in runs.items()
        }
        for number, (load, sides) in enumerate(pending.items(), 1):
            print(f"load {number} of {len(runs)}: {load.name}", file=sys.stderr)
            results |= {(load, side): list(figures) for side, figures in sides.items()}
            # One share must serve all seeds, or the choice would pick their luck.
            if shares := [results[load, side] for side in sides if side.startswith("share ")]:
                results[load, "fixed"] = min(shares, key=lambda of: geometric_mean(run.whole_set_s for run in of))
    finally:
        pool.shutdown(cancel_futures=True)
    return results


@DRIVER.part(loads=("profiles/hybrid@",), seeds=2, flags="--seconds 60 --warm-up-s 0")
def release(
    *,
    traces: Path | None = None,
    loads: tuple[str, ...] = (),
    seed: int = 1,
    seeds: int = 3,
    set_seeds: int = 2,
    rounds: float = 1.5,
    swap_shares: tuple[float, ...] = (),
    version: str = "",
    against: Path | None = None,
    jobs: int = CORES,
    flags: str = "",
) -> None:
    """The time to finish real agents' sessions, and the throughput and TTFT of other loads, against the last release
    and --admission off. It fails on a regression beyond the noise. Fixed sets have --rounds sessions for each user, and
    run with --set-seeds seeds from --seed on; other loads run with --seeds. Tune only below 1000. --swap-shares also
    compares the sets with the best of these fixed shares. --loads keeps the loads whose names contain one of these
    texts. --version names a release of tools/build-releases, and --against a `replay` to take its place. --traces and
    --flags are those of `tools/bench simulate`."""
    if min(seeds, set_seeds) < 2:
        raise BenchmarkError("a confidence interval needs --seeds 2 or more, and so many --set-seeds")
    for program in (REPLAY, against):
        if program and not (program.is_file() and os.access(program, os.X_OK)):
            raise BenchmarkError(f"{program} is no program; `tools/build dev replay` builds build/dev/bin/replay")
    chosen = choose(loads, traces)
    runs = {
        load: [
            load.words(seed + step, traces, rounds) + flags.split()
            for step in range(set_seeds if load.set_users else seeds)
        ]
        for load in chosen
    }
    with tempfile.TemporaryDirectory() as scratch:
        # These are copies, so that a build during the comparison does not change it.
        ours, theirs = Path(scratch, "tree"), Path(scratch, "baseline")
        shutil.copy(REPLAY, ours)
        if against:
            shutil.copy(against, theirs)
        name = str(against or build_simulator(theirs, version))
        results = measure(
            runs, Simulator(ours, CACHE / "results"), Simulator(theirs, CACHE / "results"), swap_shares, jobs
        )
    found = []
    for report, members in (
        (report_sets, [load for load in chosen if load.set_users]),
        (report_steady, [load for load in chosen if not load.set_users]),
    ):
        if members:
            print(f"\nSeeds {seed} to {seed + len(runs[members[0]]) - 1}.")
            found += report(members, results, name)
    if not traces:
        print("\nWithout --traces, the sessions of real agents and one workload are left out.")
    if found:
        raise BenchmarkError("\n  ".join((f"regressions against {name}:", *found)))
    print(f"\nNo regression against {name}.")


if __name__ == "__main__":
    DRIVER.main()
