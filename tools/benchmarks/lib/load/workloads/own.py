"""The workloads that our own clients send for a fixed time. Their load is a number of agents."""

import asyncio
import random
import signal
import time
from abc import abstractmethod
from dataclasses import replace
from urllib.parse import urlsplit

from ...run import BenchmarkError
from ..contenders import OPERATOR_KEY, TENANT_WEIGHTS, Routers
from ..figures import Figures, quantile
from ..point import Point, Setting
from ..store import Record
from .client import Client
from .senders import WARM_UP_SHARE, WORDS, Agents, Chats, Players, Writer, measure
from .workload import Stage, Timing, Workload

TICK_S = 0.1
START_S = 8  # for the routers


def writer_of(fresh_seed: int | None) -> Writer:
    """Words in another order change every text, also the system prompt, and leave all other draws as they are."""
    return Writer(WORDS if fresh_seed is None else random.Random(fresh_seed).sample(WORDS, len(WORDS)))


class OwnClients(Workload):
    """Plays senders, and notes how late this machine lets them be."""

    unit = "agents"
    node_flags: tuple[str, ...] = ("--threads", "1")
    warm_up_share = WARM_UP_SHARE
    patience_s: float | None = None  # of its agents; see Client

    @property
    @abstractmethod
    def shape(self) -> str:
        """What it sends. Records of another shape cannot be compared with its own."""

    @abstractmethod
    def players(self, stage: Stage, client: Client, writer: Writer) -> Players:
        """`client` is a pattern, which itself sends nothing."""

    def timing(self, point: Point, setting: Setting) -> Timing:
        return Timing(setting.seconds, 0, START_S + setting.seconds)

    def _of_agents(self, client: Client, routers: Routers) -> Client:
        told = replace(client, session_header=routers.session_header, ends_sessions=routers.ends_sessions)
        return replace(told, program=routers.program, patience_s=self.patience_s)

    async def _measure(self, stage: Stage, players: Players) -> dict[str, Figures]:
        return await measure(players, stage.setting.seconds, stage.point.seed, self.warm_up_share)

    async def _play(self, stage: Stage, players: Players) -> Record:
        async def end_warm_up() -> None:
            await asyncio.sleep(stage.setting.seconds * self.warm_up_share)
            await asyncio.to_thread(stage.on_warm)

        lateness_s = []
        both = asyncio.gather(self._measure(stage, players), end_warm_up())
        while not both.done():
            if stage.site.stopping.is_set():
                both.add_done_callback(lambda done: done.exception())  # It is cancelled, which asyncio would log.
                raise BenchmarkError("the clients were stopped")
            due_at = time.monotonic() + TICK_S
            await asyncio.sleep(TICK_S)
            lateness_s.append(time.monotonic() - due_at)
        return Record(stage.point, stage.setting, both.result()[0], lateness_p99_s=quantile(lateness_s, 0.99))

    def play(self, stage: Stage) -> Record:
        ports = [urlsplit(url).port or 0 for url in stage.routers.urls]
        client = Client(ports, model=stage.engines.model, target_s=stage.target_s)
        return asyncio.run(self._play(stage, self.players(stage, client, writer_of(stage.fresh_seed))))


class Crowd(OwnClients):
    """Agents, and perhaps short chats beside them."""

    def __init__(self, name: str, agents: Agents, chats: Chats | None = None, patience_s: float | None = None) -> None:
        """A point's load replaces the number of `agents`."""
        self.name, self.agents, self.chats, self.patience_s = name, agents, chats, patience_s

    @property
    def shape(self) -> str:
        patience = self.patience_s and f"patience_s={self.patience_s:g}"
        return " ".join(str(each) for each in (self.agents, self.chats, patience) if each)

    def players(self, stage: Stage, client: Client, writer: Writer) -> Players:
        agents = replace(self.agents, users=round(stage.point.load), writer=writer)
        chats = {"chats": (replace(self.chats, writer=writer), replace(client))} if self.chats else {}
        return {"turns": (agents, self._of_agents(client, stage.routers)), **chats}


class Tenants(Crowd):
    """Two tenants flood the engines through two nodes, while interactive requests come through a third.

    Each alone would fill them. b has twice the agents, and without fair shares it gets more.
    """

    node_flags = (
        *Crowd.node_flags,
        *("--tenant-api-keys", "a:key-of-tenant-a", "b:key-of-tenant-b", "--tenant-max-class", "b=interactive"),
        *("--control-plane-api-keys", f"bench:bench:user:{OPERATOR_KEY}"),
    )

    def players(self, stage: Stage, client: Client, writer: Writer) -> Players:
        def of(tenant: str, node: int, *headers: str) -> Client:
            key = f"authorization: Bearer key-of-tenant-{tenant}"
            return replace(client, ports=[client.ports[node]], headers=(key, *headers))

        assert self.chats
        users = round(stage.point.load / 3)
        return {
            "a": (replace(self.agents, users=users, writer=writer), of("a", 0)),
            "b": (replace(self.agents, users=2 * users, writer=writer), of("b", 1, "x-smg-priority: default")),
            # A third tenant would go first by its share alone, whatever its class.
            "interactive": (replace(self.chats, writer=writer), of("b", 2, "x-smg-priority: interactive")),
        }


class Skewed(Crowd):
    """Two tenants have half of the agents each. a reaches the first of three routers, and b the others at 2 to 1.

    Late in the run the first router is killed, and a's sessions move to the others.
    """

    KILL_SHARE = 3 / 4
    node_flags = (
        *Crowd.node_flags,
        *("--trust-tenant-header", "--tenant-weight", *(f"{name}={each}" for name, each in TENANT_WEIGHTS.items())),
    )

    def players(self, stage: Stage, client: Client, writer: Writer) -> Players:
        told, (first, second, third) = super().players(stage, client, writer)["turns"][1], client.ports
        agents = replace(self.agents, users=round(stage.point.load / 2), writer=writer)

        def of(tenant: str, *ports: int) -> Client:
            headers = (f"x-smg-tenant-id: {tenant}", f"x-dynamo-meta-policy-class: {tenant}")
            return replace(told, ports=ports, spare_ports=(second, third), headers=headers)

        return {"a": (agents, of("a", first)), "b": (agents, of("b", second, second, third))}

    async def _measure(self, stage: Stage, players: Players) -> dict[str, Figures]:
        """Only the first figures have the failures, since a record adds up those of all."""
        began_at, seconds = time.monotonic(), stage.setting.seconds
        warm_at, clients = began_at + seconds * WARM_UP_SHARE, {name: each for name, (_, each) in players.items()}

        def phase(name: str, since: float) -> dict[str, Figures]:
            figures = {tenant: Figures.of(each.requests, since, time.monotonic()) for tenant, each in clients.items()}
            return {f"{tenant} {name}": replace(each, failed=0, errors={}) for tenant, each in figures.items()}

        async def kill() -> dict[str, Figures]:
            await asyncio.sleep(seconds * self.KILL_SHARE)
            stage.routers.programs[0].send(signal.SIGKILL)
            return phase("before", warm_at)

        before, _ = await asyncio.gather(kill(), super()._measure(stage, players))
        whole = Figures.of([each for client in clients.values() for each in client.requests], warm_at, time.monotonic())
        return {"turns": whole, **before, **phase("after", began_at + seconds * self.KILL_SHARE)}
