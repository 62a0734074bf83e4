"""tools/bench causes [--traces DIR] [--half test|tune] [--seeds FIRST-LAST ...] [--jobs N]
    the share of computed tokens that get the right cause, and the hits predicted for twice the memory; in virtual time

Each load runs twice, the second time with twice the KV memory. DIR has agentic/trace.jsonl, whose sessions run on four
engines of real size. The seeds draw loads; tools/replay/README.md describes them, and how the truth is found.
"""

import argparse
import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

from lib.run import BIN, build, output_of, run

TRACE_USERS = (50, 100, 140, 280)  # about 70 fit
RIGHT_MIN = 0.9
ERROR_MAX = 0.05


@dataclass
class Result:
    name: str
    right: float
    cached: float
    predicted: float
    reached: float
    shares: dict[str, dict[str, float]]

    @property
    def error(self) -> float:
        return abs(self.predicted - self.reached)

    def row(self) -> str:
        figures = (f"{100 * share:.1f}" for share in (self.right, self.cached, self.predicted, self.reached))
        causes = ", ".join(
            f"{cause.removeprefix('elsewhere_')} {100 * share['said']:.0f}/{100 * share['true']:.0f}"
            for cause, share in self.shares.items()
            if max(share.values()) >= 0.01
        )
        return f"| {' | '.join((self.name, *figures, causes))} |"


def simulate(*flags: object) -> Any:
    return json.loads(output_of(BIN / "replay", "lab", "--json", *flags))


def measure(name: str, flags: list[object]) -> Result:
    plain, doubled = simulate(*flags, "--causes"), simulate(*flags, "--memory-times", 2)
    causes = plain["causes"]
    predicted = causes["hits_with_memory"]["2"]
    return Result(name, causes["right"], plain["hit_rate"], predicted, doubled["hit_rate"], causes["shares"])


def trace_loads(traces: Path, half: str) -> dict[str, list[object]]:
    agents = ("--agents", traces / "agentic/trace.jsonl", "--half", half, "--engine", "h100")
    return {
        f"{users} agents, {contender}": [*agents, "--users", users, "--contenders", contender]
        for contender in ("prefix_cost", "prefix_cost/off")
        for users in TRACE_USERS
    }


def drawn_loads(seeds: str) -> dict[str, list[object]]:
    first, last = map(int, seeds.split("-"))
    flags = ("--agents", "drawn", "--contenders", "prefix_cost")
    return {f"seed {seed}": [*flags, "--seed", seed] for seed in range(first, last + 1)}


def report(loads: dict[str, list[object]], jobs: int) -> None:
    print("| load | right cause, % | cached, % | twice the memory: predicted | reached | causes said/true, % |")
    print("|---|---|---|---|---|---|")
    results = []
    with ThreadPoolExecutor(jobs) as pool:
        for result in pool.map(measure, loads.keys(), loads.values()):
            results.append(result)
            print(result.row(), flush=True)
    rights, errors = [one.right for one in results], [one.error for one in results]
    print(
        f"\nOf {len(results)} loads, {sum(right >= RIGHT_MIN for right in rights)} have {RIGHT_MIN:.0%} right "
        f"(median {median(rights):.1%}, least {min(rights):.1%}), and {sum(error <= ERROR_MAX for error in errors)} "
        f"a prediction within {100 * ERROR_MAX:.0f} points "
        f"(median {100 * median(errors):.1f}, most {100 * max(errors):.1f}).\n"
    )


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--traces", type=Path)
    parser.add_argument("--half", choices=("test", "tune"), default="test")
    parser.add_argument("--seeds", nargs="*", default=["1000-1019", "3000-3009"])
    parser.add_argument("--jobs", type=int, default=1)
    options = parser.parse_args()
    build("replay")
    if options.traces:
        report(trace_loads(options.traces, options.half), options.jobs)
    for seeds in options.seeds:
        report(drawn_loads(seeds), options.jobs)


if __name__ == "__main__":
    run(main)
