"""Engines behind routers in one mesh."""

from __future__ import annotations

import contextlib
import http.client
import signal
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from types import TracebackType

from harness import client
from harness.engines import Engine, Setup
from launcher.cluster import Node, start_cluster, worker_flags
from launcher.process import Processes

READY_S = 180.0


@contextlib.contextmanager
def mesh(setup: Setup, options: list[str], nodes: int = 1, *, wait: bool = True) -> Iterator[list[Node]]:
    """New routers in one mesh, which end with the block. With `wait` they are ready when it begins."""
    with Processes(setup.logs, setup.programs, own_sessions=True) as group:
        routers = start_cluster(group, nodes, "--threads", 1, "--decision-headers", *options)
        for router in routers if wait else []:
            router.wait_until_ready()
        yield routers


def remove_worker(router: Node, url: str) -> None:
    """Begin to remove a worker from the cluster."""
    name = next(worker["id"] for worker in router.workers() if worker["url"] == url)
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", router.port)) as connection:
        connection.request("DELETE", f"/workers/{name}")
        connection.getresponse()


def as_workers(engines: list[Engine]) -> list[str]:
    return worker_flags(engine.port for engine in engines)


def as_sglang_pairs(engines: list[Engine]) -> list[str]:
    """Engines with a bootstrap port are for prefill, and the others for decode."""
    options = ["--pd-disaggregation"]
    for engine in engines:
        is_prefill = engine.bootstrap_port != 0
        options += ["--prefill", engine.url, str(engine.bootstrap_port)] if is_prefill else ["--decode", engine.url]
    return options


@dataclass
class Fleet:
    """`with Fleet(setup, "name", engines) as fleet`: started, ready, and ended with the block."""

    setup: Setup
    name: str
    engines: list[Engine]
    options: Callable[[list[Engine]], list[str]] = as_workers
    nodes: int = 3  # 0 for tests that start their own routers
    reference: Engine | None = None  # behind no router: it says what a pair must say
    routers: list[Node] = field(default_factory=list)
    running: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    @property
    def all_engines(self) -> list[Engine]:
        return [*self.engines, self.reference] if self.reference else self.engines

    def __enter__(self) -> Fleet:
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def start(self) -> None:
        """Start the engines that do not run, and new routers."""
        for engine in self.all_engines:
            engine.send(signal.SIGCONT)
            if not engine.is_running():
                engine.stop(signal.SIGKILL)
                engine.start()
        for engine in self.all_engines:
            engine.wait()
        self.start_routers()

    def start_routers(self) -> None:
        """Replace the routers with new ones that know nothing yet."""
        self.running.close()
        self.routers = self.running.enter_context(mesh(self.setup, self.options(self.engines), self.nodes))

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    def stop(self) -> None:
        self.running.close()
        for engine in self.all_engines:
            engine.stop(signal.SIGKILL)

    def total(self, metric: str) -> float:
        """A metric of the routers, summed."""
        return sum(client.metric(router.admin_port, metric) for router in self.routers)

    def log(self) -> str:
        """What the routers logged."""
        return "".join(router.program.text() for router in self.routers)
