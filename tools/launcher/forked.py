"""The client of fork_server.py: processes that are forked from it, and handled like those of `subprocess`."""

from __future__ import annotations

import hashlib
import os
import select
import socket
import subprocess
import threading
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from launcher import fork_server
from launcher.process import Child, NotReadyError, Processes, Program

HELD: dict[str, socket.socket] = {}  # one idle connection to each server, which keeps it until this run ends
HELD_LOCK = threading.Lock()


class Forked:
    """The part of `subprocess.Popen` that Program uses."""

    def __init__(self, connection: socket.socket, pid: int) -> None:
        self.connection = connection
        self.pid = pid
        self.returncode: int | None = None

    def poll(self, timeout: float | None = 0) -> int | None:
        if self.returncode is None and select.select([self.connection], [], [], timeout)[0]:
            code, _ = fork_server.receive(self.connection)
            self.returncode = -1 if code is None else code
            self.connection.close()
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        code = self.poll(timeout)
        if code is None:
            raise subprocess.TimeoutExpired(str(self.pid), timeout or 0)
        return code


@dataclass
class ForkServer:
    """A server that has imported `modules`. Runs with the same `folder` share it."""

    python: Path
    modules: list[str]
    environment: dict[str, str]  # while it imports
    folder: Path
    linger_s: float
    niceness: int = 10

    @property
    def name(self) -> str:
        """It changes with everything that makes a running server unfit."""
        facts = (self.python, self.python.lstat().st_mtime, self.modules, self.environment)
        digest = hashlib.sha256(repr(facts).encode() + Path(fork_server.__file__).read_bytes())
        return f"forks-{digest.hexdigest()[:12]}"

    @property
    def log(self) -> Path:
        return self.folder / f"{self.name}.log"

    def connect(self) -> socket.socket:
        """Connect, after starting the server if none listens. This does not wait for its imports."""
        folder = os.open(self.folder, os.O_RDONLY)
        address = f"/proc/self/fd/{folder}/{self.name}"  # the path of a socket has at most 107 bytes
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        try:
            if connection.connect_ex(address) != 0:
                self.launch(address)
                connection.connect(address)
        finally:
            os.close(folder)
        return connection

    def launch(self, address: str) -> None:
        Path(address).unlink(missing_ok=True)
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener, self.log.open("wb") as log:
            listener.bind(address)
            Path(address).chmod(0o600)  # whoever connects can run code
            listener.listen()
            arguments = [fork_server.__file__, str(listener.fileno()), str(self.linger_s), *self.modules]
            subprocess.Popen(
                ["nice", f"-n{self.niceness}", self.python, "-P", "-W", "ignore", *arguments],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.folder,
                env=os.environ | self.environment,
                pass_fds=[listener.fileno()],
                start_new_session=True,
            )

    def start(self, arguments: list[str], environment: dict[str, str], log_fd: int) -> Forked:
        """Like `python` with these arguments, which begin with -m or -c."""
        with HELD_LOCK:
            if self.name not in HELD:
                HELD[self.name] = self.connect()
        connection = self.connect()
        request = {"arguments": arguments, "environment": environment, "fds": [1, 2]}
        fork_server.send(connection, request, [log_fd, log_fd])
        pid, _ = fork_server.receive(connection)
        if pid is None:
            raise NotReadyError(f"the fork server ended:\n{self.log.read_text()[-2000:]}")
        return Forked(connection, pid)

    def release(self) -> None:
        """Let the server exit once its processes have ended."""
        with HELD_LOCK:
            if self.name in HELD:
                HELD.pop(self.name).close()

    def start_in(self, group: Processes, name: str, arguments: list[str], variables: dict[str, str]) -> Program:
        """Like `group.start()`. The arguments do not appear in the list of processes."""
        name = f"{name}-{len(group.started)}"
        environment = group.environment | self.environment | variables
        program = ForkedProgram(name, arguments, group.folder / f"{name}.log", environment)
        program.server = self
        group.started.append(program)
        program.start()
        return program


class ForkedProgram(Program):
    server: ForkServer

    def spawn(self, log: IO[bytes]) -> Child:
        return self.server.start(self.command, self.environment, log.fileno())
