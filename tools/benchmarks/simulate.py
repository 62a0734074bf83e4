"""How well does it route on engines of a GPU's size? (simulated)

The parts run `replay lab`, which tools/replay/README.md describes; their figures are the same on every machine.
--traces names a folder with the public traces, as conversation/trace.jsonl, agentic/trace.jsonl and text/trace.jsonl.
Without it, the loads that need them are left out. --flags go to every run, and override those of its load.
"""

import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from lib.driver import Driver, check_names
from lib.lab import REPLAY, Json, simulate
from lib.run import BenchmarkError, output_of
from lib.table import print_table

DRIVER = Driver(__doc__, "replay")
SHORT_TRACE, SHORT_AGENTS = "--requests 60 --seconds 2", "--seconds 60 --warm-up-s 15"
# The flags of a load. DIR stands for the folder of the traces.
TRACES = {
    "conversation": "--trace DIR/conversation/trace.jsonl --prefill 3000",
    "agentic": "--trace DIR/agentic/trace.jsonl --gap-max-s 60 --session-spread-s 3600",
    "text": "--trace DIR/text/trace.jsonl --engines 4 --cache-tokens 8000 --speed 4 --prefill 2000",
}
POLICY_LOADS = TRACES | {
    "published": "--trace published --engines 32",
    "published-fleet": "--trace published --engines 240 --contenders prefix_cost,cache_aware",
    "published-agents": "--trace published-agents --engines 32",
    "shared": "--trace shared --engines 6",
    "chats": "--trace chats --engines 24 --rate 82 --cache-tokens 180000",
    "agents": "--trace agents --engines 24 --rate 82 --cache-tokens 200000 --prefill 32000",
    "hot": "--trace hot --rate 40 --seed 7",
    "pairs": "--trace pairs --engines 32 --rate 100 --cache-tokens 1200000 --prefill 80000 --decode-ms 4.3 --slots 80",
}
SURPRISES = {
    "holds half": "--told 2",
    "holds four times": "--told 0.25",
    "restarts": "--situation restart",
    "foreign traffic": "--situation foreign",
}
AGENT_TRACE = "--agents DIR/agentic/trace.jsonl --half test"
GENERATED = ("shared-prefix", "generated-shared-prefix", "prefix-repetition", "multi-round-qa", "rl-rollouts")
WORKLOADS = dict.fromkeys(GENERATED, "") | {"toolagent": "--trace DIR/conversation/trace.jsonl", "agentx": AGENT_TRACE}
CONTENDERS = "prefix_cost,prefix_cost/off,round_robin@1,least_load@1,cache_aware@1"
UNITS = {"--users": "users", "--visitors": "requests/s", "--speed": "times the speed"}
CODING = (
    "--agents coding --seconds 3000 --warm-up-s 900 --look-ms 100 --shared-tokens 15000 --first-tokens 40000-100000 "
    "--growth-tokens 800-3000 --answer-tokens 150-600 --turns 10-40"
)
OVERFLOW_LOADS = {
    "short-pauses": f"{CODING} --pause-s 5~1",
    "long-pauses": f"{CODING} --pause-s 25~1.5",
    "agent-trace": AGENT_TRACE,
}


def choose(loads: dict[str, str], names: tuple[str, ...], traces: Path | None, flags: str) -> dict[str, list[str]]:
    """The words of each load that is wanted and can run."""
    possible = [name for name, words in loads.items() if traces or "DIR" not in words]
    check_names("--loads" if traces else "without --traces, --loads", names, possible)
    if not possible:
        raise BenchmarkError("this part needs --traces")
    return {
        name: [word.replace("DIR", str(traces)) for word in f"{loads[name]} {flags}".split()]
        for name in names or possible
    }


@DRIVER.part(loads=("hot",), flags=SHORT_TRACE)
def policies(traces: Path | None = None, loads: tuple[str, ...] = (), flags: str = "") -> None:
    """The default policy on one router and on eight, against cache_aware and least_load."""
    for name, words in choose(POLICY_LOADS, loads, traces, flags).items():
        command = ("lab", "--contenders", "prefix_cost@1,prefix_cost,cache_aware,least_load", *words)
        print(f"\n### {name}: replay {' '.join(command)}\n\n{output_of(REPLAY, *command)}", end="", flush=True)


@DRIVER.part(loads=("text",), flags=SHORT_TRACE)
def knowledge(traces: Path | None = None, loads: tuple[str, ...] = (), flags: str = "") -> None:
    """The cache hit rate of three routers that see the caches, and the share of it that they reach by learning from
    responses or from KV cache events, when engines misreport their size, restart or serve others; five minutes."""
    rows = []
    for name, words in choose(TRACES, loads, traces, flags).items():
        for surprise, more in SURPRISES.items():
            common = ("--contenders", "prefix_cost@3", *more.split(), *words, "--knowledge")
            truth, *others = (simulate(*common, source)[0]["hit_rate"] for source in ("truth", "answers", "events"))
            rows.append((f"{name}, {surprise}", f"{truth:.3f}", *(f"{rate / truth:.3f}" for rate in others)))
    print_table(("load", "perfect knowledge", "from responses", "from events"), rows)


