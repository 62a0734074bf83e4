"""tools/bench waiting [--only room,many] [--beside PROGRAM] [--waiters N]
    what admission costs a request where engines have room, and what 10,000 waiting requests cost a node

room: instructions of the data loop in user space, counted by callgrind, with --admission on and off. They depend little
on what else the machine does. --beside names another build of grapevine, such as an earlier one.
many: an engine hangs in the prefill of a long prompt, so that requests queue up. Then it recovers.
"""

import argparse
import json
import os
import re
import select
import socket
import time
from pathlib import Path

from launcher.cluster import start_engines
from launcher.process import Processes
from lib.proxies import PROGRAMS, Proxy, Setup, load
from lib.run import BIN, OTHER_CORE, BenchmarkError, ask, build, machine, output_of, processes, run
from lib.table import Table

PARTS = "room,many"
LOADS: dict[str, dict[str, float]] = {
    "2 KB": {"body_bytes": 2048, "requests": 1000},
    "2 KB, stream of 8 tokens": {"body_bytes": 2048, "requests": 1000, "stream": 8},
    "64 KB, a quarter of it new": {"body_bytes": 65536, "requests": 200},
}
BODY_BYTES = 8192
IDLE_S = 10


def start_vllms(group: Processes, count: int, capacity_tokens: int, speed: float = 0) -> list[int]:
    """They tell the size of their caches, without which admission has nothing to judge. Speed 0 takes no time."""
    flags = f"--count {count} --kind vllm --model bench-model --speed {speed} --kv-tokens 0"
    flags += " --enable-prompt-tokens-details"
    sizes = ("--capacity-tokens", capacity_tokens, "--told-tokens", capacity_tokens)
    return start_engines(group, *flags.split(), *sizes, cores={OTHER_CORE})


def metric(proxy: Proxy, name: str, label: str = "") -> int:
    lines = re.findall(rf"^{name}{{(.*)}} (.*)", ask(proxy.port, "/metrics") or "", re.MULTILINE)
    return sum(int(float(value)) for labels, value in lines if label in labels)


def instructions_of_data_loop(folder: Path, pattern: str) -> int:
    """It is the thread that reads prompts. The work of the others grows with time, and not with requests."""
    for text in (path.read_text() for path in folder.glob(pattern)):
        if "simdjson" in text:
            return int(re.findall(r"^summary: (\d+)", text, re.MULTILINE)[0])
    raise BenchmarkError("callgrind has counted no thread that reads prompts")


def count_instructions(table: Table, column: str, *command: object) -> None:
    with processes() as group:
        counts = group.folder / "counts"
        callgrind = ("valgrind", "--tool=callgrind", "--separate-threads=yes", f"--callgrind-out-file={counts}")
        proxy = Setup(group, start_vllms(group, 4, 4_000_000)).router(*callgrind, *command, "--threads=1")
        for number, (row, options) in enumerate(LOADS.items()):
            load(proxy.port, connections=1, warm_up=0, seconds=600, **{**options, "requests": 100})
            time.sleep(1.5)  # the node estimates the engines once a second
            output_of("callgrind_control", "--zero", proxy.process.pid)
            load(proxy.port, connections=1, warm_up=0, seconds=600, **options)
            output_of("callgrind_control", "--dump", proxy.process.pid)
            total = instructions_of_data_loop(group.folder, f"{counts.name}.{number + 1}-*")
            table.add(f"instructions of a request of {row}", column, total / options["requests"])
        if metric(proxy, "gv_queue_holds_total") > 0:
            raise BenchmarkError("requests have waited, although the engines have room")


def post(connection: socket.socket, size: int, stream: bool = False) -> None:
    prompt = os.urandom(size // 2).hex()
    body = json.dumps({"messages": [{"role": "user", "content": prompt}], "max_tokens": 1, "stream": stream})
    connection.sendall(
        f"POST /v1/chat/completions HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
    )


def cpu_percent(proxy: Proxy) -> float:
    before = proxy.process.cpu_us()
    time.sleep(IDLE_S)
    return (proxy.process.cpu_us() - before) / IDLE_S / 1e4


def read_answers(connections: list[socket.socket]) -> None:
    waiting = {connection.fileno(): connection for connection in connections}
    with select.epoll() as poll:
        for number in waiting:
            poll.register(number, select.EPOLLIN | select.EPOLLONESHOT)
        while waiting:
            ready = poll.poll(60)
            if not ready or any(not waiting.pop(number).recv(65536).startswith(b"HTTP/1.1 200") for number, _ in ready):
                raise BenchmarkError(f"not all were answered with 200; {len(waiting)} are left")


def measure_many(table: Table, count: int) -> None:
    with processes() as group:
        engines = start_vllms(group, 1, 65536)
        # The limiter keeps the connections to the engine few when all requests are released at once.
        limits = ("--max-concurrent-requests=64", f"--queue-size={count}", "--client-idle-timeout-secs=600")
        proxy = Setup(group, engines).grapevine("--threads=1", *limits)
        connections = [socket.create_connection(("127.0.0.1", proxy.port)) for _ in range(count)]
        time.sleep(2)
        table.add("CPU of as many idle connections, % of a core", "grapevine", cpu_percent(proxy))

        ask(engines[0], "/_mock/fault", '{"kind":"hang_before_head","count":1}')
        blocker = socket.create_connection(("127.0.0.1", proxy.port))
        post(blocker, 1 << 20, stream=True)
        time.sleep(1)
        before_mib = proxy.process.resident_mib()
        for connection in connections:
            post(connection, BODY_BYTES)
        proxy.process.wait_until(lambda: metric(proxy, "gv_queue_holds_total") >= count)
        extra_bytes = (proxy.process.resident_mib() - before_mib) * 2**20 / count - BODY_BYTES
        table.add("CPU while they wait, % of a core", "grapevine", cpu_percent(proxy))
        table.add(f"memory of each beside its body of {BODY_BYTES:,} bytes, KB", "grapevine", extra_bytes / 1000)

        waiting = count - metric(proxy, "gv_queue_exits_total")
        table.add("requests that still wait then", "grapevine", waiting)
        before_us = proxy.process.cpu_us()
        blocker.close()
        read_answers(connections)
        table.add(
            "CPU of each from its release to its end, us", "grapevine", (proxy.process.cpu_us() - before_us) / waiting
        )
        figures = proxy.load(connections=64, body_bytes=BODY_BYTES, requests=count, warm_up=0)
        table.add("CPU of a whole request that does not wait, us", "grapevine", figures["cpu_us"] / figures["requests"])
        for connection in connections:
            connection.close()


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--only", default=PARTS, choices=(PARTS, *PARTS.split(",")))
    parser.add_argument("--beside", type=Path)
    parser.add_argument("--waiters", type=int, default=10_000)
    arguments = parser.parse_args()
    build(*PROGRAMS)
    room, many = Table(), Table()
    if "room" in arguments.only:
        count_instructions(room, "grapevine", BIN / "grapevine")
        count_instructions(room, "off", BIN / "grapevine", "--admission=off")
        if arguments.beside:
            count_instructions(room, "beside", arguments.beside)
    if "many" in arguments.only:
        measure_many(many, arguments.waiters)
    print(machine())
    if "room" in arguments.only:
        room.print("off", *(["beside"] if arguments.beside else []))
    if "many" in arguments.only:
        print(f"\n{arguments.waiters:,} waiting requests; one loop")
        many.print()


if __name__ == "__main__":
    run(main)
