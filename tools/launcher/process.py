"""Programs with their logs, and groups of them that end together."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Protocol

PATIENCE_S = 180  # for what must happen; only a failing run waits so long


class NotReadyError(Exception):
    """A program ended, or was not ready in time."""


def wait_for(what: str, is_true: Callable[[], object], seconds: float = PATIENCE_S, pause_s: float = 0.1) -> float:
    """Wait until `is_true`, and return how long it took. Raises NotReadyError after `seconds`."""
    began = time.monotonic()
    while time.monotonic() - began < seconds:
        if is_true():
            return time.monotonic() - began
        time.sleep(pause_s)
    raise NotReadyError(f"{what}: not within {seconds:.0f} s")


class Child(Protocol):
    """The part of `subprocess.Popen` that Program uses."""

    pid: int

    def poll(self) -> int | None: ...
    def wait(self, timeout: float | None = None) -> int: ...


@dataclass(eq=False)
class Program:
    """One program. It can be started again after stop()."""

    name: str
    command: list[str]
    log: Path  # standard output and error
    environment: dict[str, str]
    # With a session of its own, signals reach all that it has started. Linux also shares CPU time between sessions
    # first, so many programs in one session starve beside other work.
    own_session: bool = True
    process: Child | None = None

    def spawn(self, log: IO[bytes]) -> Child:
        return subprocess.Popen(
            self.command,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            env=self.environment,
            start_new_session=self.own_session,
        )

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = self.spawn(log)

    @property
    def pid(self) -> int:
        assert self.process is not None
        return self.process.pid

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def text(self) -> str:
        return self.log.read_text(encoding="utf-8", errors="replace") if self.log.exists() else ""

    def wait_until(self, is_true: Callable[[], object], seconds: float = PATIENCE_S) -> None:
        """Raises NotReadyError as soon as the program has ended, or after `seconds`."""
        wait_for(f"{self.name} ({self.log})", lambda: not self.is_running() or is_true(), seconds, pause_s=0.05)
        if not self.is_running():
            raise NotReadyError(f"{self.name} ended:\n{self.text()[-2000:]}")

    def wait_for_output(self, pattern: str) -> re.Match[str]:
        self.wait_until(lambda: re.search(pattern, self.text()))
        return next(re.finditer(pattern, self.text()))

    def send(self, number: signal.Signals) -> None:
        if self.own_session and self.process is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, number)
        elif self.is_running():
            os.kill(self.pid, number)

    def terminate(self) -> None:
        """Send SIGTERM to the first process alone, as Kubernetes and Docker do, and do not wait."""
        if self.is_running():
            os.kill(self.pid, signal.SIGTERM)

    def wait_until_ended(self, seconds: float = 300) -> float:
        """Wait until the first process has ended, and return how long that took. What it left is killed."""
        took = wait_for(f"{self.name} ends", lambda: not self.is_running(), seconds)
        self.stop(signal.SIGKILL)
        return took

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        if self.process is None:
            return
        self.send(signal.SIGCONT)
        self.send(number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(timeout=20)
        self.send(signal.SIGKILL)
        self.process.wait()
        self.process = None

    def session_cpu_s(self) -> float:
        """The CPU time of all processes in its own session."""
        ticks = 0
        for path in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                fields = path.read_text().rpartition(")")[2].split()
                if self.process is not None and int(fields[3]) == self.pid:
                    ticks += sum(map(int, fields[11:15]))
        return ticks / os.sysconf("SC_CLK_TCK")

    def cpu_us(self) -> float:
        """The exact CPU time of the first process."""
        threads = Path(f"/proc/{self.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1000

    def resident_mib(self) -> float:
        pages = Path(f"/proc/{self.pid}/statm").read_text().split()[1]
        return int(pages) * os.sysconf("SC_PAGE_SIZE") / 2**20


@dataclass
class Processes:
    """`with Processes(...) as group`: what the group starts is killed at the end of the block."""

    folder: Path  # for the logs
    binaries: Path = Path()  # the folder of grapevine and mockworker
    environment: dict[str, str] = field(default_factory=os.environ.copy)
    own_sessions: bool = False
    started: list[Program] = field(default_factory=list)
    _state: tempfile.TemporaryDirectory[str] | None = field(default=None, init=False)

    def start(self, *command: object, name: str = "", cores: set[int] | None = None) -> Program:
        """An earlier log of the same name is replaced, so that its lines do not pass for new ones."""
        words = [str(word) for word in command]
        name = name or f"{Path(words[0]).name}-{len(self.started)}"
        pinning = ["taskset", "-c", ",".join(map(str, cores))] if cores else []
        # No node touches the user's files, or finds the state of an earlier one at the same port.
        if self._state is None:
            self._state = tempfile.TemporaryDirectory(prefix="grapevine-state-", ignore_cleanup_errors=True)
        environment = self.environment | {"XDG_STATE_HOME": self._state.name}
        if any(Path(word).name == "grapevine" for word in words):
            environment["GRAPEVINE_STATE_DIR"] = f"{self._state.name}/{len(self.started)}"
        program = Program(name, pinning + words, self.folder / f"{name}.log", environment, self.own_sessions)
        program.log.unlink(missing_ok=True)
        self.started.append(program)
        program.start()
        return program

    def __enter__(self) -> Processes:
        self.folder.mkdir(parents=True, exist_ok=True)
        return self

    def __exit__(self, *_: object) -> None:
        for program in reversed(self.started):
            program.stop(signal.SIGKILL)
        if self._state is not None:
            self._state.cleanup()
