"""tools/bench tokens [--rounds N] [--tokens N] [--only cpu,memory,instructions] [--beside COMMIT]
    CPU time of a streamed token of text and of a tool call in each API, and memory of a stream, beside release 0.2.0

This program is engine and clients. It gives each stream one event and waits until the router has read them all, so
every event is one read, as with a real engine. The router shares its core and finds all of them ready, as under load:
being woken for each would cost more than the event, and hide a difference. The two routers take turns after each such
step, so other work of the machine hits both alike. A token's figure includes its share of the request and of the
events around the tokens.
`instructions` needs valgrind, and counts none of the kernel, which has most of the time.
"""

import argparse
import http.client
import json
import os
import queue
import re
import socket
import subprocess
import sys
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from lib import answers
from lib.proxies import Proxy, Setup
from lib.run import BIN, PROXY_CORE, BenchmarkError, ask, build, machine, output_of, processes, rounds, run
from lib.table import Table

RELEASE = "8ad19cb"  # 0.2.0
PARTS = ("cpu", "memory", "instructions")
ROWS = {f"{api}, text": (api, False) for api in answers.PATHS}
ROWS |= {f"{api}, call": (api, True) for api in answers.PATHS if api != "completions"}
BUSY_STREAMS, RESTING_STREAMS, COUNTED_STREAMS = 50, 200, 20
WAIT_S = 60
PROBES = {
    "/health": {},
    "/version": {"version": "0.32.0"},
    "/v1/models": {"object": "list", "data": [{"id": "bench", "owned_by": "vllm", "max_model_len": 1_000_000}]},
}


class Engine(ThreadingHTTPServer):
    """Answers probes as a vLLM, and leaves the connection of each stream in `asked`."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.asked: queue.Queue[socket.socket] = queue.Queue()
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    """Keeps the connection of a probe open, as vLLM does."""

    server: Engine
    protocol_version = "HTTP/1.1"
    wbufsize = -1  # head and body in one write

    def do_GET(self) -> None:
        body = json.dumps(PROBES.get(self.path, {})).encode()
        self.send_response_only(200 if self.path in PROBES else 404)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        if b'"stream"' in self.rfile.read(int(self.headers["content-length"])):
            self.close_connection = True
            self.server.asked.put(socket.socket(fileno=self.connection.detach()))
        else:
            self.do_GET()


class Stream:
    """Both ends of a stream through a router."""

    def __init__(self, engine: Engine, proxy: Proxy, api: str, number: int) -> None:
        self.client = http.client.HTTPConnection("127.0.0.1", proxy.port, timeout=WAIT_S)
        headers = {"content-type": "application/json"}
        self.client.request("POST", answers.PATHS[api], answers.request(api, number), headers)
        self.engine = engine.asked.get(timeout=WAIT_S)
        self.engine.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        head = "content-type: text/event-stream\r\ntransfer-encoding: chunked\r\nconnection: close"
        self.engine.sendall(f"HTTP/1.1 200 OK\r\n{head}\r\n\r\n".encode())

    def send(self, events: bytes) -> None:
        if events:
            self.engine.sendall(b"%x\r\n%s\r\n" % (len(events), events))

    def end(self, answer: answers.Answer) -> None:
        self.send(answer.closing)
        self.engine.sendall(b"0\r\n\r\n")
        came = re.sub(rb"(?m)^(:.*|event: ping\n.*)\n\n", b"", self.client.getresponse().read())
        if came != answer.whole():
            raise BenchmarkError(f"a stream was changed; it ends with {came[-300:]!r}")
        self.close()

    def close(self) -> None:
        self.client.close()
        self.engine.close()


class Batch:
    """Streams with the same answer. One more, of a completion, tells when the router has read a step."""

    def __init__(self, engine: Engine, proxy: Proxy, row: str, count: int, tokens: int) -> None:
        api, is_call = ROWS[row]
        self.answer = answers.answer(api, tokens, is_call)
        self.streams = [Stream(engine, proxy, api, number) for number in range(count)]
        for stream in self.streams:
            stream.send(self.answer.opening)
        self.last = Stream(engine, proxy, "completions", 0)
        self.signal = answers.answer("completions", 1).tokens[0]
        self.last.send(self.signal)
        self.signals = self.last.client.getresponse()
        self.signals.read(len(self.signal))

    def step(self, token: int) -> None:
        for stream in self.streams:
            stream.send(self.answer.tokens[token])
        self.last.send(self.signal)
        self.signals.read(len(self.signal))

    def end(self) -> None:
        for stream in self.streams:
            stream.end(self.answer)
        self.signals.close()
        self.last.close()


def cost_of_a_token(
    engine: Engine, proxies: dict[str, Proxy], row: str, size: tuple[int, int], spent: Callable[[Proxy], float]
) -> dict[str, float]:
    """`size` is the number of streams and of their tokens."""
    count, tokens = size
    before = {name: spent(proxy) for name, proxy in proxies.items()}
    batches = [Batch(engine, proxy, row, count, tokens) for proxy in proxies.values()]
    for token in range(tokens):
        for batch in batches:
            batch.step(token)
    for batch in batches:
        batch.end()
    return {name: (spent(proxy) - before[name]) / ((count + 1) * tokens) for name, proxy in proxies.items()}


def measure_cpu(engine: Engine, programs: dict[str, Path], tokens: int, count: int) -> Table:
    """Each round has new routers, since where its memory lies makes a process faster or slower."""
    table = Table()
    for _ in rounds(count):
        with processes() as group:
            setup = Setup(group, [engine.server_port])
            proxies = {name: setup.grapevine(program=program) for name, program in programs.items()}
            for row in ROWS:
                costs = cost_of_a_token(engine, proxies, row, (BUSY_STREAMS, tokens), lambda it: it.process.cpu_us())
                for name, cost in costs.items():
                    table.add(f"CPU time of a token, us: {row}", name, cost)
        programs = dict(reversed(programs.items()))
    return table


def measure_instructions(engine: Engine, programs: dict[str, Path], tokens: int) -> Table:
    table = Table()
    with processes() as group:

        def so_far(proxy: Proxy) -> float:
            output_of("callgrind_control", "--dump", proxy.process.pid)
            dumps = group.folder.glob(f"callgrind.{proxy.process.pid}.*")
            return sum(int(count) for dump in dumps for count in re.findall(r"(?m)^totals: (\d+)", dump.read_text()))

        setup = Setup(group, [engine.server_port])
        valgrind = ("valgrind", "--tool=callgrind", f"--callgrind-out-file={group.folder}/callgrind.%p")
        proxies = {name: setup.router(*valgrind, program) for name, program in programs.items()}
        for row in ROWS:
            for name, cost in cost_of_a_token(engine, proxies, row, (COUNTED_STREAMS, tokens), so_far).items():
                table.add(f"instructions of a token: {row}", name, cost)
    return table


def measure_memory(engine: Engine, programs: dict[str, Path], tokens: int) -> Table:
    """Before the streams' last events, when a router keeps the most."""
    table = Table()
    for row in ROWS:
        for name, program in programs.items():
            with processes() as group:
                proxy = Setup(group, [engine.server_port]).grapevine(program=program)
                cost_of_a_token(engine, {name: proxy}, row, (1, tokens), lambda _: 0)  # the first use of its code
                before = proxy.process.resident_mib()
                batch = Batch(engine, proxy, row, RESTING_STREAMS, tokens)
                for token in range(tokens):
                    batch.step(token)
                grown = proxy.process.resident_mib() - before
                kept = re.findall(r"(?m)^gv_stream_continuation_bytes\S* (\S+)", ask(proxy.port, "/metrics") or "")
                batch.end()
            table.add(f"memory of a stream, KiB: {row}", name, grown * 1024 / RESTING_STREAMS)
            table.add(f"  kept for continuation: {row}", name, sum(map(float, kept)) / 1024 / RESTING_STREAMS)
    return table


