"""What happens when agents outgrow the KV caches, here and behind SMG and Dynamo?

A point is one contender under one load. It has engines of its own and runs for --seconds, of which the first third is
not counted. --at-once points run side by side. SMG and Dynamo are installed from PyPI, and run in a network namespace
that has only loopback. tools/benchmarks/README.md has the method.

--flags go to grapevine, --logs keeps the logs of each point, and --cache is that of tests/engines/run.
--keep saves each point in a folder, and --combine reports the points of such a folder without measuring.
One point, to try a setting:

    tools/bench overload mocks --routers grapevine --loads 60 --seconds 90 --flags='--policy cache_aware'

In `target` and `frontier`, --routers also takes TTFT targets of Grapevine: 30s, or 2x for twice the TTFT p99 of `off`.
A rival such as smg-tuned has the flags that won its search. --runs repeats each point with the next seeds.

--docs measures the searches and points that tools/benchmarks/results lacks, as far as --routers and --loads name them.
Once none is missing, it writes the manual from that data. --again first drops the named points, but no search.
"""

import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from launcher.forked import ForkServer
from lib import driver, tuning
from lib.overload import dynamo, kept, manual, on_dynamo, on_mocks, sweep, targets, tenants
from lib.overload.contenders import RELEASE, RELEASE_BIN, SMG, TUNED, Grapevine
from lib.overload.grid import Grid
from lib.overload.part import Given, Part
from lib.overload.points import SECONDS, check_lateness, measure_wave
from lib.overload.report import paragraph
from lib.published import RESULTS
from lib.routers import install, isolate
from lib.run import BIN, BenchmarkError

DRIVER = driver.Driver(__doc__, "grapevine", "mockworker")
PARTS = (
    (on_mocks.PART, "More and more agents on mock engines, against SMG."),
    (on_dynamo.PART, "Agents on Dynamo's mockers, against its KV router and its ThunderAgent."),
    (tenants.PART, "The shares and priorities of tenants that flood the engines."),
    (sweep.TARGET, "Whether TTFT targets are met on mock engines at twice what fits, and what they cost."),
    (sweep.FRONTIER, "Throughput against TTFT p99 over targets, beside SMG, Dynamo's KV router and ThunderAgent."),
)
SHORT_ROUTERS = {"target": ("off", "2x"), "frontier": ("40s", "smg", "kv", "thunderagent")}
TRACE = Path("tools/replay/sample/conversation.jsonl")


@contextmanager
def installed(grid: Grid, cache: Path) -> Iterator[ForkServer | None]:
    """Yields Dynamo, if the part needs it. With programs of others, this program starts again without a network."""
    if RELEASE in grid.contenders and not RELEASE_BIN.exists():
        subprocess.run(["tools/build-releases"], check=True, stdout=sys.stderr)
    if has_smg := any(name.removesuffix(TUNED) == "smg" for name in grid.contenders):
        install(SMG)
    python = dynamo.install(cache).absolute() if grid.part.start is on_dynamo.start else None
    if has_smg or python:
        isolate()
    with tempfile.TemporaryDirectory(prefix="gv-overload.") as scratch:
        yield ForkServer(python, dynamo.MODULES, dynamo.VARIABLES, Path(scratch), 0, niceness=0) if python else None


def check_choice(part: Part, routers: tuple[str, ...], loads: tuple[str, ...], trace: Path) -> None:
    known = [name for name in (*part.contenders, *part.other_contenders) if not targets.is_target(name)]
    for name in routers:
        if name not in known and not (part.is_sweep and targets.is_target(name)):
            also = " and targets like 30s or 2x" if part.is_sweep else ""
            raise BenchmarkError(f"--routers takes {', '.join(known)}{also}; not '{name}'")
    others = tuple(load for load in loads if part.is_sweep or not part.is_load(load))
    driver.check_names("--loads", others, list(part.loads))
    if not trace.is_file():
        raise BenchmarkError(f"--trace: there is no file {trace}")


def searches_of(grid: Grid, published: kept.Records) -> dict[kept.Point, kept.Record]:
    """A run that publishes nothing takes only the rivals' flags from the manual's data."""
    if grid.trials(published):
        raise BenchmarkError("a tuned rival needs its search: run this part with --docs first")
    if any(each in grid.seeds for each in tuning.SEEDS):
        raise BenchmarkError(f"the seeds {tuning.SEEDS} are those of the searches: give another --seed")
    return {point: record for point, record in published.items() if point.seed in tuning.SEEDS}


def print_report(grid: Grid, records: kept.Records) -> None:
    results = grid.results(records)
    if tunings := grid.tunings(records):
        print(tuning.trials(tunings.values(), "turns/s"), end="\n\n")
    lateness = f"The clients' timers were up to {results.lateness_p99_s() * 1000:.0f} ms late (p99)."
    print(grid.part.report(results).details, paragraph(f"{results.note()} {lateness}"), sep="\n\n")
    if not DRIVER.is_short:
        check_lateness(results.lateness_p99_s())


def write_manual(part: Part) -> None:
    files = manual.files(part)
    for path, text in files.items():
        path.write_text(text)
    if not files:
        print(f"{part.page} stays as it is, since points are missing. --docs without --routers and --loads adds them.")


def compare(
    part: Part,
    routers: tuple[str, ...] = (),
    loads: tuple[str, ...] = (),
    at_once: int = 1,
    seconds: float = SECONDS,
    seed: int = 1,
    runs: int = 1,
    flags: str = "",
    trace: Path = TRACE,
    cache: Path = dynamo.CACHE,
    logs: Path | None = None,
    keep: Path | None = None,
    combine: Path | None = None,
    docs: bool = False,
    again: bool = False,
) -> None:
    check_choice(part, routers, loads, trace)
    if docs and ((flags, seconds, seed, runs) != ("", SECONDS, 1, 1) or DRIVER.is_short):
        raise BenchmarkError("--docs takes the defaults: leave out --flags, --seconds, --seed, --runs and --short")
    if combine and (keep or again):
        raise BenchmarkError("--combine measures nothing, so it takes neither --keep nor --again")
    grid = Grid(part, loads, routers, range(seed, seed + (part.runs if docs else runs)))
    published = kept.read(RESULTS, part.data)
    if docs:
        records = kept.update(RESULTS, part.data, {}, grid.points(published)) if again else published
    else:
        records = searches_of(grid, published)
    if combine:
        new = kept.read(combine, part.data)
        records = manual.add(part, new) if docs else records | new
    elif grid.missing(records):
        conditions, earlier = kept.Conditions.here(seconds, flags), kept.read(keep, part.data) if keep else {}
        with installed(grid, cache) as server:
            given = Given(Grapevine(BIN, flags), trace, server)
            while missing := grid.missing(records):
                wave = missing[:at_once]
                print(f"{len(wave)} of {len(missing)} waiting points, for {seconds:g} s", file=sys.stderr)
                known = next((each for each in (records, earlier) if targets.has_off(each)), published)
                new = measure_wave(wave, partial(targets.start, part, given, known), conditions, logs)
                if keep:
                    kept.update(keep, part.data, new)
                records = manual.add(part, new) if docs else records | new
    print_report(grid, records)
    if docs:
        write_manual(part)


for _part, _summary in PARTS:
    _function = partial(compare, _part, routers=_part.contenders, loads=_part.loads, at_once=_part.at_once)
    _short = {"routers": SHORT_ROUTERS.get(_part.name, _part.contenders), "loads": _part.loads[:1], "seconds": 10}
    DRIVER.parts[_part.name] = driver.Part(_summary, _function, _short)

if __name__ == "__main__":
    DRIVER.main()
