"""One run of a benchmark: the build, a scratch folder, and processes that end with it."""

import http.client
import os
import platform
import random
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

BIN = Path(os.environ.get("GV_BIN", "build/release/bin"))
START_S = 90

# What is measured has one core. Load and engines share another.
_CORES = sorted(os.sched_getaffinity(0))
PROXY_CORE, OTHER_CORE = _CORES[0], _CORES[min(1, len(_CORES) - 1)]


class BenchmarkError(Exception):
    """A figure could not be measured."""


def build(*targets: str) -> None:
    """Build the release preset, unless GV_BIN names the programs."""
    if "GV_BIN" not in os.environ:
        subprocess.run(["tools/setup", "--tests"], check=True, stdout=sys.stderr)
        subprocess.run(["tools/build", "release", *targets], check=True, stdout=sys.stderr)
        os.environ["GV_BIN"] = str(BIN)


def output_of(*command: object) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise BenchmarkError(f"{' '.join(done.args)}: {done.stderr.strip() or done.stdout.strip()}")
    return done.stdout or done.stderr


def machine() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    commit = "unknown"
    with suppress(BenchmarkError, OSError):
        commit = output_of("git", "rev-parse", "--short", "HEAD").strip()
    return (
        f"machine: {len(_CORES)} cores, {model[1] if model else platform.machine()}, Linux {platform.release()}; "
        f"{time.strftime('%Y-%m-%d')}; commit {commit}; load {os.getloadavg()[0]:.2f}"
    )


_given_ports: set[int] = set()


def free_port() -> int:
    """No port is given twice. The kernel would repeat one on which its program does not listen yet."""
    while True:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = int(probe.getsockname()[1])
        if port not in _given_ports:
            _given_ports.add(port)
            return port


def ask(port: int, path: str, body: str | None = None, key: str = "") -> str | None:
    """GET a path, or POST JSON to it. Returns the body of a 200."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    headers = {"content-type": "application/json"} | ({"authorization": f"Bearer {key}"} if key else {})
    try:
        connection.request("GET" if body is None else "POST", path, body, headers)
        response = connection.getresponse()
        return response.read().decode() if response.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


@dataclass(frozen=True)
class Process:
    popen: subprocess.Popen[bytes]
    log: Path  # standard output and error

    def wait_until(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + START_S
        while not condition():
            if self.popen.poll() is not None or time.monotonic() > deadline:
                raise BenchmarkError(f"{self.log.stem} did not get ready:\n{self.log.read_text()[-1000:]}")
            time.sleep(0.05)

    def ready_ports(self) -> list[int]:
        """Wait for the line in which mockworker names its ports."""
        line = re.compile(r"ready on (.*)\n")
        self.wait_until(lambda: line.search(self.log.read_text()))
        return [int(word.rpartition(":")[2]) for word in line.findall(self.log.read_text())[0].split()]

    def resident_mib(self) -> float:
        pages = Path(f"/proc/{self.popen.pid}/statm").read_text().split()[1]
        return int(pages) * resource.getpagesize() / 2**20

    def cpu_us(self) -> float:
        threads = Path(f"/proc/{self.popen.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1000


class Processes:
    def __init__(self, own_sessions: bool = False) -> None:
        """Linux shares CPU time between sessions first, so many programs in one starve beside other work."""
        self._launcher = ["setsid"] if own_sessions else []
        self.folder = Path(tempfile.mkdtemp(prefix="grapevine-bench."))
        self._started: list[subprocess.Popen[bytes]] = []

    def start(self, cores: set[int], *command: object) -> Process:
        words = [str(word) for word in command]
        log = self.folder / f"{Path(words[0]).name}-{len(self._started)}.log"
        with log.open("ab") as file:
            pinned = [*self._launcher, "taskset", "-c", ",".join(map(str, cores)), *words]
            self._started.append(subprocess.Popen(pinned, stdin=subprocess.DEVNULL, stdout=file, stderr=file))
        return Process(self._started[-1], log)

    def cpu_s(self) -> float:
        """Of those that still run, without their children."""
        running = (popen.pid for popen in self._started if popen.poll() is None)
        times = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13] for pid in running)
        return sum(int(user) + int(system) for user, system in times) / os.sysconf("SC_CLK_TCK")

    def kill(self) -> None:
        for popen in reversed(self._started):
            popen.kill()
            popen.wait()


@contextmanager
def processes(own_sessions: bool = False) -> Iterator[Processes]:
    """Processes that are killed at the end of the block. After a failure their logs stay."""
    group = Processes(own_sessions)
    try:
        yield group
    except BenchmarkError as error:
        raise BenchmarkError(f"{error}\nlogs are in {group.folder}") from error
    finally:
        group.kill()
    shutil.rmtree(group.folder)


def rounds(count: int) -> Iterator[int]:
    for number in range(count):
        print(f"round {number + 1} of {count}", file=sys.stderr)
        yield number


def in_turns(names: Iterable[str], count: int) -> Iterator[str]:
    """Each name `count` times. The order is drawn anew each time, so that no periodic noise always hits the same."""
    order = list(names)
    for _ in range(count):
        random.shuffle(order)
        yield from order


def run(main: Callable[[], None]) -> None:
    for ending in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
    except (BenchmarkError, subprocess.CalledProcessError) as error:
        sys.exit(f"tools/bench: {error}")
