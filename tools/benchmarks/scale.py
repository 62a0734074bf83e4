"""tools/bench scale [--rounds N] [--workers N] [--body-mb N]
    from the start of a node until 1,600 workers are ready; the longest wait of another client of the same loop while a
    body of 512 MB passes

The wait is also measured while the same body goes straight to the engine: that much is due to the machine.
A second body shows what only the first one costs, which touches the pages of the node's prefill history.
"""

import argparse
import json
import multiprocessing
import os
import socket
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from statistics import median

from launcher.cluster import start_engines
from lib.proxies import Setup
from lib.run import OTHER_CORE, PROXY_CORE, BenchmarkError, ask, build, machine, processes, rounds, run

BOTH_CORES = {PROXY_CORE, OTHER_CORE}
ENGINES_PER_PROCESS = 200
MEGABYTE = b"word " * 200_000
FORK = multiprocessing.get_context("fork")


def start_seconds(workers: int) -> float:
    with processes() as group:
        ports: list[int] = []
        while len(ports) < workers:
            count = min(ENGINES_PER_PROCESS, workers - len(ports))
            ports += start_engines(group, f"--count={count}", cores=BOTH_CORES)
        began = time.monotonic()
        router = Setup(group, ports, BOTH_CORES).grapevine()
        router.process.wait_until(
            lambda: json.loads(ask(router.port, "/readiness") or "{}").get("healthy_workers") == workers
        )
        return time.monotonic() - began


class Sink(BaseHTTPRequestHandler):
    """An engine that reads bodies of any size and forgets them."""

    def do_GET(self) -> None:
        body = b'{"data": [{"id": "sink"}]}'
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        left = int(self.headers["content-length"])
        while left > 0 and (piece := self.rfile.read(min(left, 65536))):
            left -= len(piece)
        self.do_GET()

    def log_message(self, *_: object) -> None:
        pass


def yield_cpu() -> None:
    """Sender and engine stand for other machines, so they get only the time that nobody else wants."""
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))


def serve(engine: ThreadingHTTPServer) -> None:
    yield_cpu()
    engine.serve_forever()


def send_body(port: int, megabytes: int) -> None:
    yield_cpu()
    # Each body has a process of its own, whose number makes its prompt new to the router.
    first, last = b'{"messages": [{"role": "user", "content": "%d ' % os.getpid(), b'"}]}'
    length = len(first) + megabytes * len(MEGABYTE) + len(last)
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        connection.sendall(b"POST /v1/chat/completions HTTP/1.1\r\nhost: bench\r\ncontent-length: %d\r\n\r\n" % length)
        for piece in (first, *[MEGABYTE] * megabytes, last):
            connection.sendall(piece)
        if b" 200 " not in (answer := connection.recv(4096)):
            raise BenchmarkError(answer.decode())
    time.sleep(0.5)  # freeing the body counts, too


def longest_wait_ms(router_port: int, body_port: int, megabytes: int) -> float:
    """Ask the router once a millisecond while the body is under way."""
    sender = FORK.Process(target=send_body, args=(body_port, megabytes), daemon=True)
    sender.start()
    longest = 0.0
    with socket.create_connection(("127.0.0.1", router_port), timeout=60) as connection:
        while sender.is_alive():
            began = time.monotonic()
            connection.sendall(b"GET /liveness HTTP/1.1\r\nhost: bench\r\n\r\n")
            if not connection.recv(4096).startswith(b"HTTP/1.1 200"):
                raise BenchmarkError("/liveness was not answered with 200")
            longest = max(longest, time.monotonic() - began)
            time.sleep(0.001)
    if sender.exitcode != 0:
        raise BenchmarkError("the large body was not answered with 200")
    return longest * 1000


def report(what: str, values: list[float]) -> None:
    print(f"{what}: median {median(values):.2f}, from {min(values):.2f} to {max(values):.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--workers", type=int, default=1600)
    parser.add_argument("--body-mb", type=int, default=512)
    options = parser.parse_args()
    build("grapevine", "mockworker")
    engine = ThreadingHTTPServer(("127.0.0.1", 0), Sink)
    FORK.Process(target=serve, args=(engine,), daemon=True).start()
    starts, through, again, past = [], [], [], []
    for _ in rounds(options.rounds):
        starts.append(start_seconds(options.workers))
        with processes() as group:
            router = Setup(group, [engine.server_port], BOTH_CORES).grapevine("--threads=1")
            past.append(longest_wait_ms(router.port, engine.server_port, options.body_mb))
            through.append(longest_wait_ms(router.port, router.port, options.body_mb))
            again.append(longest_wait_ms(router.port, router.port, options.body_mb))
    print(machine())
    report(f"seconds until {options.workers} workers are ready", starts)
    report(f"longest wait in ms while {options.body_mb} MB pass the router", through)
    report("the same for a second body", again)
    report("the same while they go straight to the engine", past)


if __name__ == "__main__":
    run(main)
