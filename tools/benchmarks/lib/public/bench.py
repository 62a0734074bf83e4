"""Measures one point: new routers, on the mockers also new engines, and one run of a load tool."""

import contextlib
import secrets
import shutil
import signal
import tempfile
import threading
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from launcher.cluster import Node
from launcher.forked import ForkServer
from launcher.loopback import url_of
from launcher.process import NotReadyError, Processes

from .. import load_tool_setup
from ..overload import dynamo
from ..overload.client import MODEL
from ..overload.contenders import SMG
from ..run import BenchmarkError, machine, output_of
from . import contenders, mockers
from .cpu import Watch
from .fleet import Fleet
from .job import Job
from .results import Point, Result, Setting, figures_of
from .timing import timing_of
from .workloads import WORKLOADS

START_MAX_S = 1800  # for a tool to make its prompts, warm up, and write its report
SAMPLE_S = 0.5
STARTS_MAX = 3
SMG_PACKAGE = load_tool_setup.Package(SMG.package, SMG.version, ">=3.11,<3.14", "0.2 GB")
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


def seeds(point: Point, has_new_engines: bool) -> tuple[int, int]:
    """The seeds of timing and text. Engines that outlive a point get text that they have never seen."""
    return point.run, point.run if has_new_engines else secrets.randbits(31)


def _estimates(nodes: list[Node]) -> dict[str, Any]:
    """What the first node has learned. A release before 0.6 does not tell, and neither does a node that has ended."""
    with contextlib.suppress(OSError, ValueError, LookupError):
        return {worker["url"]: worker["estimates"] for worker in nodes[0].workers()}
    return {}


