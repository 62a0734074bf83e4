"""GET /simulated_gpu, in the API server of either engine."""

from __future__ import annotations

import asyncio
import time
from typing import Any, ClassVar

from starlette.responses import JSONResponse

from .timeline import Board
from .validity import PATH

TICK_S = 0.1


class TotalsRoute:
    """Middleware that serves the totals from which validity.py judges a run."""

    board: ClassVar[Board]  # set before the engine starts

    def __init__(self, app: Any) -> None:
        self.app = app
        self.watcher: asyncio.Task[None] | None = None
        self.lag_s2 = 0.0  # the integral over time of how long a new request would wait for the event loop

    async def watch_lag(self) -> None:
        while True:
            due_at = time.monotonic() + TICK_S
            await asyncio.sleep(TICK_S)
            late_s = max(time.monotonic() - due_at, 0)
            self.lag_s2 += late_s * (TICK_S + late_s / 2)

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        self.watcher = self.watcher or asyncio.create_task(self.watch_lag())
        if scope.get("path") != PATH:
            await self.app(scope, receive, send)
            return
        ranks = list(self.board.totals)
        totals = {
            "time_s": time.monotonic(),
            "server_lag_s2": self.lag_s2,
            **{name: getattr(ranks[0], name) for name in ("steps", "busy_s", "lost_s")},  # alike at all ranks
            **{name: sum(getattr(rank, name) for rank in ranks) for name in ("prompt_tokens", "output_tokens")},
        }
        await JSONResponse(totals)(scope, receive, send)
