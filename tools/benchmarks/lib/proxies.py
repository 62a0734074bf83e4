"""Starts mock engines, and grapevine, rival routers, HAProxy and nginx in front of them."""

import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from launcher.cluster import start_cluster, start_engines, start_node, worker_flags
from launcher.loopback import fetch, free_port, url_of
from launcher.process import Processes, Program

from .run import BIN, OTHER_CORE, PROXY_CORE, BenchmarkError, output_of, processes
from .table import Table

PROGRAMS = ("grapevine", "loadgen", "mockworker")
GRAPEVINE = BIN / "grapevine"
ALL_CORES = os.sched_getaffinity(0)
INSTANT = "instant --count=4"  # engines that respond at once, at almost no cost
VLLM = "--kind=vllm --enable-prompt-tokens-details"


def read_figures(text: str) -> dict[str, float]:
    """The pairs NAME=NUMBER that loadgen and the programs of tests/bench print."""
    figures = {name: float(value) for name, value in re.findall(r"(\w+)=(-?[0-9.]+)", text)}
    if figures.get("failed"):
        raise BenchmarkError(f"responses other than 200: {text}")
    return figures


def load(port: int, **options: float) -> dict[str, float]:
    """Run `loadgen measure`. Its source explains the figures."""
    if "requests" in options:
        options = {"warm_up": 0, "seconds": 3600} | options
    flags = (f"--{name.replace('_', '-')}={value}" for name, value in options.items())
    return read_figures(output_of("taskset", "-c", OTHER_CORE, BIN / "loadgen", "measure", "--port", port, *flags))


def haproxy_version() -> str:
    return "HAProxy " + output_of("haproxy", "-v").split()[2]


@dataclass(frozen=True)
class Proxy:
    process: Program
    port: int

    def load(self, **options: float) -> dict[str, float]:
        return load(self.port, pid=self.process.pid, **options)

    def measure_cpu(self, table: Table, row: str, column: str, seconds: float, **options: float) -> None:
        """Adds the CPU time and the rate of requests, or of tokens if the load streams."""
        figures = self.load(seconds=seconds, warm_up=seconds / 3, **options)
        count, rate = ("events", "event_rate") if "stream" in options else ("requests", "rate")
        table.add(f"{row}, CPU us", column, figures["cpu_us"] / figures[count])
        table.add(f"{row}s/s", column, figures[rate])

    def series(self, name: str) -> dict[str, float]:
        """Of grapevine: the values of a metric, by their labels."""
        page = fetch(self.port, "/metrics")
        if f"# TYPE {name.removesuffix('_bucket')} " not in page:
            raise BenchmarkError(f"the node has no metric {name}")
        return {labels: float(value) for labels, value in re.findall(rf"(?m)^{name}({{.*}})? (.*)", page)}

    def metric(self, name: str, label: str = "") -> float:
        """The sum of the series whose labels contain `label`."""
        return sum(value for labels, value in self.series(name).items() if label in labels)


@dataclass(frozen=True)
class Setup:
    """What the proxies of one comparison have in common. Each has a thread for each of its cores."""

    group: Processes
    engines: list[int]
    cores: set[int] = field(default_factory=lambda: {PROXY_CORE})

    def _start(self, port: int, ready_path: str, *command: object) -> Proxy:
        process = self.group.start(*command, cores=self.cores)
        probe = ["curl", "-fs", "-m", "2", "-o", "/dev/null", url_of(port) + ready_path]
        process.wait_until(lambda: subprocess.run(probe, check=False).returncode == 0)
        return Proxy(process, port)

    def router(self, *command: object) -> Proxy:
        """A program that takes the flags of SMG."""
        port = free_port()
        addresses = f"--host 127.0.0.1 --port {port} --prometheus-host 127.0.0.1 --prometheus-port {free_port()}"
        return self._start(port, "/readiness", *command, *addresses.split(), *worker_flags(self.engines))

    def peer(self, command: list[str], *flags: str) -> Proxy:
        """One of routers.ROUTERS, without a log of requests. Call routers.isolate() first."""
        usual = ("--policy=cache_aware", "--log-level=error", "--worker-startup-check-interval=1")
        return self.router(*command, *usual, *flags)

    def grapevine(self, *flags: object, program: Path = GRAPEVINE) -> Proxy:
        """With the defaults, so the access log is on. It goes to a file."""
        node = start_node(self.group, *flags, *worker_flags(self.engines), binary=program, cores=self.cores)
        node.wait_until_ready()
        return Proxy(node.program, node.port)

    def cluster(self, count: int, *flags: object, program: Path = GRAPEVINE) -> list[Proxy]:
        """Nodes in one mesh that know each other and all engines."""
        nodes = start_cluster(self.group, count, *flags, *worker_flags(self.engines), binary=program, cores=self.cores)
        for node in nodes:
            node.wait_until_knows(count, len(self.engines))
        return [Proxy(node.program, node.port) for node in nodes]

    def haproxy(self, is_bare: bool = False) -> Proxy:
        """Like grapevine, it logs each request and passes each token on at once.

        Bare, it has no log, and as by default lets the kernel collect the tokens of a stream for 200 ms (MSG_MORE).
        """
        port = free_port()
        lines = [
            "global",
            f"nbthread {len(self.cores)}",
            "maxconn 9000",
            "listen bench",
            "mode http",
            "http-reuse always",
            "balance roundrobin",
            *(f"timeout {what} 60s" for what in ("connect", "client", "server")),
            *([] if is_bare else ["log stderr format raw local0", "option httplog", "option http-no-delay"]),
            f"bind 127.0.0.1:{port}",
            *(f"server w{engine} 127.0.0.1:{engine}" for engine in self.engines),
        ]
        config = self.group.folder / f"haproxy-{port}.cfg"
        config.write_text("\n".join(lines) + "\n")
        return self._start(port, "/health", "haproxy", "-db", "-f", config)

    def nginx(self) -> Proxy:
        port = free_port()
        folders = (f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        config = self.group.folder / f"nginx-{port}.conf"
        config.write_text(f"""
            daemon off; master_process off; pid nginx.pid; error_log stderr;
            events {{ worker_connections 18000; }}
            http {{
                access_log off; keepalive_requests 1000000000; client_body_buffer_size 128k;
                {" ".join(folders)}
                upstream workers {{
                    {" ".join(f"server 127.0.0.1:{engine};" for engine in self.engines)}
                    keepalive 512; keepalive_requests 1000000000;
                }}
                server {{
                    listen 127.0.0.1:{port} backlog=4096;
                    location / {{
                        proxy_pass http://workers; proxy_http_version 1.1;
                        proxy_set_header Connection ""; proxy_buffering off;
                    }}
                }}
            }}""")
        return self._start(port, "/health", "nginx", "-e", "stderr", "-p", self.group.folder, "-c", config)


@contextmanager
def mocks(flags: str, is_pinned: bool = True) -> Iterator[Setup]:
    """Engines with these flags of mockworker. If pinned, they and the load have one core, and the proxies another."""
    with processes() as group:
        engines = start_engines(group, *flags.split(), cores={OTHER_CORE} if is_pinned else None)
        yield Setup(group, engines, {PROXY_CORE} if is_pinned else ALL_CORES)


def sized_vllms(count: int, tokens: int, speed: float = 0) -> str:
    """Flags for engines that report their KV cache size, which admission control needs. Speed 0 takes no time."""
    sizes = f"--kv-tokens=0 --capacity-tokens={tokens} --told-tokens={tokens}"
    return f"--count={count} {VLLM} --model=bench-model --speed={speed} {sizes}"
