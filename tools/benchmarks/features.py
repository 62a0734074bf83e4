"""What do mid-stream failover, queueing, token limits and KV cache events cost, and how well do they work?"""

import json
import os
import random
import select
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from launcher.loopback import fetch
from lib.clients import CHAT_PATH, chat, random_text, token_counts
from lib.driver import Driver
from lib.proxies import PROGRAMS, VLLM, Proxy, Setup, mocks, read_figures, sized_vllms
from lib.run import BIN, PROXY_CORE, BenchmarkError, ask, in_turns, output_of, processes
from lib.stepped_streams import ROWS, Batch, Engine
from lib.table import Table, print_figures, print_table

DRIVER = Driver(__doc__, *PROGRAMS)
FAILOVER = {"grapevine": "on", "off": "off"}  # --stream-continuation, by column
QUEUED_BYTES = 8192
TOKEN_LIMIT = 1_000_000
# The hosts hold four times as much as the devices, and load in a quarter of the time of a prefill.
TIERED = "--count 4 --capacity-tokens 40000 --host-tokens 160000 --prefill-tps 20000 --load-tps 80000 --decode-ms 1"
TIER_SOURCES = {"responses": VLLM, "the engine's settings": "--kind sglang", "KV cache events": f"{VLLM} --kv-events 0"}
DOCUMENTS, PROMPT_TOKENS, DOCUMENT_RATE = 240, 2000, 10
QUIET = ("--threads=1", "--log-level=warn")


@DRIVER.part(rounds=1, streams=20, tokens=20)
def failover_cpu(rounds: int = 9, streams: int = 500, tokens: int = 400) -> None:
    """CPU time of a streamed token with and without mid-stream failover, while no engine fails."""
    table = Table(*FAILOVER)
    flags = f"continue --calm --engines 3 --streams {streams} --words {tokens} --pace-ms 10".split()
    for name in in_turns(FAILOVER, rounds):
        said = output_of("env", f"GRAPEVINE_STREAM_CONTINUATION={FAILOVER[name]}", BIN / "loadgen", *flags)
        table.add("streamed token, CPU us", name, read_figures(said)["cpu_us_per_event"])
    table.print("off")


@DRIVER.part(streams=20)
def failover_memory(streams: int = 5000) -> None:
    """Growth of the resident memory for streams with bodies of 2 KB, and for up to 300 with 200 KB; two minutes."""
    table = Table()
    timing = f"--idle-secs {DRIVER.pause_s(4)} --every-secs 0.2 --rest-secs {DRIVER.pause_s(12)} --window 20"
    loads = (
        ("2 KB, HTTP/2", streams, "--http2"),
        ("2 KB", streams, ""),
        ("200 KB", min(streams, 300), "--body-bytes 200000"),
    )
    for body, count, flags in loads:
        for name, state in FAILOVER.items():
            command = (
                f"idle --count {count} {timing} {flags} -- --pool-idle-timeout-secs 2 --stream-continuation {state}"
            )
            kb, row = read_figures(output_of(BIN / "loadgen", *command.split())), f"{count:,} streams, {body}"
            table.add(f"{row}: KiB each", name, (kb["load_rss_kb"] - kb["start_rss_kb"]) / count)
            table.add(f"{row}: KiB of that for failover", name, kb["load_kept_kb"] / count)
            table.add(f"{row}: MiB left after their end", name, (kb["rest_rss_kb"] - kb["start_rss_kb"]) / 1024)
    table.print()


@DRIVER.part(rounds=1, streams=4, tokens=5)
def tool_calls(rounds: int = 8, streams: int = 200, tokens: int = 300) -> None:
    """CPU time and memory of streamed text and of a buffered tool call, in each API. A token's CPU time includes its
    share of the request. Memory is read before the last events, when the router keeps the most."""
    # The router inherits both. It then finds all events of a step ready, as under load; to wake it for each would
    # cost more than the event.
    os.sched_setaffinity(0, {PROXY_CORE})
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    engine, table = Engine(), Table()
    # Each figure has a new router, since where its memory lies makes a process faster or slower.
    for row in list(ROWS) * rounds:
        with processes() as group:
            node = Setup(group, [engine.server_port]).grapevine()
            Batch(engine, node, row, 1, tokens).end()  # the first use of its code
            cpu_us, mib = node.process.cpu_us(), node.process.resident_mib()
            batch = Batch(engine, node, row, streams, tokens)
            table.add(row, "stream, KiB", (node.process.resident_mib() - mib) * 1024 / streams)
            batch.end()
            table.add(row, "token, CPU us", (node.process.cpu_us() - cpu_us) / ((streams + 1) * tokens))
    table.print()


