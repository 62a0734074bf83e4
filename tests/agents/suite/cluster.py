"""Three simulated engines behind three routers in one mesh, behind a front."""

import contextlib
import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from launcher.cluster import start_cluster, start_engines, worker_flags
from launcher.loopback import fetch
from launcher.process import Processes
from suite.front import Front
from suite.page import KEY, MODEL

ROUTER_COUNT = 3
OPERATOR_KEY = "key-of-the-operator"  # no client gets it
ENGINE_KEY = "key-of-the-engines"


class FailedError(Exception):
    pass


def expect(is_true: object, otherwise: str) -> None:
    if not is_true:
        raise FailedError(otherwise)


@dataclass
class Cluster:
    programs: Path
    engine_ports: list[int]
    metrics_ports: list[int]
    front: Front

    def mock(self, path: str, body: object = None) -> Any:
        """Scripts, breaks and their log belong to the process that has all three engines."""
        return json.loads(fetch(self.engine_ports[0], f"/_mock/{path}", body, ENGINE_KEY) or "null")

    def counts(self, metrics: dict[str, str]) -> dict[str, int]:
        """The sum of each counter over its labels and all routers."""
        pages = "".join(fetch(port, "/metrics", key=OPERATOR_KEY) for port in self.metrics_ports)
        return {
            name: sum(int(value) for value in re.findall(rf"^{metric}(?:{{.*}})? (\d+)$", pages, re.M))
            for name, metric in metrics.items()
        }


@contextlib.contextmanager
def running_cluster(programs: Path, logs: Path, router_flags: list[str], pace: str = "--speed 0") -> Iterator[Cluster]:
    with Processes(logs, programs, environment={}) as group:
        flags = f"--model {MODEL} --worker-api-key {ENGINE_KEY} --kind vllm --enable-prompt-token-ids --count 3 {pace}"
        engines = start_engines(group, *flags.split())
        keys = (
            "--api-key",
            KEY,
            "--worker-api-key",
            ENGINE_KEY,
            "--control-plane-api-keys",
            f"1:ops:admin:{OPERATOR_KEY}",
        )
        own = ("--threads", 1, *keys, *worker_flags(engines))
        nodes = start_cluster(group, ROUTER_COUNT, *own, *router_flags)
        for node in nodes:  # one that does not know all engines yet might find none to continue a stream
            node.wait_until_knows(ROUTER_COUNT, len(engines), OPERATOR_KEY)
        with contextlib.closing(Front([node.port for node in nodes])) as front:
            yield Cluster(programs, engines, [node.admin_port for node in nodes], front)