@DRIVER.part(loads=("prefix-repetition",), levels=(0.5,), flags="--engines 1 --seconds 8 --warm-up-s 2")
def workloads(
    traces: Path | None = None,
    loads: tuple[str, ...] = (),
    levels: tuple[float, ...] = (0.5, 0.8, 1.2),
    seed: int = 1001,
    keep: Path | None = None,
    flags: str = "",
) -> None:
    """Models of the public workloads at shares of their saturation, by default, without admission and with the best
    simple policy. Tune only on seeds below 1000. --keep saves the search for saturation for later runs."""
    rows = []
    with tempfile.TemporaryDirectory() as folder:
        for name, words in choose(WORKLOADS, loads, traces, flags).items():
            load = ("--workload", name, "--seed", seed, "--keep", keep or Path(folder) / "kept", *words)
            # Only the table states the saturation, in its first line.
            found = output_of(REPLAY, "lab", *load, "--saturation", 0.1, "--contenders", "round_robin@1")
            _, flag, saturation = found.splitlines()[0].split()
            for level in levels:
                default, off, *simple = simulate(*load, "--contenders", CONTENDERS, "--saturation", level)
                best = min(simple, key=lambda result: result["turn_s_mean"])
                intensity = f"{level * float(saturation):.3g} {UNITS[flag]}"
                for policy, of in (("default", default), ("admission off", off), (best["contender"], best)):
                    cells = "{turns_per_minute:,.0f} {ttft_s_p50:.2f} {ttft_s_p99:.1f}".format_map(of).split()
                    rows.append((name, level, intensity, policy.split("@")[0], *cells))
    print_table(("workload", "of saturation", "load", "policy", "turns/min", "TTFT p50, s", "TTFT p99, s"), rows)


def report_causes(loads: dict[str, list[str]], jobs: int) -> None:
    def measure(words: list[str]) -> tuple[Json, Json]:
        return simulate(*words, "--causes")[0], simulate(*words, "--memory-times", 2)[0]

    rows, rights, errors = [], [], []
    with ThreadPoolExecutor(jobs) as pool:
        for name, (plain, doubled) in zip(loads, pool.map(measure, loads.values()), strict=True):
            causes = plain["causes"]
            shares = (causes["right"], plain["hit_rate"], causes["hits_with_memory"]["2"], doubled["hit_rate"])
            rights.append(100 * shares[0])
            errors.append(100 * abs(shares[2] - shares[3]))
            named = (
                f"{cause.removeprefix('elsewhere_')} {100 * of['said']:.0f}/{100 * of['true']:.0f}"
                for cause, of in causes["shares"].items()
                if max(of.values()) >= 0.01
            )
            rows.append((name, *(f"{100 * share:.1f}" for share in shares), ", ".join(named)))
    print_table(
        ("load", "right cause, %", "hit rate, %", "twice the memory: predicted", "reached", "causes said/true, %"), rows
    )
    print(f"\nRight cause: median {median(rights):.1f} %, least {min(rights):.1f} %.")
    print(f"Error of the prediction: median {median(errors):.1f} points, most {max(errors):.1f}.")


@DRIVER.part(count=1, flags=SHORT_AGENTS)
def cache_misses(traces: Path | None = None, count: int = 20, jobs: int = 1, flags: str = "") -> None:
    """The share of uncached tokens for which nodes name the right cause, and the error of the hit rate that they
    predict for twice the KV memory: on the agent trace, on --count random loads, and on half as many harder ones."""
    if traces:
        loads = {
            f"{users} agents, {contender}": f"{AGENT_TRACE} --engine moe --users {users} --contenders {contender}"
            for contender in ("prefix_cost", "prefix_cost/off")
            for users in (50, 100, 140, 280)  # About 70 fit.
        }
        report_causes(choose(loads, (), traces, flags), jobs)
    for seeds in (range(1000, 1000 + count), range(3000, 3000 + (count + 1) // 2)):
        loads = {f"seed {seed}": f"--agents drawn --contenders prefix_cost --seed {seed}" for seed in seeds}
        report_causes(choose(loads, (), traces, flags), jobs)


@DRIVER.part(loads=("short-pauses",), flags=SHORT_AGENTS)
def overflow(traces: Path | None = None, loads: tuple[str, ...] = (), flags: str = "") -> None:
    """Sessions arrive at twice the capacity of two engines, and overflow to a provider after 20 s. The capacity is the
    best rate of closed loops without a provider. Overflow by request is --model-fallback-stay-secs 0. The rules were
    developed with --flags='--seed 1'."""
    rows = []
    for name, words in choose(OVERFLOW_LOADS, loads, traces, flags).items():
        common = (*"--engine moe --contenders prefix_cost --engines 2 --seed 2".split(), *words)
        capacity = max(result["turns_per_minute"] for result in simulate(*common, "--fill", "0.7,0.85,1"))
        turns = 35 if name == "agent-trace" else 25  # that a session plays within a run, on average
        for of in simulate(*common, "--visitors", 2 * capacity / 60 / turns, "--overflow-ms", 20_000):
            own, provider = (of[f"{where}_turns_per_minute"] / capacity for where in ("engine", "provider"))
            cells = (
                f"{own + provider:.2f}",
                f"{own:.2f}",
                f"{of['longest_wait_s']:.1f}",
                f"{of['provider_uncached_tokens'] / 1e6:.1f}",
            )
            rows.append((name, of["by"], *cells, of["most_moves"], f"{of['engines_needed']:.1f}"))
    heads = ("load", "overflow by", "all turns / capacity", "engines' turns / capacity", "max TTFT, s")
    print_table((*heads, "provider's uncached tokens, millions", "most moves", "engines needed"), rows)


if __name__ == "__main__":
    DRIVER.main()
