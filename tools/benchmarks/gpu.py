"""How does it serve agents on a real GPU, and does a node's model of the engine hold there?

The machine with the GPU needs no network. tools/benchmarks/gpu.md has the steps, the method and the results.
"""

from pathlib import Path

from lib.driver import Driver, check_names
from lib.load.fleets.real_gpu import RealGpu
from lib.load.reports import manual
from lib.load.store import Store
from lib.load.suites import gpu, suite
from lib.real_gpu.bundle import RESULTS, pack
from lib.run import BenchmarkError

DRIVER = Driver(__doc__)
BUNDLE = Path("build/grapevine-gpu")


@DRIVER.part(lean=True)
def bundle(lean: bool = False) -> None:
    """Packs Grapevine, vLLM, Dynamo and this benchmark for a machine with Python 3.12, gcc and a driver for CUDA 13.
    With --lean, that machine must have a Hopper GPU, and the packages of tools/benchmarks/lib/real_gpu/base.txt."""
    archive = pack(BUNDLE, lean)
    print(
        f"{archive} has {archive.stat().st_size / 1e6:,.0f} MB. Unpack it beside the GPU, and start {BUNDLE.name}/run."
    )


@DRIVER.part(runs=1, seconds=30)
def measure(
    contenders: tuple[str, ...] = tuple(gpu.CONTENDERS),
    runs: int = 3,
    seconds: float = gpu.SECONDS,
    keep: Path = BUNDLE / RESULTS,
    again: bool = False,
) -> None:
    """Sends the same agents through each router to one vLLM. The script `run` of a bundle starts this part.
    --keep saves points and logs in a folder, from which the same command resumes. --again first drops those points."""
    check_names("--contenders", contenders, list(gpu.CONTENDERS))
    load = gpu.load_on(RealGpu.of_this_machine(keep / "logs"))
    chosen = [gpu.CONTENDERS[name] for name in contenders]
    plan = suite.Choice(gpu.SUITE, [load], chosen, range(1, 1 + runs)).plan(seconds)
    store = Store(None if DRIVER.is_short else keep / gpu.SUITE.file, takes_invalid=DRIVER.is_short)
    try:
        suite.measure(plan, store, again, keep / "logs")
    finally:
        print(*gpu.report(store.records), sep="\n\n")
    suite.check_complete(plan.missing(store.records))


@DRIVER.part()
def report(add: Path | None = None, docs: bool = False) -> None:
    """Prints the published runs. --add first replaces those of one type of GPU by results/gpu.jsonl of a bundle.
    --docs writes the tables of tools/benchmarks/gpu.md."""
    store = Store(gpu.SUITE.published)
    if add:
        if not (records := Store(add).records):
            raise BenchmarkError(f"{add} has no points. Give --add the file results/{gpu.SUITE.file} of a bundle.")
        store.remove([point for point in store.records if point.fleet in {each.fleet for each in records}])
        for record in records.values():
            store.add(record)
    print(*gpu.report(store.records), sep="\n\n")
    if docs:
        text = manual.with_block(gpu.PAGE, "gpu report", gpu.report(store.records, is_aligned=False))
        manual.write(gpu.PAGE, {gpu.PAGE: text})


if __name__ == "__main__":
    DRIVER.main()
