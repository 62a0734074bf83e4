"""tools/bench peers [--rounds N] [--seconds S] [--prompts N] [--only cost,memory,cache]
    one table of grapevine, SMG, sglang-router, vllm-router and HAProxy: CPU time, requests a second, latency,
    memory after N (100000) prompts, cache hits of one router and of three; about ten minutes

The routers are installed from PyPI, and run in a network namespace that has nothing but loopback. They route by
cache_aware, grapevine by its default policy, HAProxy by round robin. Only grapevine and HAProxy log requests.
vllm-router asks the engines for the tokens of each prompt (/render), which the simulated ones refuse.
"""

import argparse
import json
import random
import time
from dataclasses import dataclass

from launcher.cluster import start_engines
from launcher.loopback import free_port
from lib.proxies import PROGRAMS, Proxy, Setup, haproxy_version, start_origin
from lib.routers import ROUTERS, install, isolate
from lib.run import BIN, OTHER_CORE, BenchmarkError, ask, build, machine, output_of, processes, rounds, run
from lib.table import Table

PARTS = "cost,memory,cache"
# 1,000 requests of a chat service, at a quarter of their length and 25 times their speed. The caches hold all of
# it, so a miss is the router's. The speed counts against a mesh that takes seconds.
TRACE = "--trace tools/replay/sample/conversation.jsonl --speed 25 --bytes-per-token 1 --output-max 32"
ENGINES = "--count 8 --capacity-tokens 4000000 --prefill-tps 12000 --decode-ms 6 --speed 25"
AGREEMENT_PROMPTS = 100
AGREEMENT_AFTER_S = (1, 20)  # meshes differ in how soon the others know
JOIN_S = 10


@dataclass(frozen=True)
class Contender:
    name: str
    command: tuple[str, ...] = ()

    def start(self, setup: Setup, *flags: str) -> Proxy:
        if self.command:
            return setup.peer([*self.command, *flags])
        return setup.haproxy() if self.name == "HAProxy" else setup.grapevine(*flags)

    def start_cluster(self, setup: Setup, count: int) -> list[Proxy]:
        """Those that have a mesh are joined by it."""
        if count == 1 or self.name not in ("grapevine", "smg"):
            return [self.start(setup) for _ in range(count)]
        nodes = setup.cluster(count) if self.name == "grapevine" else self.start_smg_mesh(setup, count)
        time.sleep(JOIN_S)
        return nodes

    def start_smg_mesh(self, setup: Setup, count: int) -> list[Proxy]:
        ports = [free_port() for _ in range(count)]
        nodes = []
        for port in ports:
            mesh = f"--enable-mesh --mesh-server-name n{port} --mesh-host 127.0.0.1 --mesh-port {port}"
            seed = [] if port == ports[0] else ["--mesh-peer-urls", f"127.0.0.1:{ports[0]}"]
            nodes.append(self.start(setup, *mesh.split(), *seed))
        return nodes


def measure_cost(table: Table, contender: Contender, seconds: float) -> None:
    name = contender.name
    with processes() as group:
        proxy = contender.start(Setup(group, start_origin(group, gap_us=50)))
        timing = {"seconds": seconds, "warm_up": seconds / 3}
        figures = proxy.load(rate=1000, **timing)
        table.add("2 KB at 1,000 requests/s, p50 us", name, figures["p50_us"])
        table.add("2 KB at 1,000 requests/s, p99 us", name, figures["p99_us"])
        figures = proxy.load(connections=64, stream=100, **timing)
        table.add("streamed token, CPU us", name, figures["cpu_us"] / figures["events"])
        for size_kb in (2, 16, 64, 400):
            figures = proxy.load(body_bytes=size_kb * 1024, connections=32 if size_kb < 64 else 8, **timing)
            table.add(f"{size_kb} KB request, CPU us", name, figures["cpu_us"] / figures["requests"])
            table.add(f"{size_kb} KB requests/s", name, figures["rate"])


def measure_memory(table: Table, contender: Contender, prompts: int) -> None:
    with processes() as group:
        proxy = contender.start(Setup(group, start_origin(group, gap_us=0)))
        table.add("memory when idle, MiB", contender.name, proxy.process.resident_mib())
        proxy.load(requests=prompts, warm_up=0, seconds=3600)
        table.add(f"after {prompts:,} prompts of 2 KB, MiB", contender.name, proxy.process.resident_mib())


def is_cached(node: Proxy, prompt: str) -> bool:
    request = {"model": "mock-model", "messages": [{"role": "user", "content": prompt}], "max_tokens": 1}
    answer = ask(node.port, "/v1/chat/completions", json.dumps(request))
    if answer is None:
        raise BenchmarkError(f"{node.process.log.stem} did not answer a chat request")
    usage = json.loads(answer)["usage"]
    return bool((usage.get("prompt_tokens_details") or {}).get("cached_tokens", 0) > usage["prompt_tokens"] / 2)


def agreement(nodes: list[Proxy], after_s: int) -> float:
    """The share of new prompts that all other nodes send to the engine that the first one chose."""
    draw = random.Random(after_s)
    prompts = [draw.randbytes(2048).hex() for _ in range(AGREEMENT_PROMPTS)]
    for prompt in prompts:
        is_cached(nodes[0], prompt)
    time.sleep(after_s)
    for node in nodes[1:]:
        draw.shuffle(prompts)  # in the same order, round robin would agree
        prompts = [prompt for prompt in prompts if is_cached(node, prompt)]
    return len(prompts) / AGREEMENT_PROMPTS


def measure_cache(table: Table, contender: Contender, count: int) -> None:
    row = "one router" if count == 1 else f"{count} routers"
    with processes() as group:
        setup = Setup(group, start_engines(group, *ENGINES.split(), cores={OTHER_CORE}))
        nodes = contender.start_cluster(setup, count)
        urls = ",".join(setup.url(node.port) for node in nodes)
        report = json.loads(output_of(BIN / "replay", *TRACE.split(), "--routers", urls, "-o", "json"))
        table.add(f"{row}: prompt tokens cached, %", contender.name, 100 * report["hit_rate"])
        for after_s in AGREEMENT_AFTER_S if count > 1 else ():
            table.add(f"{row}: same engine {after_s} s later, %", contender.name, 100 * agreement(nodes, after_s))


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="of CPU time and latency")
    parser.add_argument("--seconds", type=float, default=1.0, help="of each figure in a round")
    parser.add_argument("--prompts", type=int, default=100000)
    parser.add_argument("--only", default=PARTS, help=f"some of {PARTS}")
    options = parser.parse_args()
    parts = set(options.only.split(","))
    if not parts <= set(PARTS.split(",")):
        parser.error(f"--only takes some of {PARTS}, not {options.only}")
    build(*PROGRAMS, "replay")
    peers = [Contender(router.package, tuple(install(router))) for router in ROUTERS]
    isolate()
    contenders = [Contender("grapevine"), *peers, Contender("HAProxy")]
    table = Table()
    for _ in rounds(options.rounds if "cost" in parts else 0):
        for contender in contenders:
            measure_cost(table, contender, options.seconds)
    for contender in contenders:
        if "memory" in parts:
            measure_memory(table, contender, options.prompts)
        if "cache" in parts:
            measure_cache(table, contender, 1)
            measure_cache(table, contender, 3)
    print(machine())
    print(*(f"{router.package} {router.version};" for router in ROUTERS), haproxy_version())
    print(f"each on one core; CPU time and latency are medians of {options.rounds} rounds of {options.seconds} s")
    table.print("smg", "HAProxy")


if __name__ == "__main__":
    run(main)
