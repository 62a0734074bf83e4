"""What a kind of fleet provides, and the two simplest kinds: mock engines, and those of a user."""

from abc import ABC, abstractmethod
from dataclasses import dataclass
from pathlib import Path

from launcher.cluster import Node, start_engines
from launcher.loopback import url_of
from launcher.process import Processes

from ... import load_tool_setup
from ...simulated_gpu.validity import Reading
from ..engine_times import Times
from ..point import Point
from ..scale import Scale
from ..site import Site
from .engines import Engines

MOCK_SCALE = Scale(engines=4, kv_tokens=100_000, prefill_tps=8000, context_tokens=131_072)


class Fleet(ABC):
    name: str  # in points
    title: str  # for readers; it says whether the engines are simulated
    is_kept = False  # Its engines outlive a point, so each point must send text that they have not seen.

    @abstractmethod
    def scale(self, workload: str) -> Scale:
        """The size and speed of its engines."""

    def prepare(self, site: Site, python: Path | None) -> None:  # noqa: B027
        """Installs what it needs. `python` is that of a load tool, if one will need a tokenizer."""

    @abstractmethod
    def start(self, site: Site, group: Processes, point: Point) -> Engines:
        """Returns when the engines are ready. They end with the group."""

    def settle(self, site: Site, engines: Engines) -> None:  # noqa: B027
        """Waits until the engines have finished what an earlier point has left."""

    def read_gpus(self, engines: Engines) -> Reading | None:
        """The totals by which a run on simulated GPUs is judged."""
        return None

    def compare_times(self, site: Site, engines: Engines, node: Node) -> Times:
        """The engine's times beside the model of a node that has just served a load."""
        return {}


def start_mocks(group: Processes, *more: object, count: int = MOCK_SCALE.engines) -> list[int]:
    flags = f"""--count {count} --kind vllm --enable-prompt-tokens-details --capacity-tokens {MOCK_SCALE.kv_tokens}
        --prefill-tps {MOCK_SCALE.prefill_tps} --decode-ms 5 --per-running-ms 0.5"""
    return start_engines(group, *flags.split(), *more)


class Mocks(Fleet):
    name, title = "mocks", f"{MOCK_SCALE.engines} mock engines"

    def scale(self, workload: str) -> Scale:
        return MOCK_SCALE

    def start(self, site: Site, group: Processes, point: Point) -> Engines:
        return Engines(list(map(url_of, start_mocks(group))))


@dataclass
class Running(Fleet):
    """A user's engines."""

    engines: Engines
    probed: Scale
    tokenizer: str  # a folder, or a name on Hugging Face

    name, is_kept = "own", True

    def __post_init__(self) -> None:
        self.title = self.engines.title

    def scale(self, workload: str) -> Scale:
        return self.probed

    def prepare(self, site: Site, python: Path | None) -> None:
        if python:
            source = load_tool_setup.tokenizer(self.tokenizer, python)
            self.engines.tokenizer = load_tool_setup.without_length_limit(source, site.scratch / "model")

    def start(self, site: Site, group: Processes, point: Point) -> Engines:
        return self.engines
