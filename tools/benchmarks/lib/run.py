"""One run of a benchmark: the build, a scratch folder, and processes that end with it."""

import http.client
import os
import platform
import random
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from launcher.process import NotReadyError, Processes

BIN = Path(os.environ.get("GV_BIN", "build/release/bin"))

# What is measured has one core. Load and engines share another.
_CORES = sorted(os.sched_getaffinity(0))
PROXY_CORE, OTHER_CORE = _CORES[0], _CORES[min(1, len(_CORES) - 1)]


class BenchmarkError(Exception):
    """A figure could not be measured."""


def build(*targets: str, setup: str = "--tests") -> None:
    """Build the release preset, unless GV_BIN names the programs. `setup` is the mode of tools/setup."""
    if targets and "GV_BIN" not in os.environ:
        if subprocess.run(["tools/setup", setup], check=False, stdout=sys.stderr).returncode != 0:
            raise BenchmarkError(
                "cannot build Grapevine. Install what is missing, for example with `tools/setup --ask`, "
                "or set GV_BIN to a folder with the binaries."
            )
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


@contextmanager
def processes(own_sessions: bool = False) -> Iterator[Processes]:
    """Processes that are killed at the end of the block. After a failure their logs stay."""
    folder = Path(tempfile.mkdtemp(prefix="grapevine-bench."))
    try:
        with Processes(folder, BIN, own_sessions=own_sessions) as group:
            yield group
    except (BenchmarkError, NotReadyError) as error:
        raise BenchmarkError(f"{error}\nlogs are in {folder}") from error
    shutil.rmtree(folder)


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
