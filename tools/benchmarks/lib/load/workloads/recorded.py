"""Users who work off one fixed set of recorded sessions, so that no router gains by starving some of them."""

import asyncio
import json
import random
import time
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from ...run import BenchmarkError
from ..figures import Figures
from .client import Client, message
from .own import OwnClients
from .scripts import Cuts, Script, Step, script_of
from .senders import Players, Writer
from .traces import Json
from .workload import Stage

RAMP_S = 30  # within which the users begin


@dataclass
class Users:
    """Each takes the next script once its last one has ended. The seed decides their order."""

    count: int
    scripts: Sequence[Script]
    ramp_s: float = RAMP_S
    finished: int = field(default=0, init=False)
    finish_s: float | None = field(default=None, init=False)

    async def play(self, client: Client, seed: str) -> None:
        began_at, draw = time.monotonic(), random.Random(seed)
        left = enumerate(draw.sample(self.scripts, len(self.scripts)))
        async with asyncio.TaskGroup() as group:
            for _ in range(min(self.count, len(self.scripts))):
                group.create_task(self._user(client, left, draw.uniform(0, self.ramp_s)))
        # A failed session has left work undone, which must not pass for speed.
        self.finish_s = time.monotonic() - began_at if self.finished == len(self.scripts) else None

    async def _user(self, client: Client, left: Iterator[tuple[int, Script]], delay_s: float) -> None:
        await asyncio.sleep(delay_s)
        for number, script in left:
            for stage in script:
                if not all(await asyncio.gather(*(_take(client, steps, script, str(number)) for steps in stage))):
                    break
            else:
                self.finished += 1
            await client.end_session(str(number))


async def _take(client: Client, steps: Sequence[Step], script: Script, session: str) -> bool:
    """Plays the steps of one agent. Returns whether all were served."""
    for step in steps:
        await asyncio.sleep(step.pause_s)
        messages = [message(*each) for each in step.prompt]
        is_first, is_last = step is script[0][0][0], step is script[-1][-1][-1]
        if await client.turn(messages, step.output_tokens, session, is_first, is_last) is None:
            return False
    return True


class Recorded(OwnClients):
    """The start and the end belong to the work, so there is no warm-up."""

    warm_up_share = 0

    def __init__(self, name: str, sessions: Sequence[list[Json]], cuts: Cuts, patience_s: float) -> None:
        self.name, self.sessions, self.cuts, self.patience_s = name, sessions, cuts, patience_s

    @property
    def shape(self) -> str:
        checksum = zlib.crc32(json.dumps(self.sessions).encode())
        return f"{len(self.sessions)} sessions ({checksum:08x}) {self.cuts} patience_s={self.patience_s:g}"

    def players(self, stage: Stage, client: Client, writer: Writer) -> Players:
        """All text is made now, since that would make the clients late during the run."""
        context_tokens = stage.setting.scale.context_tokens
        try:
            scripts = [
                script_of(session, self.cuts.pause_max_s, context_tokens, writer, str(number))
                for number, session in enumerate(self.sessions)
            ]
        except (KeyError, TypeError, ValueError) as error:
            raise BenchmarkError(f"a session is not in the format of the agentic trace: {error!r}") from error
        return {"turns": (Users(round(stage.point.load), scripts, RAMP_S), self._of_agents(client, stage.routers))}

    async def _measure(self, stage: Stage, players: Players) -> dict[str, Figures]:
        figures, users = (await super()._measure(stage, players))["turns"], players["turns"][0]
        assert isinstance(users, Users)
        figures = replace(figures, sessions=len(users.scripts), finished_sessions=users.finished)
        return {"turns": replace(figures, finish_s=users.finish_s)}
