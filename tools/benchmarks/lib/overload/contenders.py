"""Starts engines, and the routers in front of them. Each function returns when requests can be sent."""

import json
import os
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ..proxies import Setup
from ..routers import ROUTERS, install
from ..run import BIN, Processes, ask, free_port

CORES = os.sched_getaffinity(0)
ENGINE_COUNT = 4
NODE_COUNT = 3
OPERATOR_KEY = "key-of-the-benchmark"  # to read the views, which need a key where tenants have one
SMG = next(router for router in ROUTERS if router.package == "smg")
RELEASE = "0.2.0"  # the last one without admission
RELEASE_BIN = Path("build/releases") / RELEASE / "bin"

# By their names on the command line.
TITLES = {
    "grapevine": "Grapevine",
    "off": "Grapevine, `--admission off`",
    RELEASE: f"Grapevine {RELEASE}",
    "smg": f"SMG {SMG.version}",
    "kv": "Dynamo's KV router",
    "thunderagent": "ThunderAgent",
}


def start_mocks(group: Processes, flags: str) -> list[int]:
    command = (BIN / "mockworker", "--port", 0, "--count", ENGINE_COUNT, "--kind", "vllm", *flags.split())
    return group.start(CORES, *command, "--enable-prompt-tokens-details").ready_ports()


def start_smg(group: Processes, engines: list[int]) -> list[int]:
    """One router, since several of them find less in the caches."""
    return [Setup(group, engines, CORES).peer(install(SMG)).port]


def _view(port: int, name: str) -> list[Any]:
    return list(json.loads(ask(port, f"/grapevine/v1/{name}", key=OPERATOR_KEY) or "{}").get(name, []))


def told_tokens(port: int) -> set[int]:
    """The sizes of the KV memories, as a node has read them from its engines."""
    return {worker.get("capacity_tokens", 0) for worker in _view(port, "workers")}


@dataclass(frozen=True)
class Grapevine:
    """The version under test."""

    programs: Path
    flags: str

    def start(self, name: str, group: Processes, engines: list[int], more: Sequence[str] = ()) -> list[int]:
        """A mesh of the contender `name`. Returns the ports of its nodes."""
        own = [*shlex.split(self.flags), *(["--admission", "off"] if name == "off" else [])]
        command = [str(RELEASE_BIN / "grapevine")] if name == RELEASE else [str(self.programs / "grapevine"), *own]
        command += ["--control-plane-api-keys", f"bench:bench:user:{OPERATOR_KEY}"]
        setup, seed = Setup(group, engines, CORES), free_port()
        mesh = ("--threads", 1, "--mesh-host", "127.0.0.1", "--seeds", f"127.0.0.1:{seed}", "--mesh-port")
        nodes = [setup.router(*command, *more, *mesh, 0 if number else seed) for number in range(NODE_COUNT)]

        def is_whole() -> bool:
            return all(
                sum(member["status"] == "alive" for member in _view(node.port, "nodes")) == NODE_COUNT
                and sum(worker["status"] == "ready" for worker in _view(node.port, "workers")) == len(engines)
                for node in nodes
            )

        nodes[0].process.wait_until(is_whole)
        return [node.port for node in nodes]
