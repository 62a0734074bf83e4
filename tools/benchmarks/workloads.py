"""tools/bench workloads [--toolagent FILE] [--agentx FILE] [--only NAME,...] [--seed S] [--ttft-limit-s N]
    simulated: the public workloads at 0.5, 0.8 and 1.2 of saturation, under the default, without admission, and under
    the best simple policy. With --ttft-limit-s, the load that each carries within that TTFT p99, which takes longer

tools/replay/workloads.md describes the workloads. The two that replay a trace run only if they are given its file.
"""

import argparse
import json
import tempfile
from pathlib import Path
from typing import Any

from lib.run import BIN, build, output_of, run

GENERATED = ("shared-prefix", "generated-shared-prefix", "prefix-repetition", "multi-round-qa", "rl-rollouts")
LEVELS = (0.5, 0.8, 1.2)
CONTENDERS = ("prefix_cost", "prefix_cost/off", "round_robin@1", "least_load@1", "cache_aware@1")
UNITS = {"--users": "users", "--visitors": "requests/s", "--speed": "times the speed"}


def simulate(name: str, *flags: object) -> list[dict[str, Any]]:
    output = output_of(
        BIN / "replay", "lab", "--workload", name, "--contenders", ",".join(CONTENDERS), "--json", *flags
    )
    return [json.loads(line) for line in output.splitlines()]


def print_row(*cells: str) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)


def print_head(*cells: str) -> None:
    print_row(*cells)
    print("|---" * len(cells) + "|")


def cell_of(figures: dict[str, float]) -> str:
    return f"{figures['turns_per_minute']:,.0f}; {figures['ttft_s_p50']:.2f}; {figures['ttft_s_p99']:.1f}"


def broken_parts(row: dict[str, Any]) -> str:
    return ", ".join(
        f"{part} ({other})"
        for other in ("off", "best")
        for part, excess in row[f"against_{other}"].items()
        if excess > 1
    )


def report_levels(workloads: dict[str, list[object]], seed: int, kept: Path) -> None:
    print("A cell has the turns a minute, and the TTFT p50 and p99 in seconds.\n")
    print_head("workload", "of saturation", "load", "default", "admission off", "best simple policy", "which", "breaks")
    for name, flags in workloads.items():
        for level in LEVELS:
            (row,) = simulate(name, *flags, "--saturation", level, "--judge", f"{seed}-{seed}", "--keep", kept)
            load = f"{row['intensity']:.3g} {UNITS[row['intensity_flag']]}"
            cells = [cell_of(row[which]) for which in ("with", "without", "of_best")]
            print_row(name, str(level), load, *cells, row["best"].split("@")[0], broken_parts(row))


def report_capacity(workloads: dict[str, list[object]], seed: int, limit_s: float) -> None:
    print_head("workload", f"within a TTFT p99 of {limit_s:g} s", *CONTENDERS)
    for name, flags in workloads.items():
        rows = simulate(name, *flags, "--seed", seed, "--ttft-limit-s", limit_s)
        cells = [f"{row['intensity']:.4g}{' or more' if row['is_lower_bound'] else ''}" for row in rows]
        print_row(name, UNITS[rows[0]["intensity_flag"]], *cells)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--toolagent", type=Path, help="a trace in Mooncake's format")
    parser.add_argument("--agentx", type=Path, help="an agentic trace, of which the odd sessions are played")
    parser.add_argument("--only", help="these workloads (all)")
    parser.add_argument("--seed", type=int, default=1001, help="of the requests (1001; tune on those below 1000)")
    parser.add_argument("--keep", type=Path, help="the results of the simple policies, for later runs")
    parser.add_argument("--ttft-limit-s", type=float)
    options = parser.parse_args()
    workloads: dict[str, list[object]] = {name: [] for name in GENERATED}
    if options.toolagent:
        workloads["toolagent"] = ["--trace", options.toolagent]
    if options.agentx:
        workloads["agentx"] = ["--agents", options.agentx, "--half", "test"]
    names = options.only.split(",") if options.only else list(workloads)
    if not set(names) <= set(workloads):
        parser.error(f"with these files, --only takes {', '.join(workloads)}")
    workloads = {name: workloads[name] for name in names}
    build("replay")
    if options.ttft_limit_s is not None:
        report_capacity(workloads, options.seed, options.ttft_limit_s)
        return
    with tempfile.TemporaryDirectory() as folder:
        report_levels(workloads, options.seed, options.keep or Path(folder) / "kept")


if __name__ == "__main__":
    run(main)
