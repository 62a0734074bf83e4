"""Mock engines, nodes and clusters on 127.0.0.1. The kernel chooses their ports, unless flags name some."""

import itertools
import json
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from launcher.loopback import fetch, responds, url_of
from launcher.process import Processes, Program

NODE_FLAGS = "--host 127.0.0.1 --port 0 --prometheus-host 127.0.0.1 --prometheus-port 0".split()
MESH_FLAGS = "--enable-mesh --mesh-host 127.0.0.1 --mesh-port 0".split()
NODE_NUMBERS = itertools.count(1)


def start_engines(group: Processes, *flags: object, cores: set[int] | None = None) -> list[int]:
    """Start one mockworker, and return the ports of its engines."""
    any_port = [] if "instant" in flags else ["--port", 0]  # that mode takes no port
    program = group.start(group.binaries / "mockworker", *any_port, *flags, cores=cores)
    words = program.wait_for_output(r"ready on (.*)\n")[1].split()
    return [int(word.rpartition(":")[2]) for word in words if ":" in word]


def worker_flags(ports: Iterable[int]) -> list[str]:
    return ["--worker-urls", *map(url_of, ports)]


@dataclass(frozen=True)
class Node:
    program: Program
    port: int
    admin_port: int
    mesh: str  # its address as a seed

    def operator_key(self) -> str:
        """The one that the node has made, or "" if it has none in the launcher's state directory."""
        path = Path(self.program.environment.get("GRAPEVINE_STATE_DIR", "/nonexistent"), "operator.key")
        return path.read_text().strip() if path.exists() else ""

    def view(self, name: str, key: str = "") -> list[dict[str, Any]]:
        """A list of the admin API, such as "nodes"."""
        return list(json.loads(fetch(self.admin_port, f"/grapevine/v1/{name}", key=key or self.operator_key()))[name])

    def workers(self) -> list[dict[str, Any]]:
        return self.view("workers")

    def wait_until_ready(self) -> None:
        self.program.wait_until(lambda: responds(self.admin_port, "/readiness"))

    def wait_until_knows(self, node_count: int, worker_count: int, key: str = "") -> None:
        """A node is ready with its first worker, so it may not know the whole cluster by then."""

        def count(name: str, status: str) -> int:
            return sum(item["status"] == status for item in self.view(name, key))

        self.wait_until_ready()
        self.program.wait_until(lambda: count("nodes", "alive") == node_count)
        self.program.wait_until(lambda: count("workers", "ready") == worker_count)


def start_node(
    group: Processes, *flags: object, name: str = "", binary: Path | None = None, cores: set[int] | None = None
) -> Node:
    """Returns when the node listens. `binary` is another version of grapevine."""
    program = group.start(binary or group.binaries / "grapevine", *NODE_FLAGS, *flags, name=name, cores=cores)
    line = program.wait_for_output(r": node \S+ http=\S+:(\d+) mesh=(\S+) metrics=\S+:(\d+)\n")
    return Node(program, int(line[1]), int(line[3]), line[2])


def start_cluster(
    group: Processes, count: int, *flags: object, binary: Path | None = None, cores: set[int] | None = None
) -> list[Node]:
    """Returns when all nodes listen. The first is the seed of the others."""
    nodes: list[Node] = []
    for _ in range(count):
        name = f"node-{next(NODE_NUMBERS)}"
        own = ["--node-name", name, *(["--seeds", nodes[0].mesh] if nodes else [])]
        nodes.append(start_node(group, *MESH_FLAGS, *own, *flags, name=name, binary=binary, cores=cores))
    return nodes
