"""How does it serve agents on real vLLM, at the size and speed of H100s? (simulated GPUs)

Each load has engines of its own, which tools/h100 starts once for all of its points. A run in which the CPU did not
keep up with the simulated GPUs is not stored, and stays missing. tools/benchmarks/load.md has the method.
"""

from pathlib import Path

from lib.driver import Driver, check_names
from lib.load.contenders import DEFAULT, OFF, OURS, RELEASE, ROUND_ROBIN, Contender
from lib.load.fleets.simulated_gpus import DEFAULT_ENGINE
from lib.load.store import Store
from lib.load.suites import h100 as fixed
from lib.load.suites import suite

DRIVER = Driver(__doc__, "grapevine")


def full_name(name: str) -> str:
    """A release or a folder alone stands for its defaults."""
    name = f"{DEFAULT}@{name}" if "@" not in name and (RELEASE.fullmatch(name) or "/" in name) else name
    check_names("--contenders", (name.partition("@")[0],), [*OURS] if "@" in name else [*OURS, "smg"])
    return name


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
    """--contenders also takes smg, a release such as 0.6.0, a folder of binaries, and mixtures such as dp-aware@0.6.0.
    --runs repeats each point with the next seeds, --at-once loads run side by side, and --flags go to grapevine.
    --keep saves the points in a folder, such as tools/benchmarks/results, from which the same command resumes.
    --again first drops the named points there, and --report measures nothing. --logs keeps the routers' logs."""
    check_names("--loads", loads, list(fixed.LOADS))
    table = fixed.suite(engine)
    chosen = [Contender(full_name(name), count) for count in routers for name in contenders]
    choice = suite.Choice(table, [table.loads[name] for name in loads], chosen, range(seed, seed + runs))
    plan = choice.plan(seconds, flags, min(at_once, len(loads)))
    store = Store(keep / table.file if keep else None, takes_invalid=DRIVER.is_short)
    try:
        if not report:
            suite.measure(plan, store, again, logs)
    finally:
        suite.print_report(choice, store.records)
    suite.check_complete(plan.missing(store.records))


if __name__ == "__main__":
    DRIVER.main()
