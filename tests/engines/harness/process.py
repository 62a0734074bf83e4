"""Programs under test: started in a process group of their own, so that an engine is stopped with all its parts."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from harness import client
from harness.forked import Forked, ForkServer

GIVEN_PORTS: set[int] = set()


class NotReadyError(Exception):
    """A program ended, or was not ready in time."""


class NotInstalledError(Exception):
    """An optional engine is missing, so its tests are skipped."""


def bound_port(port: int) -> int:
    """Bind to `port`, or to any for 0, and release it. Returns the port, or 0 if it is taken."""
    with socket.socket() as probe, contextlib.suppress(OSError):
        probe.bind(("127.0.0.1", port))
        return int(probe.getsockname()[1])
    return 0


def free_port(count: int = 1) -> int:
    """The first of `count` free ports in a row. None is given out twice: its program may not be listening yet."""
    for _ in range(1000):
        first = bound_port(0)
        ports = range(first, first + count)
        if first and GIVEN_PORTS.isdisjoint(ports) and all(map(bound_port, ports)):
            GIVEN_PORTS.update(ports)
            return first
    raise NotReadyError(f"no {count} free ports in a row")


def wait_for(what: str, is_true: Callable[[], bool], seconds: float) -> float:
    """Wait until `is_true`, and return how long it took. Raises NotReadyError after `seconds`."""
    began = time.monotonic()
    while time.monotonic() - began < seconds:
        if is_true():
            return time.monotonic() - began
        time.sleep(0.1)
    raise NotReadyError(f"{what}: not within {seconds:.0f} s")


class Program:
    """One program with its log. It can be started again after stop()."""

    def __init__(self, name: str, command: list[str], log: Path, environment: dict[str, str]) -> None:
        self.name = name
        self.command = command
        self.log = log
        self.environment = os.environ | environment
        self.process: subprocess.Popen[bytes] | Forked | None = None
        self.fork_server: ForkServer | None = None  # for a command with `python -m`

    def start(self) -> None:
        with self.log.open("ab") as log:
            if self.fork_server:
                arguments = self.command[self.command.index("-m") :]
                self.process = self.fork_server.start(arguments, self.environment, log.fileno())
                if self.process is None:
                    raise NotReadyError(f"the fork server ended:\n{self.fork_server.log.read_text()[-2000:]}")
                return
            self.process = subprocess.Popen(
                self.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                env=self.environment,
                start_new_session=True,
            )

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def send(self, number: signal.Signals) -> None:
        """Send a signal to the program and all that it started."""
        if self.process is None:
            return
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def terminate(self) -> None:
        """Send SIGTERM to the first process alone, as Kubernetes and Docker do, and do not wait."""
        if self.process is not None and self.is_running():
            os.kill(self.process.pid, signal.SIGTERM)

    def wait_until_ended(self, seconds: float = 300) -> float:
        """Wait until the first process has ended, and return how long that took. What it left is killed."""
        took = wait_for(f"{self.name} ends", lambda: not self.is_running(), seconds)
        self.stop(signal.SIGKILL)
        return took

    def cpu_s(self) -> float:
        """The CPU time of its processes so far."""
        ticks = 0
        for path in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                fields = path.read_text().rpartition(")")[2].split()
                if self.process is not None and int(fields[3]) == self.process.pid:  # the session
                    ticks += sum(map(int, fields[11:15]))
        return ticks / os.sysconf("SC_CLK_TCK")

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        """End the program and all that it started."""
        if self.process is None:
            return
        self.send(signal.SIGCONT)
        self.send(number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(timeout=20)
        self.send(signal.SIGKILL)
        self.process.wait()
        self.process = None

    def text(self) -> str:
        return self.log.read_text(encoding="utf-8", errors="replace") if self.log.exists() else ""

    def answers(self, port: int, path: str) -> bool:
        """Whether GET `path` is a 200 now. Raises NotReadyError when the program has ended."""
        if not self.is_running():
            raise NotReadyError(f"{self.name} ended:\n{self.text()[-2000:]}")
        try:
            return client.ask(port, path, timeout_s=30).status == 200
        except OSError:
            return False