def build_commit(name: str) -> Path:
    """With the release preset. The programs of tools/build-releases are not optimised."""
    commit = output_of("git", "rev-parse", "--short", f"{name}^{{commit}}").strip()
    folder = Path("build/commits") / commit
    program = folder / "build/release/bin/grapevine"
    if not program.exists():
        folder.mkdir(parents=True, exist_ok=True)
        output_of("git", "archive", "--output", folder / "source.tar", commit)
        output_of("tar", "-xf", folder / "source.tar", "-C", folder)
        subprocess.run([folder / "tools/build", "release", "grapevine"], check=True, stdout=sys.stderr)
    return program


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--rounds", type=int, default=16)
    parser.add_argument("--tokens", type=int, default=300)
    parser.add_argument("--only", default="cpu,memory")
    parser.add_argument("--beside", default=RELEASE)
    options = parser.parse_args()
    parts = options.only.split(",")
    if not set(parts) <= set(PARTS) or options.tokens < 2:
        parser.error(f"--only takes some of {','.join(PARTS)}, and --tokens at least 2")
    build("grapevine")
    other = options.beside
    programs = {"grapevine": BIN / "grapevine", other: build_commit(other)}
    print(machine())
    print(f"answers of {options.tokens} tokens to requests of 2 KB; one loop on one core")
    os.sched_setaffinity(0, {PROXY_CORE})
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))  # inherited: who is woken waits for its turn
    engine = Engine()
    if "cpu" in parts:
        measure_cpu(engine, programs, options.tokens, options.rounds).print(other)
    if "instructions" in parts:
        measure_instructions(engine, programs, options.tokens).print(other)
    if "memory" in parts:
        measure_memory(engine, programs, options.tokens).print(other)


if __name__ == "__main__":
    run(main)
