"""How does it compare with SMG, sglang-router, vllm-router and HAProxy?

The routers are installed from PyPI, and run in a network namespace that has only loopback. Each has one core. They use
cache_aware, Grapevine its default policy, and HAProxy round robin. Only Grapevine and HAProxy log requests.
vllm-router asks the engines to tokenize each prompt (/render), which the mocks refuse.
"""

import math
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from launcher.loopback import free_port
from lib.clients import random_text, replay, token_counts
from lib.driver import Driver, check_names
from lib.proxies import INSTANT, PROGRAMS, Proxy, Setup, haproxy_version, mocks
from lib.routers import ROUTERS, install, isolate
from lib.run import OTHER_CORE, in_turns
from lib.table import Table

DRIVER = Driver(__doc__, *PROGRAMS, "replay")
RIVALS = {router.package.name: router for router in ROUTERS}
ALL = ("grapevine", *RIVALS, "HAProxy")
# A chat service, at a quarter of its prompts' length and 25 times its speed. The caches hold all of it, so a miss is
# the router's. The speed counts against a mesh that takes seconds.
TRACE = "--trace tools/replay/sample/conversation.jsonl --speed 25 --bytes-per-token 1 --output-max 32"
TRACE_ENGINES = "--count 8 --capacity-tokens 4000000 --prefill-tps 12000 --decode-ms 6 --speed 25"
AGREEMENT_AFTER_S = (1, 20)
JOIN_S = 10
LONG_ENGINES, LONG_BYTES, LONG_PREFIXES = 100, 400 * 1024, 200


def prepare(routers: tuple[str, ...]) -> Table:
    check_names("--routers", routers, list(ALL))
    if [install(RIVALS[name]) for name in routers if name in RIVALS]:
        isolate()
    return Table(*routers)


def report(table: Table) -> None:
    table.print("smg", "HAProxy")
    versions = [f"{name} {router.package.version}" for name, router in RIVALS.items()]
    print("\n" + "; ".join((*versions, haproxy_version())))


def start(name: str, setup: Setup, *flags: str) -> Proxy:
    if name in RIVALS:
        return setup.peer([*install(RIVALS[name]), *flags])
    return setup.haproxy() if name == "HAProxy" else setup.grapevine()


def start_several(name: str, setup: Setup, count: int) -> list[Proxy]:
    """Those that have a mesh are joined by it."""
    if count == 1 or name not in ("grapevine", "smg"):
        return [start(name, setup) for _ in range(count)]
    nodes = setup.cluster(count) if name == "grapevine" else []
    ports = [free_port() for _ in range(count - len(nodes))]
    for port in ports:
        mesh = f"--enable-mesh --mesh-server-name n{port} --mesh-host 127.0.0.1 --mesh-port {port}"
        seed = f"--mesh-peer-urls 127.0.0.1:{ports[0]}" if nodes else ""
        nodes.append(start(name, setup, *mesh.split(), *seed.split()))
    time.sleep(DRIVER.pause_s(JOIN_S))
    return nodes


@DRIVER.part(rounds=1, seconds=0.5)
def cpu(routers: tuple[str, ...] = ALL, rounds: int = 3, seconds: float = 1) -> None:
    """CPU time, throughput and latency in front of four engines that respond at once; three minutes."""
    table = prepare(routers)
    for name in in_turns(routers, rounds):
        with mocks(f"{INSTANT} --gap-us=50") as setup:
            proxy = start(name, setup)
            figures = proxy.load(rate=1000, seconds=seconds, warm_up=seconds / 3)
            for percentile in ("p50", "p99"):
                table.add(f"latency {percentile} at 1,000 requests/s, us", name, figures[f"{percentile}_us"])
            proxy.measure_cpu(table, "streamed token", name, seconds, connections=64, stream=100)
            for kb in (2, 16, 64, 400):
                proxy.measure_cpu(
                    table, f"{kb} KB request", name, seconds, body_bytes=kb * 1024, connections=32 if kb < 64 else 8
                )
    report(table)


@DRIVER.part(prompts=100)
def memory(routers: tuple[str, ...] = ALL, prompts: int = 100_000) -> None:
    """Resident memory when idle, and after so many prompts of 2 KB; three minutes."""
    table = prepare(routers)
    for name in routers:
        with mocks(f"{INSTANT} --gap-us=0") as setup:
            proxy = start(name, setup)
            table.add("memory when idle, MiB", name, proxy.process.resident_mib())
            proxy.load(requests=prompts)
            table.add(f"memory after {prompts:,} prompts, MiB", name, proxy.process.resident_mib())
    report(table)


