"""Plant small bugs in C files, one at a time, and list those that the gate's suites miss."""

import argparse
import math
import os
import random
import re
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Lock

from .builds import ROOT, suites_of
from .mutants import Mutant, mutants_by_line
from .reach import Reach, blocks_of, survey
from .trial import Judge, Outcome, Verdict

MISSED = (Verdict.SURVIVED, Verdict.UNREACHED)
REPORTED = re.compile(r"^(?:survived|never run)\b.*?: (\S+):(\d+)\n +- (.*)\n +\+ (.*)", re.M)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/mutate", description=__doc__)
    parser.add_argument("paths", nargs="+", type=Path, metavar="PATH", help="a C file or a folder under src/")
    parser.add_argument("--count", type=int, default=40, help="how many mutants to judge (40)")
    parser.add_argument("--seed", type=int, default=1, help="from which they are drawn (1)")
    parser.add_argument("--budget", type=float, default=math.inf, metavar="S", help="seconds of suites for a mutant")
    parser.add_argument("--suites", default="", metavar="REGEX", help="try only the suites whose names match")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="mutants at a time (one for each core)")
    parser.add_argument("--again", type=Path, metavar="FILE", help="judge the missed mutants of this earlier output")
    parser.add_argument("--unreached", action="store_true", help="only list the blocks that no suite of S seconds runs")
    arguments = parser.parse_args()
    paths = [(ROOT / path).resolve() for path in arguments.paths]
    for path in paths:
        has_c = any(path.rglob("*.c")) if path.is_dir() else path.suffix == ".c" and path.exists()
        if not has_c or not path.is_relative_to(ROOT / "src"):
            parser.error(f"{path} has no C file of src/; paths begin at the project's root")
    arguments.sources = sorted({one for path in paths for one in ([path] if path.is_file() else path.rglob("*.c"))})
    return arguments


def draw(sources: Sequence[Path], seed: int) -> Iterator[list[Mutant]]:
    """Every line is as likely as any other. Its first mutant that compiles is judged."""
    chance = random.Random(seed)
    lines = [mutants for source in sources for mutants in mutants_by_line(source)]
    chance.shuffle(lines)
    return (chance.sample(mutants, len(mutants)) for mutants in lines)


def missed_in(report: Path, sources: Sequence[Path]) -> list[list[Mutant]]:
    found = REPORTED.findall(report.read_text(encoding="utf-8"))
    mutants = [Mutant(ROOT / name, int(line), before, after) for name, line, before, after in found]
    return [[mutant] for mutant in mutants if mutant.source in sources]


def describe(outcome: Outcome) -> str:
    mutant = outcome.mutant
    detail = f" ({outcome.detail})" if outcome.detail else ""
    place = f"{mutant.source.relative_to(ROOT)}:{mutant.line}"
    return f"{outcome.verdict.value}{detail}: {place}\n    - {mutant.before}\n    + {mutant.after}"


def judge_some(judge: Judge, lines: Iterator[list[Mutant]], count: int, jobs: int) -> Counter[Verdict]:
    """Judges the first `count` lines that have a mutant which differs from the original."""
    verdicts: Counter[Verdict] = Counter()
    lock = Lock()

    def judge_next(_: int) -> None:
        while True:
            with lock:
                mutants = next(lines, None)
            if mutants is None:
                return
            outcome = next(filter(None, map(judge.judge, mutants)), None)
            if outcome is not None:
                with lock:
                    verdicts[outcome.verdict] += 1
                    print(describe(outcome), flush=True)
                if outcome.verdict != Verdict.EQUIVALENT:
                    return

    pool = ThreadPoolExecutor(jobs)
    try:
        list(pool.map(judge_next, range(count)))
    finally:
        pool.shutdown(cancel_futures=True)
    return verdicts


def list_unreached(reach: Mapping[Path, Mapping[str, Reach]], most_s: float) -> None:
    total = missed = 0
    for source, suites in reach.items():
        enclosing = blocks_of(source)
        unreached = set(enclosing.values()).difference(
            *(one.blocks for one in suites.values() if one.seconds <= most_s)
        )
        total += len(set(enclosing.values()))
        missed += len(unreached)
        outermost = sorted(block for block in unreached if enclosing.get(block) not in unreached)
        if outermost:
            print(f"{source.relative_to(ROOT)}: {' '.join(map(str, outermost))}")
    print(f"mutate: {missed} of {total} blocks are never run")


def main() -> int:
    arguments = parse_arguments()
    for preset in ("dev", "asan"):
        build = subprocess.run([ROOT / "tools/build", preset], env=os.environ | {"GV_WERROR": "ON"}, stdout=sys.stderr)
        if build.returncode != 0:
            return 2
    # The long suites, which the gate runs in the dev build, fit no budget.
    presets = ("dev", "asan") if arguments.budget == math.inf else ("asan",)
    suites = {suite.name: suite for preset in presets for suite in suites_of(preset, "^gate$")}
    with tempfile.TemporaryDirectory(prefix="grapevine-survey-") as folder:
        plain = [
            suite for suite in suites_of("dev", ".") if suite.name in suites and re.search(arguments.suites, suite.name)
        ]
        reach = survey(arguments.sources, plain, Path(folder), arguments.jobs)
    if arguments.unreached:
        list_unreached(reach, arguments.budget)
        return 0
    judge = Judge(suites, reach, arguments.budget)
    if arguments.again:
        earlier = missed_in(arguments.again, arguments.sources)
        verdicts = judge_some(judge, iter(earlier), len(earlier), arguments.jobs)
    else:
        verdicts = judge_some(judge, draw(arguments.sources, arguments.seed), arguments.count, arguments.jobs)
    print("mutate:", ", ".join(f"{verdicts[verdict]} {verdict.value}" for verdict in Verdict))
    return 1 if any(verdicts[verdict] for verdict in MISSED) else 0


sys.exit(main())
