"""How does it serve agents on real vLLM, at the size and speed of H100s? (simulated GPUs)

Each load has engines of its own, which tools/h100 starts once for all of its points. A run in which the CPU did not
keep up with the simulated GPUs is not stored, and stays missing. tools/benchmarks/load.md has the method.
"""

from pathlib import Path

from lib.driver import Driver, check_names
from lib.load.contenders import DEFAULT, OFF, OURS, RELEASE, ROUND_ROBIN, Contender
from lib.load.fleets.simulated_gpus import DEFAULT_ENGINE
from lib.load.plan import Plan
from lib.load.reports import manual
from lib.load.store import RESULTS, Store
from lib.load.suites import calibration, rivals_report, suite
from lib.load.suites import h100 as fixed
from lib.load.suites import rivals as contest
from lib.load.suites import sessions as real
from lib.load.workloads.scripts import Cuts
from lib.run import BenchmarkError

DRIVER = Driver(__doc__, "grapevine", "replay")


def full_name(name: str) -> str:
    """A release or a folder alone stands for its defaults."""
    name = f"{DEFAULT}@{name}" if "@" not in name and (RELEASE.fullmatch(name) or "/" in name) else name
    check_names("--contenders", (name.partition("@")[0],), [*OURS] if "@" in name else [*OURS, "smg", "vllm-router"])
    return name


def measure(
    choice: suite.Choice, plan: Plan, keep: Path | None, again: bool, report: bool, logs: Path | None = None
) -> None:
    store = Store(keep / choice.suite.file if keep else None, takes_invalid=DRIVER.is_short)
    try:
        if not report:
            suite.measure(plan, store, again, logs)
    finally:
        suite.print_report(choice, store.records)
    suite.check_complete(plan.missing(store.records))


@DRIVER.part(loads=("dense-15",), contenders=(DEFAULT,), routers=(1,), runs=1, seconds=30)
def h100(
    loads: tuple[str, ...] = tuple(fixed.LOADS),
    contenders: tuple[str, ...] = (DEFAULT, OFF, "dp-aware", ROUND_ROBIN),
    routers: tuple[int, ...] = (1, 3),
    runs: int = 3,
    seed: int = 1,
    seconds: float = fixed.SECONDS,
    at_once: int = 2,
    engine: str = DEFAULT_ENGINE,
    flags: str = "",
    keep: Path | None = None,
    again: bool = False,
    report: bool = False,
    logs: Path | None = None,
) -> None:
    """--contenders also takes smg, vllm-router, a release such as 0.7.0, a folder of binaries, and mixtures such as
    dp-aware@0.7.0. --loads takes all of lib/load/suites/h100.py. With -reported after a load's name, its engines
    report cached tokens, and with -late, prompts reach them up to 5 s late.
    --runs repeats each point with the next seeds, --at-once loads run side by side, and --flags go to grapevine.
    --keep saves the points in a folder, such as tools/benchmarks/results, from which the same command resumes.
    --again first drops the named points there, and --report measures nothing. --logs keeps the routers' logs."""
    table = fixed.suite(engine)
    check_names("--loads", loads, list(table.loads))
    chosen = [Contender(full_name(name), count) for count in routers for name in contenders]
    choice = suite.Choice(table, [table.loads[name] for name in loads], chosen, range(seed, seed + runs))
    measure(choice, choice.plan(seconds, flags, min(at_once, len(loads))), keep, again, report, logs)


@DRIVER.part(loads=("dense-1.3",), runs=1, seconds=20)
def simulator(
    loads: tuple[str, ...] = tuple(calibration.LOADS),
    runs: int = 3,
    seconds: float = fixed.SECONDS,
    at_once: int = 6,
    keep: Path | None = None,
    again: bool = False,
    report: bool = False,
) -> None:
    """How far `replay lab` is from real vLLM, behind three nodes without and with admission control.
    --report --keep tools/benchmarks/results compares it with the recorded runs, in seconds."""
    check_names("--loads", loads, list(calibration.LOADS))
    chosen = [Contender(name, 3) for name in calibration.CONTENDERS]
    choice = suite.Choice(calibration.SUITE, [calibration.LOADS[name] for name in loads], chosen, range(1, 1 + runs))
    measure(choice, choice.plan(seconds, jobs=min(at_once, len(loads))), keep, again, report)


@DRIVER.part(loads=("dense-15",), contenders=(DEFAULT,), runs=1, seconds=60)
def rivals(
    loads: tuple[str, ...] = tuple(contest.LOADS),
    contenders: tuple[str, ...] = tuple(contest.VARIANTS),
    runs: int = 3,
    seconds: float = fixed.SECONDS,
    at_once: int = 3,
    keep: Path | None = None,
    again: bool = False,
    report: bool = False,
    logs: Path | None = None,
    docs: bool = False,
) -> None:
    """Grapevine with its defaults beside tuned rivals: one router each, and three with skewed tenants and a kill.
    tools/benchmarks/rivals.md has the method. --at-once fleets run side by side, and the other options are those of
    h100. --docs keeps the points in tools/benchmarks/results, and writes that page's tables and the README's chart.
    With it, --again --contenders grapevine measures only Grapevine anew."""
    if docs and keep:
        raise BenchmarkError(f"--docs keeps the points in {RESULTS}: leave out --keep")
    keep = RESULTS if docs else keep
    check_names("--loads", loads, list(contest.LOADS))
    check_names("--contenders", contenders, list(contest.VARIANTS))
    store = Store(keep / contest.SUITE.file if keep else None, takes_invalid=DRIVER.is_short)
    choices = contest.choices(loads, contenders, runs)
    plan = contest.plan(choices, seconds, at_once)
    try:
        if not report:
            suite.measure(plan, store, again, logs)
    finally:
        print(rivals_report.report(choices, plan, store.records))
    if docs:
        manual.write(rivals_report.PAGE, rivals_report.files())
    suite.check_complete(plan.missing(store.records))


@DRIVER.part(loads=(real.LONGER,), contenders=(DEFAULT,), seconds=60)
def sessions(
    traces: Path | None = None,
    loads: tuple[str, ...] = real.NAMES,
    contenders: tuple[str, ...] = (DEFAULT, OFF, "0.7.0"),
    routers: int = 3,
    runs: int = 1,
    seed: int = 1,
    seconds: float | None = None,
    fill: float = real.FILL,
    turns: int = real.TURNS_MAX,
    pause_max_s: float = real.PAUSE_MAX_S,
    patience_s: float = real.PATIENCE_S,
    at_once: int = 1,
    flags: str = "",
    keep: Path | None = None,
    again: bool = False,
    report: bool = False,
    logs: Path | None = None,
) -> None:
    """How long a fixed set of recorded coding sessions takes under overload, and how long its agents stall.
    --traces is a folder with agentic/trace.jsonl, which all loads but `longer` play, with --fill times the users
    that fit. Each session plays --turns of its turns at most, with pauses cut at --pause-max-s.
    A client tries again after --patience-s without a token.
    A run ends with its set, or after --seconds: 3600, and 900 for `longer`. The other options are those of h100."""
    check_names("--loads", loads, list(real.NAMES))
    table = real.suite(loads, real.Options(traces, Cuts(turns, pause_max_s), fill, patience_s, seconds))
    chosen = [Contender(full_name(name), routers) for name in contenders]
    choice = suite.Choice(table, list(table.loads.values()), chosen, range(seed, seed + runs))
    measure(choice, choice.plan(table.seconds, flags, min(at_once, len(loads))), keep, again, report, logs)


if __name__ == "__main__":
    DRIVER.main()
