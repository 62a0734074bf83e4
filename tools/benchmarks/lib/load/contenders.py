"""The routers under test, each with the settings that its documentation recommends.

A rival is a function that starts it, and a row in RIVALS. Each function returns when requests can be sent.
"""

import json
import re
import shlex
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from launcher.cluster import Node, start_cluster
from launcher.loopback import fetch, free_port, responds, url_of
from launcher.process import Processes, Program

from .. import load_tool_setup
from ..routers import SMG, VLLM_ROUTER
from ..routers import install as install_router
from ..run import BenchmarkError
from .fleets import dynamo
from .fleets.engines import Engines
from .site import Site
from .workloads.client import DYNAMO_SESSION, SMG_SESSION, VLLM_ROUTER_SESSION

DEFAULT, OFF, ROUND_ROBIN = "grapevine", "off", "round-robin"
COMPARED = (DEFAULT, ROUND_ROBIN, "smg", "dynamo")  # on public workloads; a chart has its colours in this order
# The title and the flags of each kind of Grapevine. Two more kinds are named by a value, as TARGET and WEIGHTS show.
OURS = {
    DEFAULT: ("Grapevine", ""),
    OFF: ("Grapevine, `--admission off`", "--admission off"),
    "dp-aware": ("Grapevine, `--dp-aware`", "--dp-aware"),
    ROUND_ROBIN: ("round robin", "--policy round_robin --admission off"),
}
TARGET = re.compile(r"(?=.*[1-9])[0-9]+(\.[0-9]+)?[sx]")  # for the TTFT: 30s, or 2x for twice the TTFT p99 of `off`
WEIGHTS = re.compile(r"([1-9]):([1-9])")  # of the tenants a and b
RELEASE = re.compile(r"[0-9]+\.[0-9]+\.[0-9]+")
RELEASES = Path("build/releases")
BASELINES = {"0.6.0": "89ef7884"}  # the commits of earlier releases that published figures compare with
OPERATOR_KEY = "key-of-the-benchmark"  # to read the views, which need a key where tenants have one

TUNED = "tuned"  # stands for the flags that win a rival's search
SMG_MESH_HOST, SMG_MESH_DELAY_S = "127.0.0.2", 0.025  # see slow_link.py
# With these flags, the clients name their sessions.
SMG_BY_SESSION = "--policy manual --assignment-mode min_group"
DYNAMO_BY_SESSION = "--router-session-affinity-ttl-secs 600"
# A search seeks throughput. These flags bound the tail instead.
THUNDERAGENT_BOUNDED = "--resume-timeout-seconds 60"

# These rivals run only on simulated GPUs. Their tuning may have words such as name=value, for their configuration.
PROGRAMS, ADMISSION = "vllm-router-programs", "vllm-admission"
TWO_TIER, NATIVE_THUNDERAGENT = "dynamo-two-tier", "dynamo-thunderagent"
# vllm-router's guide asks for this share of the cache, and for the costs of the GPUs. These are of the profile `dense`.
PROGRAMS_CACHE_SHARE = 0.95
PROGRAMS_CONFIG = {
    "global_queue": True,
    "prefill_cost_model": {
        "intercept_seconds": 0.0125,
        "linear_seconds_per_1k_tokens": 0.051,
        "quadratic_seconds_per_1k_tokens_squared": 0.00082,
        "decode_throughput_alpha": 0.15,
    },
    "decode_throughput_model": {
        "fixed_step_seconds": 0.0125,
        "batch_step_seconds_per_request": 4.3e-5,
        "context_step_seconds_per_token": 4.4e-8,
    },
}
PROGRAM_HINTS = ("kv_retention_ttl_seconds",)  # The clients send these.
TENANT_WEIGHTS = {"a": 4, "b": 1}
# With this in its tuning, Dynamo queues the tenants by their weights while the engines have more tokens to prefill.
DYNAMO_BY_WEIGHT = "prefill_busy_threshold"


