"""Starts grapevine, HAProxy and nginx in front of engines, and drives them with loadgen."""

import math
import re
import subprocess
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from launcher.cluster import start_cluster, start_engines, start_node, worker_flags
from launcher.loopback import free_port
from launcher.process import Processes, Program

from .run import BIN, OTHER_CORE, PROXY_CORE, BenchmarkError, ask, output_of

PROGRAMS = ("grapevine", "loadgen", "mockworker")


def as_flags(options: dict[str, float]) -> list[str]:
    return [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]


def read_figures(text: str) -> dict[str, float]:
    figures = {name: float(value) for name, value in re.findall(r"(\w+)=([-0-9.]+)", text)}
    if figures.get("failed") != 0:
        raise BenchmarkError(f"answers other than 200: {text}")
    return figures


def load(port: int, **options: float) -> dict[str, float]:
    """Run `loadgen measure`. Its source explains the figures."""
    command = (BIN / "loadgen", "measure", "--port", port, *as_flags(options))
    return read_figures(output_of("taskset", "-c", OTHER_CORE, *command))


def start_origin(group: Processes, ports: int = 4, **options: float) -> list[int]:
    """Engines that take no time to think. Returns their ports."""
    return start_engines(group, "instant", "--count", ports, *as_flags(options), cores={OTHER_CORE})


def haproxy_version() -> str:
    return "HAProxy " + output_of("haproxy", "-v").split()[2]


@dataclass(frozen=True)
class Proxy:
    process: Program
    port: int

    def load(self, **options: float) -> dict[str, float]:
        return load(self.port, pid=self.process.pid, **options)

    def turns_above(self) -> dict[float, int]:
        """Of grapevine: how many turns of its loops have taken longer than so many milliseconds. 0 has all turns."""
        within: Counter[float] = Counter()
        metrics = ask(self.port, "/metrics") or ""
        for bound, count in re.findall(r'gv_loop_turn_seconds_bucket.*le="(.*)"} (.*)', metrics):
            within[float(bound) * 1000] += int(count)
        return {bound: within[math.inf] - within[bound] for bound in (0, *within)}


@dataclass(frozen=True)
class Setup:
    """What the proxies of one comparison have in common. Each has a thread for each of its cores."""

    group: Processes
    engines: list[int]
    cores: set[int] = field(default_factory=lambda: {PROXY_CORE})
    certificate: Path | None = None  # for TLS; the key is beside it, with ".key" added

    def url(self, port: int) -> str:
        return f"http{'s' if self.certificate else ''}://127.0.0.1:{port}"

    def _start(self, port: int, ready_path: str, *command: object) -> Proxy:
        process = self.group.start(*command, cores=self.cores)
        probe = ["curl", "-fsk", "-m", "2", "-o", "/dev/null", self.url(port) + ready_path]
        process.wait_until(lambda: subprocess.run(probe, check=False).returncode == 0)
        return Proxy(process, port)

    def router(self, *command: object) -> Proxy:
        """A program that takes the flags of SMG."""
        port = free_port()
        addresses = f"--host 127.0.0.1 --port {port} --prometheus-host 127.0.0.1 --prometheus-port {free_port()}"
        return self._start(port, "/readiness", *command, *addresses.split(), *worker_flags(self.engines))

    def peer(self, command: list[str]) -> Proxy:
        """One of routers.ROUTERS, without a log of requests. Call routers.isolate() first."""
        return self.router(*command, "--policy=cache_aware", "--log-level=error", "--worker-startup-check-interval=1")

    def grapevine(self, *flags: object, program: Path = BIN / "grapevine") -> Proxy:
        """With the defaults, so the access log is on. It goes to a file."""
        if self.certificate:
            flags = (*flags, "--tls-cert-path", self.certificate, "--tls-key-path", f"{self.certificate}.key")
        node = start_node(self.group, *flags, *worker_flags(self.engines), binary=program, cores=self.cores)
        node.wait_until_ready()
        return Proxy(node.program, node.port)

    def cluster(self, count: int, *flags: object) -> list[Proxy]:
        """Ready nodes in one mesh."""
        nodes = start_cluster(self.group, count, *flags, *worker_flags(self.engines), cores=self.cores)
        for node in nodes:
            node.wait_until_ready()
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
            f"bind 127.0.0.1:{port}" + (f" ssl crt {self.certificate}" if self.certificate else ""),
            *(f"server w{engine} 127.0.0.1:{engine}" for engine in self.engines),
        ]
        config = self.group.folder / f"haproxy-{port}.cfg"
        config.write_text("\n".join(lines) + "\n")
        return self._start(port, "/health", "haproxy", "-db", "-f", config)

    def nginx(self) -> Proxy:
        port = free_port()
        tls = f" ssl; ssl_protocols TLSv1.3; ssl_certificate {self.certificate}; "
        tls += f"ssl_certificate_key {self.certificate}.key"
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
                    listen 127.0.0.1:{port} backlog=4096{tls if self.certificate else ""};
                    location / {{
                        proxy_pass http://workers; proxy_http_version 1.1;
                        proxy_set_header Connection ""; proxy_buffering off;
                    }}
                }}
            }}""")
        return self._start(port, "/health", "nginx", "-e", "stderr", "-p", self.group.folder, "-c", config)
