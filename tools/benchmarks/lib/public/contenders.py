"""Starts the routers under test, each with the settings that its documentation recommends."""

import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from launcher.cluster import Node, start_cluster
from launcher.forked import ForkServer
from launcher.loopback import fetch, free_port, responds, url_of
from launcher.process import Processes

from .fleet import Fleet

DEFAULT = "grapevine"
TITLES = {DEFAULT: "Grapevine", "round-robin": "round robin", "smg": "SMG", "dynamo": "Dynamo KV router"}
SMG_MODULES = ["smg.cli", "smg.launch_router"]
SMG_MESH_HOST, SMG_MESH_DELAY_S = "127.0.0.2", 0.025  # see slow_link.py


@dataclass(frozen=True, order=True)
class Contender:
    name: str
    routers: int = 1
    tuning: str = ""  # the flags of a rival, beyond its defaults

    @property
    def kind(self) -> str:
        return ("tuned " if self.tuning else "") + TITLES.get(self.name, self.name)

    @property
    def title(self) -> str:
        return self.kind if self.routers == 1 else f"{self.kind}, {self.routers} routers"


def start_grapevine(group: Processes, count: int, fleet: Fleet, flags: list[str]) -> list[Node]:
    group.environment |= fleet.node_variables
    nodes = start_cluster(group, count, *flags, "--worker-urls", *fleet.urls)
    for node in nodes:
        node.wait_until_knows(count, len(fleet.urls))
    return nodes


def start_round_robin(group: Processes, count: int, fleet: Fleet) -> list[int]:
    """Nodes that know nothing of each other, and pass each request on at once."""
    flags = ["--policy", "round_robin", "--admission", "off"]
    return [node.port for _ in range(count) for node in start_grapevine(group, 1, fleet, flags)]


def start_smg(group: Processes, server: ForkServer, count: int, fleet: Fleet, tuning: str) -> list[int]:
    """Its HTTP path matches text, so it needs no tokenizer."""
    ports, mesh_ports = ([free_port() for _ in range(count)] for _ in range(2))
    if count > 1:
        link = (Path(__file__).with_name("slow_link.py"), SMG_MESH_HOST, "127.0.0.1", SMG_MESH_DELAY_S, *mesh_ports)
        group.start(sys.executable, "-P", *link, name="slow-link").wait_for_output("ready")
    for port, mesh_port in zip(ports, mesh_ports, strict=True):
        flags = f"""launch --policy cache_aware --log-level error --worker-startup-check-interval 1 --host 127.0.0.1
            --port {port} --prometheus-host 127.0.0.1 --prometheus-port {free_port()} --disable-tokenizer-autoload"""
        flags += " --sse-keepalive-secs 0"  # SGLang's tool fails a request whose stream has a comment.
        if count > 1:
            flags += f" --enable-mesh --mesh-server-name n{port} --mesh-host 127.0.0.1 --mesh-port {mesh_port}"
            flags += f" --mesh-advertise-host {SMG_MESH_HOST}"
            flags += f" --mesh-peer-urls {SMG_MESH_HOST}:{mesh_ports[0]}" if port != ports[0] else ""
        words = [
            *flags.split(),
            *tuning.split(),
            *([f"--api-key={fleet.api_key}"] if fleet.api_key else []),
            "--worker-urls",
            *fleet.urls,
        ]
        router = server.start_in(group, "smg", ["-c", "from smg.cli import main; main()", *words], {})

        def knows_all(port: int = port) -> bool:
            return responds(port, "/readiness") and f'"healthy_workers":{len(fleet.urls)}' in fetch(port, "/readiness")

        router.wait_until(knows_all)
    return ports


def haproxy() -> str | None:
    """Debian has it in a folder that is only on root's PATH."""
    return shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin")


def one_url(group: Processes, ports: list[int]) -> str:
    """The tools take one URL. HAProxy stands in for a DNS name, and sends each request to a router drawn at random."""
    if len(ports) == 1:
        return url_of(ports[0])
    port = free_port()
    lines = ["global", "nbthread 1", "maxconn 8000", "listen routers", "mode http", "option http-no-delay"]
    lines += ["balance random(1)", *(f"timeout {what} 1d" for what in ("connect", "client", "server"))]
    lines += [f"bind 127.0.0.1:{port}", *(f"server r{each} 127.0.0.1:{each} weight 256" for each in ports)]
    config = group.folder / "haproxy.cfg"
    config.write_text("\n".join(lines) + "\n")
    group.start(haproxy(), "-db", "-f", config).wait_until(lambda: responds(port, "/health"))
    return url_of(port)