@dataclass(frozen=True, order=True)
class Contender:
    name: str  # Behind one of OURS, an @ may name a release or a folder of binaries.
    routers: int = 1
    tuning: str = ""  # the flags of a rival, beyond its defaults

    @property
    def kind(self) -> str:
        if self.tuning == THUNDERAGENT_BOUNDED:
            return "ThunderAgent, 60 s timeout"
        name, _, source = self.name.partition("@")
        title = OURS[name][0] if name in OURS else RIVALS[name][0] if name in RIVALS else name
        return ("tuned " if self.tuning else "") + title + (f" of {source}" if source else "")

    @property
    def title(self) -> str:
        return self.kind if self.routers == 1 else f"{self.kind}, {self.routers} routers"

    @property
    def is_relative(self) -> bool:
        """Its target depends on the result of `off`."""
        return bool(TARGET.fullmatch(self.name)) and self.name.endswith("x")

    @property
    def program(self) -> Path | None:
        """Another grapevine than the one under test."""
        source = self.name.partition("@")[2]
        return (
            (RELEASES / source / "bin" if RELEASE.fullmatch(source) else Path(source)) / "grapevine" if source else None
        )


@dataclass(frozen=True)
class Start:
    """What a contender is started with."""

    contender: Contender
    site: Site
    group: Processes
    engines: Engines
    flags: list[str]  # for Grapevine


@dataclass(frozen=True)
class Routers:
    urls: list[str]
    nodes: list[Node] = field(default_factory=list)  # those of Grapevine
    counters: Engines | None = None  # the servers that count cached tokens, unless the engines do
    session_header: str = ""  # Only routers that need it are told the sessions.
    ends_sessions: bool = False
    program: dict[str, object] | None = None  # see Client
    programs: list[Program] = field(default_factory=list)  # behind the URLs, for a workload that kills one


def start_grapevine(start: Start) -> Routers:
    """One mesh. The nodes of round robin know nothing of each other instead, and pass each request on at once."""
    contender, urls = start.contender, start.engines.urls
    kind = contender.name.partition("@")[0]
    flags = [*start.flags, *(shlex.split(OURS[kind][1]) if kind in OURS else [])]
    if weights := WEIGHTS.fullmatch(kind):
        flags += ["--tenant-weight", f"a={weights[1]}", f"b={weights[2]}"]
    start.group.environment |= start.engines.node_variables
    nodes = []
    for count in [1] * contender.routers if kind == ROUND_ROBIN else [contender.routers]:
        mesh = start_cluster(start.group, count, *flags, "--worker-urls", *urls, binary=contender.program)
        for node in mesh:
            node.wait_until_ready()
            node.program.wait_until(partial(_knows_all, node, count, urls))
        nodes += mesh
    return Routers([url_of(node.port) for node in nodes], nodes, programs=[node.program for node in nodes])


def _knows_all(node: Node, node_count: int, urls: list[str]) -> bool:
    """With --dp-aware, an engine becomes a worker for each of its ranks."""
    workers = node.view("workers", OPERATOR_KEY)
    is_joined = sum(each["status"] == "alive" for each in node.view("nodes", OPERATOR_KEY)) == node_count
    return is_joined and len(workers) >= len(urls) and all(each["status"] == "ready" for each in workers)


def _has_workers(port: int, *counts: int) -> bool:
    text = fetch(port, "/readiness") if responds(port, "/readiness") else ""
    return any(f'"healthy_workers":{count},' in text for count in counts)


