"""What the nodes of Grapevine believe about their engines, during a run and after it."""

import contextlib
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass

from launcher.cluster import Node

from .scale import Scale
from .store import Json

LOW_SHARE = 0.8  # of the true cache size
INTERVAL_S = 2


def estimates_of(nodes: list[Node]) -> Json:
    """What the first node has learned. A release before 0.6 does not tell, and neither does a node that has ended."""
    with contextlib.suppress(OSError, ValueError, LookupError):
        return {worker["url"]: worker["estimates"] for worker in nodes[0].workers()}
    return {}


@dataclass
class LowSize:
    """The longest time for which some cache was taken for less than LOW_SHARE of its size."""

    scale: Scale
    longest_s: float | None = None  # until a node has told a size
    _since_s: float | None = None

    def note(self, estimates: Json, now_s: float) -> None:
        if not (sizes := [size for each in estimates.values() if (size := each["cache_size"]["tokens"])]):
            return
        # With --dp-aware, there are more workers than engines.
        is_low = min(sizes) < LOW_SHARE * self.scale.kv_tokens * self.scale.engines / len(estimates)
        since_s = now_s if self._since_s is None else self._since_s
        self.longest_s = max(self.longest_s or 0, now_s - since_s)
        self._since_s = since_s if is_low else None

    @contextlib.contextmanager
    def watching(self, nodes: list[Node]) -> Iterator[None]:
        is_over = threading.Event()

        def watch() -> None:
            while nodes and not is_over.wait(INTERVAL_S):
                self.note(estimates_of(nodes), time.monotonic())

        thread = threading.Thread(target=watch)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()
