"""How does it hold up with many workers, nodes and streams, and with huge request bodies?"""

import json
import multiprocessing
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from http.server import ThreadingHTTPServer
from typing import ClassVar

from launcher.cluster import start_engines
from lib.bare_engine import BareEngine
from lib.clients import CHAT_PATH, Connection, chat, send_conversations
from lib.driver import Driver
from lib.proxies import ALL_CORES, GRAPEVINE, INSTANT, PROGRAMS, Proxy, Setup, mocks, read_figures
from lib.run import BIN, BenchmarkError, ask, output_of, processes
from lib.table import Table, print_figures

DRIVER = Driver(__doc__, *PROGRAMS, "replay", "vinectl")
ENGINES_PER_PROCESS = 200
MEGABYTE = b"word " * 200_000
FORK = multiprocessing.get_context("fork")
SIZES_KB = (64, 128, 256, 512, 1000)
# A body of about `size` bytes. `number` makes the prompt a new one.
BODIES: dict[str, Callable[[int, int], dict[str, object]]] = {
    "prose": lambda number, size: chat(str(number) + "Some words, and then some more of them. " * (size // 40)),
    "source code": lambda number, size: chat(str(number) + '\tprint("a word", 1)\n' * (size // 24)),
    "escaped Chinese": lambda number, size: chat(str(number) + "\u4f60\u597d" * (size // 12)),
    "short messages": lambda number, size: chat(str(number), *["go on"] * (size // 38)),
    "token ids": lambda number, size: {"prompt": [number, *[12345] * (size // 7)]},
}


def seconds_to_start(workers: int) -> tuple[float, float]:
    """The time that has passed, and the CPU time of the node."""
    with processes() as group:
        ports: list[int] = []
        while len(ports) < workers:
            ports += start_engines(group, "--speed=0", f"--count={min(ENGINES_PER_PROCESS, workers - len(ports))}")
        began = time.monotonic()
        node = Setup(group, ports, ALL_CORES).grapevine()
        node.process.wait_until(
            lambda: json.loads(ask(node.port, "/readiness") or "{}").get("healthy_workers") == workers
        )
        Connection(node.port).call("POST", CHAT_PATH, chat("hello", max_tokens=1))
        return time.monotonic() - began, node.process.cpu_us() / 1e6


@DRIVER.part(rounds=1, workers=(4,))
def startup(rounds: int = 5, workers: tuple[int, ...] = (4, 160, 1600, 3200)) -> None:
    """From the start of a node until all workers are ready and a request was routed. It is polled every 50 ms."""
    table = Table()
    for count in workers * rounds:
        took_s, cpu_s = seconds_to_start(count)
        table.add(f"{count:,} workers", "startup, s", took_s)
        table.add(f"{count:,} workers", "CPU time, s", cpu_s)
    table.print()


@DRIVER.part(nodes=2, workers=4, rate=50, seconds=1)
def cluster(nodes: int = 8, workers: int = 240, rate: int = 823, seconds: int = 30) -> None:
    """The memory of a node in a large cluster under load. Nodes, engines and load share the machine's cores."""
    with mocks(f"--count={workers} --speed=0", is_pinned=False) as setup:
        mesh = setup.cluster(nodes, "--policy=cache_aware", "--log-level=warn", "--threads=1")
        rows = {"largest node before the load, MiB": max(node.process.resident_mib() for node in mesh)}
        report = send_conversations(mesh, rate * seconds, rate)
        rows["largest node after it, MiB"] = max(node.process.resident_mib() for node in mesh)
    print_figures(rows | {"requests/s": report["sent"] / report["took_s"], "failed requests": report["failed"]})


@DRIVER.part(count=50, seconds=1)
def streams(count: int = 9000, seconds: int = 60, vm: bool = False) -> None:
    """Streams that stay silent for a while and then end: is one lost, and what memory do they take? Each needs two
    file descriptors. --vm lifts their limit in an emulated machine, which takes a second for 100 streams."""
    wait_s = 1200
    # The timeouts suit a slow machine. Keep-alives are off, because loadgen expects exactly its engines' bytes.
    flags = (
        f"idle --count {count} --idle-secs {seconds} --wait-secs {wait_s} -- --policy cache_aware "
        f"--max-connections {count + 1000} --connect-timeout-secs 60 --health-check-timeout-secs 60 "
        "--sse-keepalive-secs 0 --tcp-keepalive-secs 1800 --client-idle-timeout-secs 3600 "
        f"--stream-idle-timeout-secs {2 * seconds + 3 * wait_s} --request-timeout-secs {2 * seconds + 3 * wait_s}"
    ).split()
    command: tuple[object, ...] = (BIN / "loadgen",)
    if vm:
        subprocess.run(["tools/setup", "--bench"], check=True, stdout=sys.stderr)
        programs = ("--with", BIN / "loadgen", "--with", GRAPEVINE)
        command = ("tests/bench/in_vm", "--timeout", seconds + 3 * wait_s + 120, *programs, "--", "loadgen")
    said = output_of(*command, *flags)
    if "verdict=good" not in said:
        raise BenchmarkError(said)
    figures = read_figures(said)
    print_figures(
        {
            "streams that arrived whole": int(figures["whole"]),
            "memory with them, MiB": figures["rss_kb"] / 1024,
            "memory of a stream, KiB": figures["per_stream_kb"],
            "slowest readiness probe meanwhile, ms": figures["readiness_ms"],
        }
    )


def iterations_above(node: Proxy) -> dict[str, float]:
    buckets = node.series("gv_loop_turn_seconds_bucket")

    def within(bound: str) -> float:
        return sum(count for labels, count in buckets.items() if f'le="{bound}"' in labels)

    slow = {f"above {ms} ms": within("+Inf") - within(f"{ms / 1000:g}") for ms in (1, 2.5, 10)}
    return {"iterations": within("+Inf")} | slow


@DRIVER.part(rounds=1)
def event_loop(rounds: int = 40) -> None:
    """How long bodies of 64 to 1,000 KB block the event loop, from gv_loop_turn_seconds. They are sent one at a time,
    so an iteration is the work for one of them. A pause of the machine counts as part of its iteration."""
    table = Table()
    with mocks(INSTANT, is_pinned=False) as setup:
        node = setup.grapevine("--threads=1")
        for kind, make in BODIES.items():
            before = iterations_above(node)
            for number, size_kb in enumerate(SIZES_KB * rounds):
                body = make(number, size_kb * 1024)
                Connection(node.port).call("POST", "/v1/completions" if "prompt" in body else CHAT_PATH, body)
            for column, count in iterations_above(node).items():
                table.add(f"{len(SIZES_KB) * rounds} bodies of {kind}", column, int(count - before[column]))
    table.print()


class Sink(BareEngine):
    pages: ClassVar = BareEngine.pages | {"/v1/models": {"data": [{"id": "sink"}]}}


def in_background(work: Callable[[], None]) -> multiprocessing.process.BaseProcess:
    """Sender and engine stand for other machines, so they get only the CPU time that nobody else wants."""

    def work_when_idle() -> None:
        if not DRIVER.is_short:
            os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
        work()

    process = FORK.Process(target=work_when_idle, daemon=True)
    process.start()
    return process


def send_body(port: int, megabytes: int) -> None:
    # Each body has a process of its own, whose number makes its prompt new to the router.
    first, last = b'{"messages": [{"role": "user", "content": "%d ' % os.getpid(), b'"}]}'
    length = len(first) + megabytes * len(MEGABYTE) + len(last)
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        connection.sendall(b"POST /v1/chat/completions HTTP/1.1\r\nhost: bench\r\ncontent-length: %d\r\n\r\n" % length)
        for piece in (first, *[MEGABYTE] * megabytes, last):
            connection.sendall(piece)
        if b" 200 " not in (response := connection.recv(4096)):
            raise BenchmarkError(response.decode())
    time.sleep(0.5)  # Freeing the body counts, too.


def worst_latency_ms(node: Proxy, body_port: int, megabytes: int) -> float:
    """Probe the node once a millisecond while the body is under way."""
    sender, probe, longest = in_background(lambda: send_body(body_port, megabytes)), Connection(node.port), 0.0
    while sender.is_alive():
        began = time.monotonic()
        probe.call("GET", "/liveness")
        longest = max(longest, time.monotonic() - began)
        time.sleep(0.001)
    if sender.exitcode != 0:
        raise BenchmarkError("the response to the large body was not 200")
    return longest * 1000


@DRIVER.part(rounds=1, megabytes=4)
def large_body(rounds: int = 9, megabytes: int = 512) -> None:
    """The worst latency of another client of the same event loop while a huge body passes. What it is while the body
    bypasses the node is due to the machine. Only a node's first body touches the pages of its prefill history."""
    engine, table = ThreadingHTTPServer(("127.0.0.1", 0), Sink), Table()
    in_background(engine.serve_forever)
    for _ in range(rounds):
        with processes() as group:
            node = Setup(group, [engine.server_port], ALL_CORES).grapevine("--threads=1")
            for row, port in (("bypassing the node", engine.server_port), ("first", node.port), ("second", node.port)):
                table.add(f"{megabytes} MB, {row}", "worst latency, ms", worst_latency_ms(node, port, megabytes))
    table.print()


if __name__ == "__main__":
    DRIVER.main()