def start_smg(start: Start) -> Routers:
    """Its HTTP path matches text, so it needs no tokenizer."""
    group, engines, count, tuning = start.group, start.engines, start.contender.routers, start.contender.tuning
    server = start.site.server(load_tool_setup.install(SMG.package), ["smg.cli", "smg.launch_router"], {})
    ports, mesh_ports = ([free_port() for _ in range(count)] for _ in range(2))
    if count > 1:
        link = (Path(__file__).with_name("slow_link.py"), SMG_MESH_HOST, "127.0.0.1", SMG_MESH_DELAY_S, *mesh_ports)
        group.start(sys.executable, "-P", *link, name="slow-link").wait_for_output("ready")
    for port, mesh_port in zip(ports, mesh_ports, strict=True):
        flags = f"""launch --policy cache_aware --log-level error --worker-startup-check-interval 1 --host 127.0.0.1
            --port {port} --prometheus-host 127.0.0.1 --prometheus-port {free_port()} --disable-tokenizer-autoload"""
        flags += " --sse-keepalive-secs 0"  # SGLang's tool fails a request whose stream has a comment.
        flags += " --dp-aware" if engines.ranks > 1 else ""  # Over HTTP it finds the ranks of SGLang, but not of vLLM.
        if count > 1:
            flags += f" --enable-mesh --mesh-server-name n{port} --mesh-host 127.0.0.1 --mesh-port {mesh_port}"
            flags += f" --mesh-advertise-host {SMG_MESH_HOST}"
            flags += f" --mesh-peer-urls {SMG_MESH_HOST}:{mesh_ports[0]}" if port != ports[0] else ""
        key = [f"--api-key={engines.api_key}"] if engines.api_key else []
        words = [*flags.split(), *tuning.split(), *key, "--worker-urls", *engines.urls]
        router = server.start_in(group, "smg", ["-c", "from smg.cli import main; main()", *words], {})
        router.wait_until(partial(_has_workers, port, len(engines.urls), len(engines.urls) * engines.ranks))
    header = SMG_SESSION if SMG_BY_SESSION in tuning else ""
    return Routers(list(map(url_of, ports)), session_header=header, programs=group.started[-count:])


def split_tuning(tuning: str) -> tuple[list[str], dict[str, object]]:
    """The flags, and the words of the form name=value, whose values are JSON."""
    pairs = (word.split("=") for word in tuning.split() if "=" in word)
    return [word for word in tuning.split() if "=" not in word], {name: json.loads(value) for name, value in pairs}


def start_vllm_router(start: Start, *more: str) -> Routers:
    """Its manual recommends hashing session ids for conversations. Several of them agree by that hash alone."""
    engines = start.engines
    ports = [free_port() for _ in range(start.contender.routers)]
    start.group.environment |= {"HF_HUB_OFFLINE": "1"}
    for port in ports:
        flags = f"""--policy consistent_hash --log-level error --worker-startup-check-interval 1 --host 127.0.0.1
            --port {port} --prometheus-host 127.0.0.1 --prometheus-port {free_port()}
            --intra-node-data-parallel-size {engines.ranks}"""
        words = [*flags.split(), *split_tuning(start.contender.tuning)[0], *more, "--worker-urls", *engines.urls]
        router = start.group.start(*install_router(VLLM_ROUTER), *words)
        router.wait_until(partial(_has_workers, port, len(engines.urls) * engines.ranks))
    programs = start.group.started[-len(ports) :]
    return Routers(list(map(url_of, ports)), session_header=VLLM_ROUTER_SESSION, programs=programs)


def start_programs(start: Start) -> Routers:
    """Its log has a line for each program that it admits or pauses."""
    capacity = {"token_capacity_per_dp_rank": int(start.engines.kv_tokens * PROGRAMS_CACHE_SHARE)}
    config = PROGRAMS_CONFIG | capacity | split_tuning(start.contender.tuning)[1]
    hints = {name: config.pop(name) for name in PROGRAM_HINTS if name in config}
    flags = ("--log-level", "info", "--enable-program-scheduling", "--program-scheduling-config-json")
    return replace(start_vllm_router(start, *flags, json.dumps(config)), program=hints)


def dynamo_policy(contender: Contender) -> dict[str, object]:
    """The content of --router-policy-config."""
    parameters = split_tuning(contender.tuning)[1]
    policy: dict[str, object] = {}
    if (busy := parameters.pop(DYNAMO_BY_WEIGHT, None)) is not None:
        each = {"cache_bucket": "all", DYNAMO_BY_WEIGHT: busy}
        policy["policy_classes"] = [
            {"name": f"of-{name}", "policy_family": name, "quantum": 1024 * weight, **each}
            for name, weight in TENANT_WEIGHTS.items()
        ]
        policy |= {"default_policy_family": "b", "uncached_isl_buckets": [{"min_tokens": 0, "bucket": "all"}]}
    kind = "dynamo-two-tier-cost-fn"
    if contender.name == NATIVE_THUNDERAGENT:
        policy["request_classifier"] = {"type": "thunderagent", "parameters": parameters}
        kind, parameters = "thunderagent", {}
    instance = {"name": kind, "type": kind, "parameters": parameters}
    return policy | {"worker_selection": {"aggregated": kind, "instances": [instance]}}


