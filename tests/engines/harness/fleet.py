"""Engines of one kind behind three routers in one mesh."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType

from harness import client
from harness.process import Program, free_port, wait_for

START_S = 900.0
NODES = 3
MODEL = "tiny"


@dataclass
class Setup:
    """Where things are."""

    cache: Path  # installed engines and the model
    programs: Path  # grapevine
    logs: Path
    before: Path | None = None  # grapevine of another version


class Engine(Program):
    """An engine on a port of its own."""

    def __init__(self, name: str, port: int, command: list[str], log: Path, environment: dict[str, str]) -> None:
        super().__init__(name, command, log, environment)
        self.port = port
        self.url = f"http://127.0.0.1:{port}"

    def wait(self) -> None:
        wait_for(self.name, lambda: self.answers(self.port, "/health"), START_S)


def vllm(setup: Setup, name: str, *options: str, served: str = MODEL) -> Engine:
    """A vLLM on one thread: 16 requests at a time, blocks of 32 tokens (the smallest on a CPU)."""
    port = free_port()
    command = [
        *("nice", sys.executable, "-W", "ignore", "-m", "vllm.entrypoints.openai.api_server"),
        *("--model", str(setup.cache / "model" / "vllm"), "--served-model-name", served),
        *("--host", "127.0.0.1", "--port", str(port), "--dtype", "float32", "--enforce-eager"),
        *("--max-num-seqs", "16", "--block-size", "32", "--enable-prompt-tokens-details"),
        *(() if "--max-model-len" in options else ("--max-model-len", "8192")),
        *options,
    ]
    environment = {
        "VLLM_TARGET_DEVICE": "cpu",
        "VLLM_CPU_KVCACHE_SPACE": "1",
        "VLLM_CPU_OMP_THREADS_BIND": "nobind",
        "OMP_NUM_THREADS": "1",
        "VLLM_ALLOW_RUNTIME_LORA_UPDATING": "1",
        "VLLM_HOST_IP": "127.0.0.1",
        "VLLM_NO_USAGE_STATS": "1",
        "HF_HUB_OFFLINE": "1",
    }
    return Engine(name, port, command, setup.logs / f"{name}.log", environment)


def llama(setup: Setup, name: str, *options: str) -> Engine:
    """A llama.cpp with 4 slots."""
    port = free_port()
    command = [
        *(
            "nice",
            str(setup.cache / "llama-server"),
            "--model",
            str(setup.cache / "model" / "tiny.gguf"),
        ),
        *("--host", "127.0.0.1", "--port", str(port), "--alias", MODEL, "--threads", "1"),
        *("--parallel", "4", "--ctx-size", "16384", "--metrics", "--jinja"),
        *options,
    ]
    return Engine(name, port, command, setup.logs / f"{name}.log", {})


@dataclass
class Router:
    """Where a started router listens."""

    program: Program
    port: int
    admin_port: int
    mesh: str


def start_router(setup: Setup, name: str, options: list[str]) -> Router:
    command = [
        *(str(setup.programs / "grapevine"), "--host", "127.0.0.1", "--port", "0"),
        *("--prometheus-host", "127.0.0.1", "--prometheus-port", "0", "--threads", "1"),
        *("--enable-mesh", "--mesh-host", "127.0.0.1", "--mesh-port", "0", "--node-name", name),
        *("--decision-headers", *options),
    ]
    program = Program(name, command, setup.logs / f"{name}.log", {})
    program.start()
    said = re.compile(r"^grapevine \S+: node \S+ http=\S+:(\d+) mesh=(\S+) metrics=\S+:(\d+)$", re.M)
    wait_for(f"{name} listens", lambda: said.search(program.text()) is not None, 30)
    line = said.search(program.text())
    assert line is not None
    return Router(program, int(line[1]), int(line[3]), line[2])


@dataclass
class Fleet:
    """`with Fleet(setup, "name", engines) as fleet`: started, ready, and ended with the block."""

    setup: Setup
    name: str
    engines: list[Engine]
    options: Callable[[list[Engine]], list[str]] = lambda engines: [
        "--worker-urls",
        *(engine.url for engine in engines),
    ]
    routers: list[Router] = field(default_factory=list)

    def __enter__(self) -> Fleet:
        try:
            for engine in self.engines:
                engine.start()
            for engine in self.engines:
                engine.wait()
            self.start_routers()
        except BaseException:
            self.stop()
            raise
        return self

    def start_routers(self) -> None:
        """Three new routers that know nothing yet."""
        for router in self.routers:
            router.program.stop()
        self.routers = []
        for number in range(NODES):
            seeds = ["--seeds", self.routers[0].mesh] if self.routers else []
            name = f"{self.name}-router-{number + 1}"
            (self.setup.logs / f"{name}.log").unlink(missing_ok=True)
            self.routers.append(start_router(self.setup, name, self.options(self.engines) + seeds))
        for router in self.routers:
            wait_for(router.program.name, lambda r=router: r.program.answers(r.port, "/readiness"), 60)  # type: ignore[misc]

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    def stop(self) -> None:
        for program in [router.program for router in self.routers] + self.engines:
            program.stop()

    def total(self, metric: str) -> float:
        """A metric of the routers, summed."""
        return sum(client.metric(router.admin_port, metric) for router in self.routers)

    def log(self) -> str:
        """What the routers logged."""
        return "".join(router.program.text() for router in self.routers)
