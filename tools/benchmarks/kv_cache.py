"""tools/bench kv-cache [--only tiers|events] [--before DIR] [--seconds S]
    cache hits with a second tier in the host's memory, by what routers know of it (DIR: the
    programs of another version); CPU time of 8 nodes for the KV cache events of 240 engines

The engines are mockworker: vLLM offloads only from GPUs.
"""

import argparse
import json
import random
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from launcher.cluster import Node, start_cluster, start_engines, start_node, worker_flags
from launcher.process import wait_for
from lib.run import BIN, BenchmarkError, ask, build, machine, processes, run

VLLM = ("--kind", "vllm", "--enable-prompt-tokens-details")
ROUTER = ("--threads", 1, "--log-level", "warn")


def wait_for_workers(router: Node, count: int, field: str, value: str) -> None:
    def is_reached() -> bool:
        return sum(worker[field] == value for worker in router.workers()) == count

    wait_for(f"{count} workers with the {field} {value}", is_reached, pause_s=0.5)


def complete(port: int, prompt: str, tokens: int) -> Any:
    """Stream a completion, and return its usage."""
    body = {"prompt": prompt, "max_tokens": tokens, "stream": True, "stream_options": {"include_usage": True}}
    answer = ask(port, "/v1/completions", json.dumps(body))
    if answer is None:
        raise BenchmarkError(f"a request to port {port} failed")
    return json.loads(answer.split("data: ")[-2])["usage"]


def text(source: random.Random, tokens: int) -> str:
    return source.randbytes(2 * tokens).hex()


# ---- tiers ----

# 4 engines. Their hosts hold 4 times as much as their devices, and load in a quarter of the time of computing.
TIERED = ("--count", 4, "--capacity-tokens", 40_000, "--host-tokens", 160_000)
SPEED = ("--prefill-tps", 20_000, "--load-tps", 80_000, "--decode-ms", 1)
DOCUMENTS, DOCUMENT_TOKENS, REQUESTS_PER_S = 240, 2000, 10


def tier_row(name: str, programs: Path, engine: Sequence[object], seconds: int) -> str:
    """Ask about documents that are three times what the devices hold. The second half counts."""
    source = random.Random(1)
    documents = [text(source, DOCUMENT_TOKENS) for _ in range(DOCUMENTS)]
    with processes() as group, ThreadPoolExecutor(16) as pool:
        engines = start_engines(group, *TIERED, *SPEED, *engine)
        router = start_node(group, *ROUTER, *worker_flags(engines), binary=programs / "grapevine")
        wait_for_workers(router, len(engines), "status", "ready")
        answers = []
        for _ in range(seconds * REQUESTS_PER_S):
            answers.append(pool.submit(complete, router.port, source.choice(documents) + text(source, 50), 4))
            time.sleep(source.expovariate(REQUESTS_PER_S))
        usages = [answer.result() for answer in answers[len(answers) // 2 :]]
        tiers = router.workers()[0].get("cache_tiers", [])
    cached = sum((usage.get("prompt_tokens_details") or {}).get("cached_tokens", 0) for usage in usages)
    learnt = ", ".join(f"{tier['tier']} {tier['size_blocks']} blocks at {tier['load_cost']:.2f}" for tier in tiers)
    return f"{name:32} {cached / sum(usage['prompt_tokens'] for usage in usages):8.3f}  {learnt}"


def tiers(before: Path | None, seconds: int) -> None:
    rows: list[tuple[str, Path, Sequence[object]]] = [
        ("learnt from answers", BIN, VLLM),
        ("told by the engine", BIN, ("--kind", "sglang")),
        ("heard in events", BIN, (*VLLM, "--kv-events", 0)),
        *([("the other version", before, VLLM)] if before else []),
    ]
    print(f"\n{'host tier':32} hit rate  the first engine's tiers, and the cost of loading")
    with ThreadPoolExecutor(len(rows)) as pool:
        runs = [pool.submit(tier_row, name, programs, engine, seconds) for name, programs, engine in rows]
        print(*(done.result() for done in runs), sep="\n")


# ---- the cost of events ----

NODES, ENGINES, PROMPT_TOKENS = 8, 240, 2000


def listening_us(routers: list[Node]) -> float:
    """The CPU time of the listeners' threads and those of libzmq."""
    return sum(
        int((thread / "schedstat").read_text().split()[0]) / 1000
        for router in routers
        for thread in Path(f"/proc/{router.program.pid}/task").iterdir()
        if (thread / "comm").read_text().startswith(("gv-kv-events", "ZMQbg"))
    )


def batch_count(engines: list[int]) -> int:
    return sum(json.loads(ask(port, "/_mock/stats") or "{}")["kv_event_batches"] for port in engines)


def load(routers: list[Node], seconds: int) -> int:
    """Send a new prompt for each engine every second, or as many as the machine manages. Returns how many."""
    end = time.monotonic() + seconds

    def client(number: int) -> int:
        source, count = random.Random(), 0
        time.sleep(number / ENGINES)
        while (began := time.monotonic()) < end:
            complete(routers[number % NODES].port, text(source, PROMPT_TOKENS), 1)
            count += 1
            time.sleep(max(0, began + 1 - time.monotonic()))
        return count

    with ThreadPoolExecutor(ENGINES) as pool:
        return sum(pool.map(client, range(ENGINES)))


def events(seconds: int) -> None:
    with processes() as group:
        mock = ("--count", ENGINES, *VLLM, "--capacity-tokens", 32_000, "--batch-tokens", 256)
        engines = start_engines(group, "--kv-events", 0, *mock)
        routers = start_cluster(group, NODES, *ROUTER, *worker_flags(engines))
        for router in routers:
            wait_for_workers(router, ENGINES, "status", "ready")
        load(routers, 20)  # fills the caches
        wait_for_workers(routers[0], ENGINES, "capacity_source", "events")
        batches, cpu_us, began = batch_count(engines), listening_us(routers), time.monotonic()
        tokens = load(routers, seconds) * PROMPT_TOKENS
        cpu_us, took_s = listening_us(routers) - cpu_us, time.monotonic() - began
        batches = batch_count(engines) - batches
    print(
        f"\n{ENGINES} engines stored {tokens / took_s:,.0f} tokens a second in {batches / took_s:,.0f} batches: "
        f"{cpu_us / took_s / 1e4:.1f} % of one core for all {NODES} nodes"
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/bench kv-cache")
    parser.add_argument("--only", choices=("tiers", "events"))
    parser.add_argument("--before", type=Path)
    parser.add_argument("--seconds", type=int)
    options = parser.parse_args()
    build("grapevine", "mockworker")
    print(machine())
    if options.only != "events":
        tiers(options.before, options.seconds or 150)
    if options.only != "tiers":
        events(options.seconds or 20)


if __name__ == "__main__":
    run(main)