def start_dynamo_policy(start: Start, *flags: str) -> Routers:
    """Its log has the overlap of each request, and the programs that ThunderAgent has paused."""
    engines, file = start.engines, start.group.folder / "policy.yaml"
    file.write_text(json.dumps(dynamo_policy(start.contender)))
    variables = dynamo.VARIABLES | {"DYN_LOG": "info,thunderagent=debug"}
    server = start.site.server(dynamo.install(), dynamo.MODULES, variables)
    stack = dynamo.Dynamo(server, start.group, engines.tokenizer, engines.kv_tokens, block_tokens=0)
    words = ("--router-policy-config", str(file), *flags, *split_tuning(start.contender.tuning)[0])
    events = dict(zip(engines.urls, engines.events, strict=True))
    frontends = stack.start_on_vllm(events, engines.model, start.contender.routers, *words)
    return Routers([url_of(each.port) for each in frontends], programs=[each.process for each in frontends])


def start_native_thunderagent(start: Start) -> Routers:
    flags = ("--router-session-affinity-ttl-secs", "1800", "--router-session-affinity-mode", "soft")
    return replace(start_dynamo_policy(start, *flags), session_header=DYNAMO_SESSION, ends_sessions=True)


def start_dynamo(start: Start) -> Routers:
    assert start.engines.dynamo
    tuning = start.contender.tuning
    urls = list(map(url_of, start.engines.dynamo.start_kv_router(start.contender.routers, tuning)))
    return Routers(urls, counters=Engines(urls), session_header=DYNAMO_SESSION if DYNAMO_BY_SESSION in tuning else "")


def start_thunderagent(start: Start) -> Routers:
    assert start.engines.dynamo
    urls = list(map(url_of, start.engines.dynamo.start_thunderagent(start.contender.tuning)))
    return Routers(urls, session_header=DYNAMO_SESSION, ends_sessions=True)


RIVALS: dict[str, tuple[str, Callable[[Start], Routers]]] = {
    "smg": ("SMG", start_smg),
    "vllm-router": ("vllm-router", start_vllm_router),
    "dynamo": ("Dynamo KV router", start_dynamo),
    "thunderagent": ("ThunderAgent", start_thunderagent),
    PROGRAMS: ("vllm-router with program scheduling", start_programs),
    ADMISSION: ("vllm-router with vLLM's cache-aware admission", start_vllm_router),
    TWO_TIER: ("Dynamo with its two-tier policy", start_dynamo_policy),
    NATIVE_THUNDERAGENT: ("Dynamo with ThunderAgent", start_native_thunderagent),
}
OF_DYNAMO = ("dynamo", "thunderagent")  # They take no URLs, and start Dynamo's mockers themselves.


def install(contender: Contender) -> None:
    source = contender.name.partition("@")[2]
    if contender.name == "smg":
        install_router(SMG)
    elif contender.name in ("vllm-router", PROGRAMS, ADMISSION):
        install_router(VLLM_ROUTER)
    elif contender.name in (TWO_TIER, NATIVE_THUNDERAGENT):
        dynamo.install()
    elif (program := contender.program) and not program.exists():
        if not RELEASE.fullmatch(source):
            raise BenchmarkError(f"there is no {program}. Name a release such as 0.6.0, or a folder of binaries.")
        subprocess.run(["tools/build-releases", f"{source}={BASELINES.get(source, '')}"], check=True, stdout=sys.stderr)


def start_routers(start: Start) -> Routers:
    name = start.contender.name
    return RIVALS[name][1](start) if name in RIVALS else start_grapevine(start)
