"""tools/bench worker-churn [--workers N]
    memory, idle CPU and /metrics of a node after 100,000 workers and their models have come and gone; 20 minutes

Workers are added and removed over the API, 500 at a time, each with a loopback address of its own. Every model gets a
request, and one of its workers gets health checks. It takes about 20 minutes, most of them idle: a node keeps the
index of a worker, the operations on it and the trie of its model for ten minutes.
"""

import argparse
import http.client
import json
import re
import selectors
import socket
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import IPv4Address
from typing import Any

from launcher.cluster import start_cluster
from launcher.process import Program
from lib.run import BenchmarkError, ask, build, machine, processes, run
from lib.table import Table

BATCH = 500
WORKERS_A_MODEL = 10
PERMANENT = 20
IDLE_S = 20
SETTLE_S = 660
FIRST_ADDRESS = IPv4Address("127.64.0.1")


class Engine(BaseHTTPRequestHandler):
    """Healthy, and answers every prompt. mockworker cannot change its addresses while it runs."""

    def answer(self, status: int) -> None:
        body = b'{"choices": [], "usage": {"prompt_tokens": 300, "completion_tokens": 1}}'
        with suppress(ConnectionError):  # the check of a removed worker is cancelled
            self.send_response_only(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def do_GET(self) -> None:
        self.answer(200 if self.path == "/health" else 404)

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(200)


@contextmanager
def engines(numbers: range) -> Iterator[list[str]]:
    """Listen on one address for each number, and yield the URLs."""
    sockets = {}
    stop = threading.Event()
    with selectors.DefaultSelector() as selector, ThreadingHTTPServer(("127.0.0.1", 0), Engine, False) as server:
        for number in numbers:
            listener = socket.create_server((str(FIRST_ADDRESS + number), 0))
            sockets[selector.register(listener, selectors.EVENT_READ).fd] = listener

        def serve() -> None:
            while not stop.is_set():
                for key, _ in selector.select(0.05):
                    server.process_request(*sockets[key.fd].accept())

        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield ["http://{}:{}".format(*listener.getsockname()) for listener in sockets.values()]
        finally:
            stop.set()
            thread.join()
            for listener in sockets.values():
                listener.close()


class Node:
    def __init__(self, process: Program, port: int) -> None:
        process.wait_until(lambda: ask(port, "/workers"))
        self.process = process
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)

    def call(self, method: str, path: str, body: object = None) -> bytes:
        data = None if body is None else json.dumps(body).encode()
        self.connection.request(method, path, data, {"content-type": "application/json"})
        response = self.connection.getresponse()
        if response.status not in (200, 202):
            raise BenchmarkError(f"{method} {path}: {response.status} {response.read().decode()}")
        return response.read()

    def get(self, name: str) -> Any:
        return json.loads(self.call("GET", f"/grapevine/v1/{name}"))

    def workers(self, which: str) -> int:
        return int(self.get("status")["workers"]["regular"][which])

    def tries(self) -> int:
        return len(self.get("trees")["trees"])

    def add_and_use(self, numbers: range, urls: list[str]) -> list[str]:
        """Returns the ids of the workers."""
        ready = self.workers("ready")
        ids = []
        for number, url in zip(numbers, urls, strict=True):
            model, place = divmod(number, WORKERS_A_MODEL)
            spec = {"url": url, "model_id": f"model-{model}", "health": {"disable_health_check": place != 0}}
            ids.append(json.loads(self.call("POST", "/workers", spec))["worker_id"])
        self.process.wait_until(lambda: self.workers("ready") == ready + len(urls))
        self.use(numbers)
        return ids

    def use(self, numbers: range) -> None:
        for number in numbers[::WORKERS_A_MODEL]:
            request = {"model": f"model-{number // WORKERS_A_MODEL}", "prompt": f"{number:11} " * 100}
            self.call("POST", "/v1/completions", request)

    def come_and_go(self, numbers: range) -> None:
        with engines(numbers) as urls:
            for worker in self.add_and_use(numbers, urls):
                self.call("DELETE", f"/workers/{worker}")
            self.process.wait_until(lambda: self.workers("total") == PERMANENT)
        self.call("GET", "/metrics")

    def measure(self, table: Table, column: str) -> None:
        self.call("GET", "/metrics")  # shows the last values of removed workers once
        cpu_us = self.process.cpu_us()
        time.sleep(IDLE_S)
        table.add("idle CPU, % of a core", column, (self.process.cpu_us() - cpu_us) / IDLE_S / 1e4)
        table.add("resident memory, MiB", column, self.process.resident_mib())
        gossip = re.findall(rb'gv_memory_bytes{kind="gossip"} (.*)', self.call("GET", "/metrics"))
        table.add("allocated by the mesh, MiB", column, float(gossip[0]) / 2**20)
        table.add("/metrics, KiB", column, len(self.call("GET", "/metrics")) / 1024)
        table.add("tries", column, self.tries())


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/bench worker-churn", description=__doc__)
    parser.add_argument("--workers", type=int, default=100_000, help="ten for each model [100000]")
    end = PERMANENT + parser.parse_args().workers
    build("grapevine")
    print(machine())
    table = Table()
    with processes() as group, engines(range(PERMANENT)) as urls:
        flags = "--threads 2 --kv-events off --log-level warn --state-dir".split()
        (started,) = start_cluster(group, 1, *flags, group.folder)
        node = Node(started.program, started.port)
        node.add_and_use(range(PERMANENT), urls)
        node.measure(table, "before")
        firsts = range(PERMANENT, end, BATCH)
        for first in firsts:
            if first == firsts[len(firsts) // 2]:
                node.measure(table, "half-way")
            node.come_and_go(range(first, min(first + BATCH, end)))
        node.measure(table, "just after")
        print("all workers have gone; waiting until the node has forgotten them", file=sys.stderr)
        for _ in range(SETTLE_S // IDLE_S):
            node.call("GET", "/metrics")  # as a scraper does; it also keeps the connection open
            time.sleep(IDLE_S)
        for _ in range(3):  # the node gives memory back half a minute later
            node.use(range(PERMANENT))
            time.sleep(IDLE_S)
        node.measure(table, "settled")
    table.print()


if __name__ == "__main__":
    run(main)
