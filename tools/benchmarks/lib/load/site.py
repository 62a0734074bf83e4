"""What the points of one run share on this machine."""

import threading
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from launcher.forked import ForkServer

SERVER_VARIABLES = {
    "TOKENIZERS_PARALLELISM": "false",
    "OMP_NUM_THREADS": "1",
    "OPENBLAS_NUM_THREADS": "1",
    "CUDA_VISIBLE_DEVICES": "",
    "HF_HUB_DISABLE_TELEMETRY": "1",
    "PYTHONDONTWRITEBYTECODE": "",
    "PYTHONPATH": "",
    "no_proxy": "127.0.0.1",
}


@dataclass
class Site:
    binaries: Path  # the folder of grapevine and mockworker
    scratch: Path
    stopping: threading.Event = field(default_factory=threading.Event)  # whatever waits for long ends when it is set
    _servers: dict[str, ForkServer] = field(default_factory=dict)

    def server(self, python: Path, modules: Iterable[str], variables: dict[str, str]) -> ForkServer:
        """Each Python imports its modules once, which is most of a start's cost."""
        # Rivals run at the priority of Grapevine, which matters when CPU time is short.
        server = ForkServer(python, list(modules), SERVER_VARIABLES | variables, self.scratch, 0, niceness=0)
        return self._servers.setdefault(server.name, server)

    def stop(self) -> None:
        self.stopping.set()
        for server in list(self._servers.values()):
            server.release()
