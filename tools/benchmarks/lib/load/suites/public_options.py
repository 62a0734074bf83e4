"""The command line of `tools/bench public`."""

import argparse
import math
import re
from collections.abc import Callable
from pathlib import Path

from ..contenders import COMPARED, OURS, RIVALS
from ..fleets.simulated_gpus import KV_TOKENS
from ..reports.analysis import GOAL, Goal
from ..workloads.public import WORKLOADS
from .quick import BUDGET_S

SHRINKS = (1, 2, 4, 8, 16, 32)  # they divide the traces' blocks


def _positive(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number above 0")
    return float(text)


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number above 0")
    return int(text)


def _router(text: str) -> tuple[str, str]:
    name, _, url = text.partition("=")
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9.-]{0,23}", name) or name in (*OURS, *RIVALS, "limited") or not url:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=URL, with a new name of up to 24 letters and digits")
    return name, url


def _add_fleet(group: argparse._ArgumentGroup) -> None:
    add, add_one_of = group.add_argument, group.add_mutually_exclusive_group().add_argument
    add_one_of("--engines", nargs="+", default=[], metavar="URL", help="two or more idle engines with the same model")
    add_one_of(
        "--h100", nargs="+", choices=KV_TOKENS, metavar="PROFILE", help="or vLLM on simulated GPUs: see tools/h100"
    )
    add("--model", default="", help="needed if they serve several")
    add("--tokenizer", default="", help="a folder or a name on Hugging Face (default: the model's)")
    add("--api-key-file", type=Path, metavar="FILE", help="has the engines' API key")
    add("--kv-tokens", type=_count, metavar="N", help="the KV cache of one engine (default: as reported)")
    add("--prefill-tps", type=_positive, metavar="N", help="its prompt tokens a second (default: measured)")
    add("--shrink", type=int, choices=SHRINKS, help="divides all sizes, for short contexts and slow engines")
    running = "a router that already runs in front of these engines, as one more contender"
    add("--router", type=_router, action="append", default=[], metavar="NAME=URL", help=running)


def _add_points(add: Callable[..., object]) -> None:
    add("--workloads", nargs="+", choices=WORKLOADS, metavar="NAME", help=f"of {', '.join(WORKLOADS)} (default: all)")
    add("--contenders", nargs="+", choices=COMPARED, metavar="NAME", help=f"of {', '.join(COMPARED)} (default: all)")
    add("--routers", nargs="+", type=_count, metavar="N", help="routers of each contender (default: 1 3; on engines 1)")
    add("--runs", type=_count, metavar="N", help="runs of each point (default: 3)")
    add("--steps", nargs="+", type=int, choices=range(1, 5), metavar="N", help="fixed loads of the ladder, 1 to 4")
    add("--search", action="store_true", help="finds each router's knee (default with --engines or --quick)")
    add("--load-factor", type=_positive, default=1.0, metavar="X", help="multiplies the ladder, or a search's start")
    add("--length", type=_positive, default=1.0, metavar="X", help="multiplies the requests of a point")
    add(
        "--quick",
        "--short",
        action="store_true",
        help=f"one run of shared-prefix with short points, within {BUDGET_S // 60} minutes",
    )
    add("--trace", type=Path, metavar="FILE", help="a Mooncake trace (default: the sample of tools/replay)")
    add("--agents", type=Path, metavar="PATH", help="sessions for agentx, in the format of kv-cache-tester or replay")
    add("--download", action="store_true", help="fetches the toolagent trace and the sessions from GitHub")
    add("--flags", default="", metavar="'FLAGS'", help="more flags for Grapevine, as in --flags='--admission off'")
    add("--jobs", type=_count, metavar="N", help="points at once on the mockers (default: as the machine allows)")


def _add_results(add: Callable[..., object]) -> None:
    add(
        "--results",
        type=Path,
        metavar="DIR",
        help="(default: build/public, public-h100 or, with --engines, evaluation; with --quick, quick/ in those)",
    )
    add("--again", nargs="+", default=[], metavar="NAME", help="measures these contenders again, or 'limited' points")
    add("--combine", nargs="+", type=Path, default=[], metavar="DIR", help="first takes over the points of these")
    add("--ttft-limit", type=_positive, default=GOAL.ttft_s, metavar="SECONDS", help="(default: %(default)g)")
    add("--percentile", type=_positive, default=GOAL.percentile, metavar="P", help="of the TTFT (default: %(default)g)")
    add("--dry-run", action="store_true", help="probes the engines and prints the plan; installs and builds nothing")
    add(
        "--docs",
        action="store_true",
        help="measures what the manual's data lacks, with tuned rivals, and writes its page",
    )
    add("--report", action="store_true", help="measures nothing, and also prints the figures of every load")


def _check(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    for name in ("model", "tokenizer", "api_key_file", "kv_tokens", "prefill_tps", "shrink", "router"):
        if getattr(options, name) and not options.engines:
            parser.error(f"--{name.replace('_', '-')} needs --engines")
    if (options.engines or options.h100) and (options.jobs or "dynamo" in (options.contenders or [])):
        parser.error("--jobs and the contender dynamo need the mockers. A running Dynamo can take part with --router.")
    if options.docs and (options.engines or options.h100):
        parser.error("--docs is for the mockers, whose figures the manual has")
    for name in ("flags", "quick", "search", "steps", "runs", "length", "load_factor", "ttft_limit", "percentile"):
        if options.docs and getattr(options, name) != parser.get_default(name):
            parser.error(f"--docs has a fixed plan, so it takes no --{name.replace('_', '-')}")
    if options.search and options.steps:
        parser.error("--search chooses the loads itself, so it takes no --steps")
    if options.percentile > 100:
        parser.error("--percentile is at most 100")
    if unknown := set(options.again) - {*COMPARED, *dict(options.router), "limited"}:
        parser.error(f"--again takes contenders or 'limited', not {min(unknown)!r}")


def parse(description: str | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tools/bench public",
        usage="%(prog)s [--engines URL...] [--quick] [--dry-run] [OPTION...]",
        description=description,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    _add_fleet(parser.add_argument_group("your engines, in place of the mockers"))
    _add_points(parser.add_argument_group("what is measured").add_argument)
    _add_results(parser.add_argument_group("results").add_argument)
    options = parser.parse_args()
    _check(parser, options)
    has_own_fleet = bool(options.engines or options.h100)
    folder = Path("build/evaluation" if options.engines else "build/public-h100" if options.h100 else "build/public")
    options.results = options.results or (folder / "quick" if options.quick else folder)
    options.goal = Goal(options.percentile, options.ttft_limit)
    # The full run on the mockers measures this checkout, and not an installed grapevine.
    options.is_evaluation = bool(options.engines or options.quick)
    options.search = options.search or (options.is_evaluation and not options.steps)
    options.workloads = options.workloads or (["shared-prefix"] if options.quick else None)
    options.contenders = options.contenders or [name for name in COMPARED if name != "dynamo" or not has_own_fleet]
    options.routers = options.routers or ([1] if options.quick or has_own_fleet else [1, 3])
    options.runs = options.runs or (1 if options.quick else 3)
    options.steps = options.steps or ([2] if options.search else [1, 2, 3, 4])
    options.jobs = 1 if has_own_fleet else options.jobs or 0
    return options
