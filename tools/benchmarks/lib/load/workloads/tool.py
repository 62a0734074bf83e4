"""Runs the load tool of a public workload, and times it."""

import shutil
import time
from abc import abstractmethod
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from launcher.loopback import free_port, responds, url_of
from launcher.process import Processes

from ... import load_tool_setup
from ...run import BenchmarkError
from ..cpu import Watch
from ..figures import Figures, Request
from ..point import Point, Setting
from ..scale import Scale
from ..store import Record
from .workload import Stage, Timing, Workload

TIMEOUT_MIN_S = 90
DRAIN_FACTOR = 1.4  # an overloaded fleet needs longer than the tool sends
START_S = 20  # for the routers and the tool
START_MAX_S = 1800  # for a tool to make its prompts, warm up, and write its report
SAMPLE_S = 0.5
REQUESTS_MIN = 20  # with fewer, a percentile says nothing
STRETCH_MAX = 4  # below the ladder, a fixed number of requests takes at most so many times as long as at its first step


@dataclass(frozen=True)
class Job:
    """What one run of a tool is given."""

    url: str
    model: str
    tokenizer: Path
    api_key: str
    folder: Path
    scale: Scale
    load: float  # requests a second, or sessions
    length: float  # a multiple of the workload's own number of requests, or of its duration
    timing_seed: int  # the same for all contenders
    text_seed: int  # a new one makes prompts that no engine has cached
    timeout_s: int
    is_quick: bool = False


@dataclass(frozen=True)
class Tool:
    package: load_tool_setup.Package
    modules: tuple[str, ...]  # imported once for all runs
    read: Callable[[Path], list[Request]]  # the report in a job's folder, with moments since the epoch
    variables: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True)
class Command:
    """Arguments of the tool's Python."""

    arguments: list[str]
    variables: dict[str, str]


def haproxy() -> str | None:
    """Debian has it in a folder that is only on root's PATH."""
    return shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin")


def _one_url(group: Processes, urls: list[str]) -> str:
    """The tools take one URL. HAProxy stands in for a DNS name, and sends each request to a router drawn at random."""
    if len(urls) == 1:
        return urls[0]
    port = free_port()
    lines = ["global", "nbthread 1", "maxconn 8000", "listen routers", "mode http", "option http-no-delay"]
    lines += ["balance random(1)", *(f"timeout {what} 1d" for what in ("connect", "client", "server"))]
    lines += [f"bind 127.0.0.1:{port}"]
    lines += [f"server r{number} {urlsplit(url).netloc} weight 256" for number, url in enumerate(urls)]
    config = group.folder / "haproxy.cfg"
    config.write_text("\n".join(lines) + "\n")
    group.start(haproxy(), "-db", "-f", config).wait_until(lambda: responds(port, "/health"))
    return url_of(port)


class ToolWorkload(Workload):
    title: str
    tool: Tool
    unit = "requests/s"
    ladder: tuple[float, ...]  # requests a second for each published engine
    largest: tuple[int, int]  # the prompt and the output that the context must hold
    warm_up_share = 1 / 3  # of the requests; they fill the caches, and only their failures count

    def __init__(self, trace: Path | None = None) -> None:
        self.trace = trace  # for those that replay one

    def load(self, scale: Scale, step: float) -> float:
        return scale.rate(step)

    @abstractmethod
    def seconds(self, scale: Scale, load: float) -> float:
        """How long it sends requests."""

    @abstractmethod
    def command(self, job: Job) -> Command:
        """Writes the tool's input into the job's folder."""

    def fits(self, scale: Scale) -> bool:
        return scale.fits(scale.prompt(self.largest[0]) + scale.output(self.largest[1]))

    def install(self) -> Path:
        return load_tool_setup.install(self.tool.package)

    def timing(self, point: Point, setting: Setting) -> Timing:
        scale = setting.scale
        usual_s = self.seconds(scale, max(point.load, self.load(scale, self.ladder[0] / STRETCH_MAX)))
        least_s = REQUESTS_MIN / point.load if self.unit == "requests/s" else 0
        sending_s = max(setting.quick_s or usual_s, least_s) * setting.length
        return Timing(sending_s, max(TIMEOUT_MIN_S, round(sending_s)), START_S + DRAIN_FACTOR * sending_s)

    def _job(self, stage: Stage, timing: Timing) -> Job:
        point, scale, engines = stage.point, stage.setting.scale, stage.engines
        target = _one_url(stage.group, stage.routers.urls), engines.model, engines.tokenizer, engines.api_key
        size = scale, point.load, timing.sending_s / self.seconds(scale, point.load)
        seeds = point.seed, point.seed if stage.fresh_seed is None else stage.fresh_seed
        return Job(*target, stage.group.folder, *size, *seeds, timing.timeout_s, stage.setting.quick_s > 0)

    def play(self, stage: Stage) -> Record:
        timing, name = self.timing(stage.point, stage.setting), self.tool.package.name
        job = self._job(stage, timing)
        command, variables = self.command(job), dict(self.tool.variables) | {"GV_TOKENIZER": str(job.tokenizer)}
        server = stage.site.server(self.install(), self.tool.modules, variables)
        tool = server.start_in(stage.group, name, command.arguments, command.variables)
        watch, give_up_at = Watch(), time.monotonic() + START_MAX_S + timing.sending_s + timing.timeout_s
        watch.sample(tool.pid)
        while tool.is_running():
            if stage.site.stopping.wait(SAMPLE_S) or time.monotonic() > give_up_at:
                raise BenchmarkError(f"{name} did not finish")
            watch.sample(tool.pid)
        try:
            requests = self.tool.read(job.folder)
        except (OSError, ValueError):
            requests = []
        if not requests or (tool.process and tool.process.poll() and not all(each.failure for each in requests)):
            raise BenchmarkError(f"{name} failed:\n{tool.text()[-1000:]}")
        busy = watch.between(min(each.sent_at for each in requests), max(each.ended_at or 0 for each in requests))
        players = {"requests": Figures.of_ended(requests, self.warm_up_share, job.is_quick)}
        return Record(stage.point, stage.setting, players, machine_busy=busy[0], tool_busy=busy[1])