@dataclass
class Bench:
    """What all points have in common. Any thread may measure."""

    fleet: Fleet | None  # None starts mockers
    model: str
    tokenizer_name: str
    settings: dict[str, Setting]
    traces: dict[str, Path]
    grapevine_flags: list[str]
    running_routers: dict[str, str]  # URLs, by name
    binaries: Path | None  # the folder of grapevine; a dry run may have none
    is_searched: bool
    stopping: threading.Event = field(default_factory=threading.Event)
    _servers: dict[str, ForkServer] = field(default_factory=dict)
    _groups: dict[Point, Processes] = field(default_factory=dict)
    _tokenizer: Path = Path()
    _scratch: Path = Path()
    _machine: str = ""
    _version: str = ""

    def prepare(self, points: list[Point], scratch: Path) -> None:
        """Installs what the points need. Each Python imports its modules once, which is most of a start's cost."""

        def serve(name: str, python: Path, modules: list[str], variables: dict[str, str]) -> None:
            # Rivals run at the priority of Grapevine, which matters when CPU time is short.
            self._servers[name] = ForkServer(python, modules, SERVER_VARIABLES | variables, scratch, 0, niceness=0)

        pythons = {tool: load_tool_setup.install(tool.package) for tool in {WORKLOADS[p.workload].tool for p in points}}
        self._tokenizer = load_tool_setup.tokenizer(self.tokenizer_name, next(iter(pythons.values())))
        if self.fleet:
            self._tokenizer = load_tool_setup.without_length_limit(self._tokenizer, scratch / "model")
        else:
            serve("dynamo", dynamo.install(dynamo.CACHE), dynamo.MODULES, dynamo.VARIABLES)
            mockers.write_model(self._tokenizer, scratch / "model")
            self._tokenizer = scratch / "model"
        for tool, python in pythons.items():
            variables = dict(tool.variables) | {"GV_TOKENIZER": str(self._tokenizer)}
            serve(tool.package.name, python, list(tool.modules), variables)
        if any(point.contender.name == "smg" for point in points):
            serve("smg", load_tool_setup.install(SMG_PACKAGE), contenders.SMG_MODULES, {})
        self._scratch, self._machine = scratch, machine()
        self._version = output_of(f"{self.binaries}/grapevine", "--version").partition("\n")[0]

    def _mockers(self, point: Point, group: Processes) -> dynamo.Dynamo:
        scale, server = self.settings[point.workload].scale, self._servers["dynamo"]
        (group.folder / "model").symlink_to(self._scratch / "model")
        timing = mockers.flags(scale, group.folder)
        return dynamo.Dynamo(server.python, group, scale.kv_tokens, mockers.BLOCK_TOKENS, timing, server)

    def _start(self, point: Point, group: Processes) -> tuple[str, Fleet, list[Node]]:
        """Returns the URL for the tool, the servers that count cached tokens, and Grapevine's nodes."""
        name, count = point.contender.name, point.contender.routers
        if self.fleet and name in self.running_routers:
            return self.running_routers[name], self.fleet, []
        if name == "dynamo":
            ports = self._mockers(point, group).start_kv_router(count, point.contender.tuning)
            return contenders.one_url(group, ports), Fleet(list(map(url_of, ports))), []
        fleet = self.fleet or Fleet(list(map(url_of, self._mockers(point, group).start_engines())))
        nodes = []
        if name == "smg":
            ports = contenders.start_smg(group, self._servers["smg"], count, fleet, point.contender.tuning)
        elif name == "round-robin":
            ports = contenders.start_round_robin(group, count, fleet)
        else:
            nodes = contenders.start_grapevine(group, count, fleet, self.grapevine_flags)
            ports = [node.port for node in nodes]
        return contenders.one_url(group, ports), fleet, nodes

    def _measure(self, point: Point, group: Processes) -> Result:
        workload, setting = WORKLOADS[point.workload], self.settings[point.workload]
        url, fleet, nodes = self._start(point, group)
        timing = timing_of(point, setting)
        length = timing.sending_s / workload.seconds(setting.scale, point.load)
        target = (url, self.model or MODEL, self._tokenizer, fleet.api_key, group.folder)
        load = (setting.scale, point.load, length, *seeds(point, not self.fleet))
        command = workload.command(
            Job(*target, *load, timing.timeout_s, self.traces.get(point.workload), setting.quick_s > 0)
        )
        cached_before, prompts_before = fleet.cache_counters()
        name = workload.tool.package.name
        tool = self._servers[name].start_in(group, name, command.arguments, command.variables)
        watch, give_up_at = Watch(), time.monotonic() + START_MAX_S + timing.sending_s + timing.timeout_s
        watch.sample(tool.pid)
        while tool.is_running():
            if self.stopping.wait(SAMPLE_S) or time.monotonic() > give_up_at:
                raise BenchmarkError(f"{name} did not finish")
            watch.sample(tool.pid)
        try:
            requests = workload.read(group.folder)
        except (OSError, ValueError):
            requests = []
        if not requests or (tool.process and tool.process.poll() and not all(each.error for each in requests)):
            raise BenchmarkError(f"{name} failed:\n{tool.text()[-1000:]}")
        cached, prompts = fleet.cache_counters()
        share = (cached - cached_before) / (prompts - prompts_before) if prompts > prompts_before else None
        busy = watch.between(min(each.start_s for each in requests), max(each.end_s for each in requests))
        figures, learned = figures_of(requests, workload.warm_up_share, setting.quick_s > 0), _estimates(nodes)
        return Result(point, setting, figures, share, *busy, self._machine, self.is_searched, self._version, learned)

    def _explain(self, error: Exception, group: Processes, logs: Path) -> BenchmarkError:
        def without_key(text: str) -> str:
            return text.replace(self.fleet.api_key, "KEY") if self.fleet and self.fleet.api_key else text

        for program in [] if self.stopping.is_set() else group.started:
            logs.mkdir(parents=True, exist_ok=True)
            (logs / program.log.name).write_text(without_key(program.text()))
        first, *others = without_key(str(error)).strip().splitlines()
        return BenchmarkError("\n    ".join([first, *others[-2:], f"The logs are in {logs}."]))

    def measure(self, point: Point, logs: Path, starts_left: int = STARTS_MAX) -> Result:
        """If it fails, the logs of its processes are copied to `logs`."""
        folder = Path(tempfile.mkdtemp(prefix="point.", dir=self._scratch))
        assert self.binaries
        group = Processes(folder, self.binaries, own_sessions=True)
        self._groups[point] = group
        try:
            with group:
                return self._measure(point, group)
        except (BenchmarkError, NotReadyError, OSError) as error:
            # With many servers starting at once, one can take the port that was chosen for another.
            if isinstance(error, NotReadyError) and starts_left > 1 and not self.stopping.is_set():
                return self.measure(point, logs, starts_left - 1)
            raise self._explain(error, group, logs) from error
        finally:
            self._groups.pop(point, None)
            shutil.rmtree(folder, ignore_errors=True)

    def stop(self) -> None:
        """Makes every measure() fail soon."""
        self.stopping.set()
        for group in list(self._groups.values()):
            for program in list(group.started):
                program.send(signal.SIGKILL)
        for server in self._servers.values():
            server.release()
