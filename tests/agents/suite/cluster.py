"""Three simulated engines behind three routers in one mesh, behind a front."""

import contextlib
import json
import re
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from suite.front import Front
from suite.page import KEY, MODEL

PATIENCE_S = 180  # for what must happen; only a failing test waits so long
ROUTER_COUNT = 3

T = TypeVar("T")
direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class FailedError(Exception):
    pass


def expect(is_true: object, otherwise: str) -> None:
    if not is_true:
        raise FailedError(otherwise)


def until(what: str, condition: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + PATIENCE_S
    while not (value := condition()):
        expect(time.monotonic() < deadline, f"waited {PATIENCE_S} s for {what}")
        time.sleep(0.01)
    return value


def fetch(port: int, path: str, body: object = None) -> str:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, {"authorization": f"Bearer {KEY}"})
    with direct.open(request, timeout=PATIENCE_S) as answer:
        return str(answer.read().decode())


@dataclass
class Cluster:
    programs: Path
    engine_ports: list[int]
    metrics_ports: list[int]
    front: Front

    def mock(self, path: str, body: object = None) -> Any:
        """Scripts, breaks and their log belong to the process that has all three engines."""
        return json.loads(fetch(self.engine_ports[0], f"/_mock/{path}", body) or "null")

    def counts(self, metrics: dict[str, str]) -> dict[str, int]:
        """The sum of each counter over its labels and all routers."""
        pages = "".join(fetch(port, "/metrics") for port in self.metrics_ports)
        return {
            name: sum(int(value) for value in re.findall(rf"^{metric}(?:{{.*}})? (\d+)$", pages, re.M))
            for name, metric in metrics.items()
        }


def start(stack: contextlib.ExitStack, command: list[str], log: Path, ready: str) -> str:
    """Start a program that ends with `stack`. Returns the line of its output that has the words `ready`."""
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env={})
    stack.callback(process.wait)
    stack.callback(process.kill)

    def line() -> re.Match[str] | None:
        expect(process.poll() is None, f"{command[0]} ended: {log.read_text()[-500:]}")
        return re.search(f"^.*{ready}.*\n", log.read_text(), re.M)

    return until(f"'{ready}' in {log}", line)[0]


def is_ready(port: int, worker_count: int) -> bool:
    """A router that does not know all engines yet might find none to continue a stream."""
    workers = json.loads(fetch(port, "/workers"))["workers"]
    return sum(worker["is_healthy"] for worker in workers) == worker_count


@contextlib.contextmanager
def running_cluster(programs: Path, logs: Path, router_flags: list[str], pace: str = "--speed 0") -> Iterator[Cluster]:
    logs.mkdir(parents=True)
    with contextlib.ExitStack() as stack:
        mock = [str(programs / "mockworker"), "--model", MODEL, "--worker-api-key", KEY]
        mock += f"--kind vllm --enable-prompt-token-ids --port 0 --count 3 {pace}".split()
        engines = re.findall(r"127\.0\.0\.1:(\d+)", start(stack, mock, logs / "engines.log", "ready on"))
        router = [
            str(programs / "grapevine"),
            *"--host 127.0.0.1 --port 0 --prometheus-host 127.0.0.1 --prometheus-port 0 --threads 1".split(),
            *"--enable-mesh --mesh-host 127.0.0.1 --mesh-port 0".split(),
            *["--api-key", KEY, *router_flags, "--worker-urls", *(f"http://127.0.0.1:{port}" for port in engines)],
        ]
        nodes: list[dict[str, int]] = []
        for number in range(ROUTER_COUNT):
            seeds = ["--seeds", f"127.0.0.1:{nodes[0]['mesh']}"] if nodes else []
            name = f"router-{number}"
            line = start(stack, [*router, "--node-name", name, *seeds], logs / f"{name}.log", "node.listening")
            nodes.append({key: int(port) for key, port in re.findall(r" (\w+)=127\.0\.0\.1:(\d+)", line)})
        until("the routers", lambda: all(is_ready(node["http"], len(engines)) for node in nodes))
        front = Front([node["http"] for node in nodes])
        stack.callback(front.close)
        yield Cluster(programs, [int(port) for port in engines], [node["metrics"] for node in nodes], front)
