"""Starts engines, and the routers in front of them. Each function returns when requests can be sent."""

import json
import os
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from launcher.cluster import start_cluster, start_engines, worker_flags
from launcher.loopback import fetch
from launcher.process import Processes

from ..proxies import Setup
from ..routers import ROUTERS, install
from ..tuning import DYNAMO_BY_SESSION, SMG_BY_SESSION, THUNDERAGENT_BOUNDED
from .client import DYNAMO_SESSION, SMG_SESSION, Client

CORES = os.sched_getaffinity(0)
ENGINE_COUNT = 4
NODE_COUNT = 3
OPERATOR_KEY = "key-of-the-benchmark"  # to read the views, which need a key where tenants have one
SMG = next(router for router in ROUTERS if router.package == "smg")
RELEASE = "0.2.0"  # the last one without admission
RELEASE_BIN = Path("build/releases") / RELEASE / "bin"

DEFAULT, OFF = "grapevine", "off"
TUNED = "-tuned"  # behind a rival's name: with the flags that have won its search
# A search seeks throughput. This shows a rival whose flags bound its tail instead.
VARIANTS = {"thunderagent-bounded": ("thunderagent", THUNDERAGENT_BOUNDED)}
# By their names on the command line.
RIVALS = {
    "smg": f"SMG {SMG.version}",
    "smg-tuned": "tuned SMG",
    "kv": "Dynamo's KV router",
    "kv-tuned": "tuned KV router",
    "thunderagent": "ThunderAgent",
    "thunderagent-tuned": "tuned ThunderAgent",
    "thunderagent-bounded": "ThunderAgent, 60 s timeout",
}
TITLES = {DEFAULT: "Grapevine", OFF: "Grapevine, `--admission off`", RELEASE: f"Grapevine {RELEASE}"} | RIVALS


def title_of(name: str) -> str:
    return TITLES.get(name, f"Grapevine at `{name}`")


def agents_client(ports: list[int], router: str, tuning: str) -> Client:
    """Only routers that need it are told the sessions."""
    if router == "thunderagent":
        return Client(ports, session_header=DYNAMO_SESSION, ends_sessions=True)
    header = SMG_SESSION if SMG_BY_SESSION in tuning else DYNAMO_SESSION if DYNAMO_BY_SESSION in tuning else ""
    return Client(ports, session_header=header)


def start_mocks(group: Processes, flags: str, count: int = ENGINE_COUNT) -> list[int]:
    own = ("--count", count, "--kind", "vllm", "--enable-prompt-tokens-details")
    return start_engines(group, *own, *flags.split())


def start_smg(group: Processes, engines: list[int], tuning: str) -> list[int]:
    """One router, since several of them find less in the caches."""
    return [Setup(group, engines, CORES).peer(install(SMG), *tuning.split()).port]


def told_tokens(port: int) -> set[int]:
    """The sizes of the KV memories, as a node has read them from its engines."""
    workers = json.loads(fetch(port, "/grapevine/v1/workers", key=OPERATOR_KEY))["workers"]
    return {worker.get("capacity_tokens", 0) for worker in workers}


@dataclass(frozen=True)
class Grapevine:
    """The version under test."""

    programs: Path
    flags: str

    def start(self, name: str, group: Processes, engines: list[int], more: Sequence[str] = ()) -> list[int]:
        """A mesh of the contender `name`. Returns the ports of its nodes."""
        own = [*shlex.split(self.flags), *(["--admission", "off"] if name == "off" else [])]
        programs, flags = (RELEASE_BIN, []) if name == RELEASE else (self.programs, own)
        flags += ["--control-plane-api-keys", f"bench:bench:user:{OPERATOR_KEY}", *more, "--threads", "1"]
        nodes = start_cluster(group, NODE_COUNT, *flags, *worker_flags(engines), binary=programs / "grapevine")
        for node in nodes:
            node.wait_until_knows(NODE_COUNT, len(engines), OPERATOR_KEY)
        return [node.port for node in nodes]
