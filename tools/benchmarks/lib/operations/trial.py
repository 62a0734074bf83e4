"""Plays one event under agents, and records what the clients got and whom the nodes blamed."""

import asyncio
import json
import re
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from ..load.fleets.fleet import MOCK_SCALE
from ..load.runner import keep_logs
from ..load.workloads.client import Client
from ..load.workloads.senders import Agents
from ..run import ask, processes
from .events import EVENTS
from .fleet import Fleet

LOOK_S = 3.0
TICK_S = 0.1
BLAMING_KINDS = {"frozen_worker", "slow_worker", "worker", "worker_errors", "saturation"}


@dataclass(frozen=True)
class Plan:
    node_count: int
    is_pd: bool
    warm_up_s: float
    seconds: float
    seed: int
    flags: Sequence[str]
    logs: Path | None


@dataclass
class Record:
    """Moments are seconds since the event began."""

    turns_at: list[float] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    recomputed_tokens: int = 0
    over_at: float | None = None  # None: the event outlasted the run
    named_at: float | None = None  # of the harmed engine, or of the partition
    wrongly_blamed: dict[int, str] = field(default_factory=dict)  # the first finding, by the engine's port
    lateness_s: list[float] = field(default_factory=list)


class _Trial(Client):
    def __init__(self, fleet: Fleet, name: str, plan: Plan) -> None:
        super().__init__(fleet.ports())
        self._fleet, self._event, self._plan = fleet, EVENTS[name], plan
        self._event_at = time.monotonic() + plan.warm_up_s
        self._sent_tokens: dict[str, int] = {}
        self._record = Record()

    def _now(self) -> float:
        return time.monotonic() - self._event_at

    async def chat(
        self, messages: Sequence[bytes], output_tokens: int, session: str = "", is_last: bool = False
    ) -> bytes | None:
        self.ports, number = self._fleet.ports(), len(self.requests)
        text = await super().chat(messages, output_tokens, session, is_last)
        exchange, sent = self.requests[number], self._sent_tokens.get(session, 0)
        self._sent_tokens[session] = max(sent, exchange.prompt_tokens)
        if self._now() >= 0 and exchange.failure:
            self._record.failures.append(exchange.failure)
        elif self._now() >= 0:
            self._record.turns_at.append(self._now())
            self._record.recomputed_tokens += max(0, sent - exchange.cached_tokens)
        return text

    def _note_named(self) -> None:
        if self._record.named_at is None:
            self._record.named_at = self._now()

    def _note_blame(self, text: str) -> None:
        for port in set(map(int, re.findall(r"127\.0\.0\.1:(\d+)", text))) & set(self._fleet.engines):
            if not (self._event.harms_engine and port == self._fleet.engines[0] and self._now() >= 0):
                self._record.wrongly_blamed.setdefault(port, f"at {self._now():.0f} s: {text}")
            else:
                self._note_named()

    async def _watch(self) -> None:
        while True:
            for node in self._fleet.nodes:
                await asyncio.sleep(LOOK_S)
                if node not in self._fleet.serving:
                    continue
                overview = await asyncio.to_thread(ask, node.admin_port, "/grapevine/v1/overview")
                for finding in json.loads(overview or "{}").get("alarms", []):
                    # A node that has just started has not checked all workers yet.
                    if finding["kind"] in BLAMING_KINDS and "is pending" not in finding["title"]:
                        self._note_blame(finding["text"])
                    elif finding["kind"] == "partition" and self._event.splits_mesh:
                        self._note_named()

    async def _disturb(self) -> None:
        await asyncio.sleep(-self._now())
        await self._event.play(self._fleet, self._plan.seconds / 2)
        self._record.over_at = self._now()

    async def play(self, load: float) -> Record:
        agents = Agents(Agents(0).users_at(load, MOCK_SCALE.engines, MOCK_SCALE.kv_tokens))
        jobs = (agents.play(self, str(self._plan.seed)), self._watch(), self._disturb())
        tasks = [asyncio.create_task(job) for job in jobs]  # asyncio.run() cancels them
        while (due_at := self._now() + TICK_S) < self._plan.seconds:
            await asyncio.sleep(TICK_S)
            self._record.lateness_s.append(self._now() - due_at)
            for task in tasks:
                if task.done():
                    task.result()
        return self._record


def measure(name: str, load: float, plan: Plan) -> Record:
    """This needs a process of its own; see Fleet."""
    with processes(own_sessions=True) as group:
        fleet = Fleet(group, 1 if EVENTS[name].has_one_node else plan.node_count, plan.is_pd, plan.flags)
        record = asyncio.run(_Trial(fleet, name, plan).play(load))
        if plan.logs:
            keep_logs(group, plan.logs / f"{load:g}-{name}")
        return record