def agreement(nodes: list[Proxy], count: int, after_s: int) -> float:
    """The share of new prompts that all other routers send to the engine that the first one chose."""
    draw = random.Random(after_s)
    prompts = [random_text(draw, 1024) for _ in range(count)]
    for prompt in prompts:
        token_counts(nodes[0], prompt)
    time.sleep(DRIVER.pause_s(after_s))
    for node in nodes[1:]:
        draw.shuffle(prompts)  # In the same order, round robin would agree.
        counts = {prompt: token_counts(node, prompt) for prompt in prompts}
        prompts = [prompt for prompt, (cached, total) in counts.items() if cached > total / 2]
    return len(prompts) / count


@DRIVER.part(requests=20)
def replicas(routers: tuple[str, ...] = ALL, requests: int = 1000) -> None:
    """Do three replicas route like one? The cache hit rate on the sample trace, and then the share of new prompts for
    which all three choose the same engine after 1 s and 20 s; six minutes."""
    table = prepare(routers)
    for name in routers:
        for count in (1, 3):
            with mocks(TRACE_ENGINES) as setup:
                nodes, row = start_several(name, setup, count), "one router" if count == 1 else "three routers"
                table.add(
                    f"{row}: cache hit rate, %",
                    name,
                    100 * replay(nodes, *TRACE.split(), "--requests", requests)["hit_rate"],
                )
                for after_s in AGREEMENT_AFTER_S if count > 1 else ():
                    share = agreement(nodes, max(1, requests // 10), after_s)
                    table.add(f"{row}: same engine after {after_s} s, %", name, 100 * share)
    report(table)


def load_core_share(after_s: float, seconds: float) -> float:
    """How busy the core of clients and engines is. Near 1, it is they that limit the rate."""

    def idle_s() -> float:
        ticks = Path("/proc/stat").read_text().partition(f"cpu{OTHER_CORE} ")[2].split()[3]
        return int(ticks) / os.sysconf("SC_CLK_TCK")

    time.sleep(after_s)
    before_s = idle_s()
    time.sleep(seconds)
    return 1 - (idle_s() - before_s) / seconds


@DRIVER.part(rounds=1, seconds=1, rate=10, tokens=40)
def long_context(
    routers: tuple[str, ...] = ("grapevine", "smg", "HAProxy"),
    rounds: int = 3,
    seconds: float = 10,
    rate: float = 100,
    tokens: int = 1000,
) -> None:
    """Prompts of 400 KB to 100 engines, which stream a token every 10 ms; four minutes. Three quarters of a prompt are
    one of 200 prefixes. The measurement begins when the first responses end. A router that falls behind reads several
    tokens at once, which is cheaper; its responses then take longer than the engines need."""
    table, response_s = prepare(routers), tokens / 100
    # An engine makes one token for each of its streams in a step, and the engines' steps are spread evenly.
    engines = f"instant --count={LONG_ENGINES} --token-us=10000 --gap-us={10000 // LONG_ENGINES}"
    for name in in_turns(routers, rounds):
        with mocks(engines) as setup, ThreadPoolExecutor() as threads:
            proxy = start(name, setup)
            load_share = threads.submit(load_core_share, response_s * 1.2, seconds)
            figures = proxy.load(
                rate=rate,
                connections=round(rate * response_s * 1.5) + 1,
                body_bytes=LONG_BYTES,
                prefixes=LONG_PREFIXES,
                stream=tokens,
                read_events=20,  # so that one core is enough for clients and engines
                warm_up=response_s * 1.2,
                seconds=seconds,
            )
            table.add("router, % of its core", name, 100 * figures["share"])
            table.add("clients and engines, % of theirs", name, 100 * load_share.result())
            table.add("requests/s", name, figures["rate"])
            table.add("tokens/s", name, figures["event_rate"])
            p99_s = figures["p99_us"] / 1e6 if figures["rate"] > 0 else math.nan
            table.add(f"end-to-end latency p99, s (engines: {response_s:g})", name, p99_s)
            table.add("memory, MiB", name, proxy.process.resident_mib())
    report(table)


if __name__ == "__main__":
    DRIVER.main()