def post(connection: socket.socket, size: int, is_streamed: bool = False) -> None:
    body = json.dumps(chat(os.urandom(size // 2).hex(), max_tokens=1, stream=is_streamed))
    connection.sendall(f"POST {CHAT_PATH} HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


def read_responses(connections: list[socket.socket]) -> None:
    waiting = {connection.fileno(): connection for connection in connections}
    with select.epoll() as poll:
        for number in waiting:
            poll.register(number, select.EPOLLIN | select.EPOLLONESHOT)
        while waiting:
            ready = poll.poll(60)
            if not ready or any(not waiting.pop(number).recv(65536).startswith(b"HTTP/1.1 200") for number, _ in ready):
                raise BenchmarkError(f"not all responses were 200; {len(waiting)} are left")


@DRIVER.part(requests=50)
def queue(requests: int = 10_000) -> None:
    """What queued requests cost a node. An engine hangs in the prefill of a long prompt, and then recovers."""
    rows = {}
    with mocks(sized_vllms(1, 65536)) as setup:
        # The concurrency limit keeps the connections to the engine few when all requests are released at once.
        limits = ("--max-concurrent-requests=64", f"--queue-size={requests}", "--client-idle-timeout-secs=600")
        node = setup.grapevine("--threads=1", *limits)
        blocker, *connections = (socket.create_connection(("127.0.0.1", node.port)) for _ in range(requests + 1))
        time.sleep(DRIVER.pause_s(2))
        rows["CPU with as many idle connections, % of a core"] = node.idle_cpu_percent(DRIVER.pause_s(10))
        fetch(setup.engines[0], "/_mock/fault", {"kind": "hang_before_head", "count": 1})
        post(blocker, 1 << 20, is_streamed=True)
        time.sleep(1)
        before_mib = node.process.resident_mib()
        for connection in connections:
            post(connection, QUEUED_BYTES)
        node.process.wait_until(lambda: node.metric("gv_queue_holds_total") >= requests)
        grown_bytes = (node.process.resident_mib() - before_mib) * 2**20
        rows["memory of each besides its body, KB"] = (grown_bytes / requests - QUEUED_BYTES) / 1000
        rows["CPU while they are queued, % of a core"] = node.idle_cpu_percent(DRIVER.pause_s(10))
        rows["requests that are still queued then"] = requests - node.metric("gv_queue_exits_total")
        blocker.close()
        read_responses(connections)
    print_figures(rows)


@DRIVER.part(seconds=2)
def token_limit(seconds: int = 180) -> None:
    """How closely three nodes enforce a tenant's token limit. The tenant asks for four times as much, with prompts of
    100 to 100,000 tokens, and moves to another node every 20 s. Another tenant uses half of its limit."""
    draw = random.Random(1)
    spent: list[tuple[float, float]] = []  # A prompt counts when it is sent, and its output evenly until its end.

    def send(node: Proxy, key: str, prompt: int, output: int) -> bool:
        began, body = time.monotonic(), chat("vine" * prompt, model="mock-model", max_tokens=output, ignore_eos=True)
        response = ask(node.port, CHAT_PATH, json.dumps(body), key)
        if response and key == "sk-acme":
            usage, took = json.loads(response)["usage"], time.monotonic() - began
            spent.append((began, usage["prompt_tokens"]))
            spent.extend((began + took * (i + 0.5) / 10, usage["completion_tokens"] / 10) for i in range(10))
        return response is not None

    with mocks("--prefill-tps 0 --per-running-ms 0") as setup, ThreadPoolExecutor(200) as pool:
        keys = "--tenant-api-keys free:sk-free acme:sk-acme --control-plane-api-keys bench:bench:user:key-of-the-bench"
        nodes = setup.cluster(3, *keys.split(), f"--tenant-token-limit=*={TOKEN_LIMIT}", key="key-of-the-bench")
        start, others = time.monotonic(), []
        while (now := time.monotonic() - start) < seconds:
            pool.submit(
                send, nodes[int(now / 20) % 3], "sk-acme", int(100 * 1000 ** draw.random()), draw.randint(1, 1000)
            )
            others.append(pool.submit(send, draw.choice(nodes), "sk-free", 2000, 10))
            time.sleep(0.25)
    firsts = range(max(1, seconds - 59))
    minutes = [
        100 * sum(tokens for at, tokens in spent if 0 <= at - start - first < 60) / TOKEN_LIMIT for first in firsts
    ]
    print_figures(
        {
            "highest minute, % of the limit": max(minutes),
            "mean minute, % of the limit": sum(minutes) / len(minutes),
            "failed requests of the other tenant": sum(not one.result() for one in others),
        }
    )


def tier_row(source: str, seconds: int) -> tuple[str, str, str]:
    draw = random.Random(1)
    documents = [random_text(draw, PROMPT_TOKENS) for _ in range(DOCUMENTS)]
    with mocks(f"{TIERED} {TIER_SOURCES[source]}", is_pinned=False) as setup, ThreadPoolExecutor(16) as pool:
        (node,) = setup.cluster(1, *QUIET)
        sent = []
        for _ in range(seconds * DOCUMENT_RATE):
            sent.append(pool.submit(token_counts, node, draw.choice(documents) + random_text(draw, 50), 4))
            time.sleep(draw.expovariate(DOCUMENT_RATE))
        cached, total = map(sum, zip(*(one.result() for one in sent[len(sent) // 2 :]), strict=True))
        tiers = node.view("workers")["workers"][0].get("cache_tiers", [])
    learnt = ", ".join(f"{tier['tier']} {tier['size_blocks']} blocks at {tier['load_cost']:.2f}" for tier in tiers)
    return source, f"{100 * cached / total:.1f}", learnt


@DRIVER.part(seconds=1)
def kv_offloading(seconds: int = 150) -> None:
    """The cache hit rate when engines offload to host memory, by how the node learns of that tier. The documents are
    three times what the devices hold, and the second half of the run counts."""
    with ThreadPoolExecutor(len(TIER_SOURCES)) as pool:
        rows = pool.map(lambda source: tier_row(source, seconds), TIER_SOURCES)
        print_table(("tier learnt from", "cache hit rate, %", "an engine's tiers, and the cost of loading"), rows)


def listening_us(nodes: list[Proxy]) -> float:
    """The CPU time of the subscribers' threads and those of libzmq."""
    threads = (thread for node in nodes for thread in Path(f"/proc/{node.process.pid}/task").iterdir())
    listeners = (thread for thread in threads if (thread / "comm").read_text().startswith(("gv-kv-events", "ZMQbg")))
    return sum(int((thread / "schedstat").read_text().split()[0]) / 1000 for thread in listeners)


def send_prompts(nodes: list[Proxy], rate: int, seconds: float) -> int:
    """So many new prompts a second, or as many as the machine manages. Returns how many were sent."""
    end = time.monotonic() + seconds

    def client(number: int) -> int:
        draw, count = random.Random(), 0
        time.sleep(number / rate)
        while (began := time.monotonic()) < end:
            token_counts(nodes[number % len(nodes)], random_text(draw, PROMPT_TOKENS))
            count += 1
            time.sleep(max(0, began + 1 - time.monotonic()))
        return count

    with ThreadPoolExecutor(rate) as pool:
        return sum(pool.map(client, range(rate)))


@DRIVER.part(nodes=2, engines=4, seconds=1)
def kv_events(nodes: int = 8, engines: int = 240, seconds: int = 20) -> None:
    """The CPU time that all nodes spend on KV cache events, while each engine stores a new prompt every second."""
    with mocks(
        f"--kv-events 0 --count {engines} {VLLM} --capacity-tokens 32000 --batch-tokens 256", is_pinned=False
    ) as setup:
        cluster = setup.cluster(nodes, *QUIET)
        send_prompts(cluster, engines, seconds)  # fills the caches
        if not DRIVER.is_short:
            first = cluster[0]
            first.process.wait_until(
                lambda: all(each["capacity_source"] == "events" for each in first.view("workers")["workers"])
            )
        cpu_us, began = listening_us(cluster), time.monotonic()
        tokens = send_prompts(cluster, engines, seconds) * PROMPT_TOKENS
        cpu_us, took_s = listening_us(cluster) - cpu_us, time.monotonic() - began
    print_figures({"stored tokens/s": tokens / took_s, "CPU of all nodes, % of one core": cpu_us / took_s / 1e4})


if __name__ == "__main__":
    DRIVER.main()
