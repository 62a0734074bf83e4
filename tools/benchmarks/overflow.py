"""tools/bench overflow [--trace FILE] [--engines N] [--seed S]
    simulated: sessions arrive at twice the capacity of H100-sized engines, and overflow to a provider after 20 s, by
    session and by request. --trace adds the odd sessions of an agentic trace

The capacity is the best rate of turns that closed loops of several sizes reach without a provider. Overflow by request
is the product with --model-fallback-stay-secs 0, which still keeps running sessions at the engines.
"""

import argparse
import json
from dataclasses import dataclass
from pathlib import Path

from lib.run import BIN, build, output_of, run

LIMIT_MS = 20000
OVERLOAD = 2
FILLS = "0.7,0.85,1"  # of the engines' KV memory, by the sessions of a closed loop
SHAPE = (
    "--agents coding --seconds 3000 --warm-up-s 900 --look-ms 100 --shared-tokens 15000 --first-tokens 40000-100000 "
    "--growth-tokens 800-3000 --answer-tokens 150-600 --turns 10-40"
)


@dataclass
class Load:
    name: str
    flags: list[str]
    turns: float  # that a session plays within a run, on average


def simulate(*flags: object) -> list[dict[str, float]]:
    output = output_of(BIN / "replay", "lab", "--engine", "h100", "--contenders", "prefix_cost", "--json", *flags)
    return [json.loads(line) for line in output.splitlines()]


def report(load: Load, common: list[object]) -> None:
    best = max(result["turns_per_minute"] for result in simulate(*load.flags, *common, "--fill", FILLS))
    visitors = OVERLOAD * best / 60 / load.turns
    for result in simulate(*load.flags, *common, "--visitors", visitors, "--overflow-ms", LIMIT_MS):
        own = result["engine_turns_per_minute"]
        cells = [
            load.name,
            str(result["by"]),
            f"{(own + result['provider_turns_per_minute']) / best:.2f}",
            f"{own / best:.2f}",
            f"{result['longest_wait_s']:.1f} s",
            f"{result['provider_uncached_tokens'] / 1e6:.1f} M",
            str(result["most_moves"]),
            f"{result['restless_sessions']} of {result['sessions']}",
            f"{result['engines_needed']:.1f}",
        ]
        print(f"| {' | '.join(cells)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--trace", type=Path, help="an agentic trace")
    parser.add_argument("--engines", type=int, default=2, help="(2)")
    parser.add_argument("--seed", type=int, default=2, help="of the sessions (2; the rules were developed with 1)")
    options = parser.parse_args()
    loads = [
        Load("short pauses", [*SHAPE.split(), "--pause-s", "5~1"], 25),
        Load("long pauses", [*SHAPE.split(), "--pause-s", "25~1.5"], 25),
    ]
    if options.trace:
        loads.append(Load("agent trace", ["--agents", str(options.trace), "--half", "test"], 35))
    build("replay")
    print(
        "| load | overflow by | all turns / capacity | engines' turns / capacity | longest time to a first token "
        "| uncached tokens at the provider | most moves | sessions with more than two | engines needed |"
    )
    print("|---" * 9 + "|")
    for load in loads:
        report(load, ["--engines", options.engines, "--seed", options.seed])


if __name__ == "__main__":
    run(main)
