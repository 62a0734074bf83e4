"""The events. Each returns when it is over: the nodes are ready again, or the fault has been mended."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from launcher.cluster import Node
from launcher.loopback import responds

from ..run import BenchmarkError
from .fleet import Fleet

POLL_S = 0.1
HOUR_S = 3600

Play = Callable[[Fleet, float], Awaitable[None]]  # the number is the duration of a fault in seconds


@dataclass(frozen=True)
class Event:
    title: str
    play: Play
    has_one_node: bool = False
    harms_engine: bool = False  # the first one
    splits_mesh: bool = False


async def _stop(fleet: Fleet, node: Node) -> None:
    fleet.serving.remove(node)
    node.program.terminate()
    while node.program.is_running():
        await asyncio.sleep(POLL_S)


async def _start(fleet: Fleet, node: Node) -> None:
    node.program.start()
    while not await asyncio.to_thread(responds, node.admin_port, "/readiness"):
        if not node.program.is_running():
            raise BenchmarkError(f"{node.program.name} did not start again")
        await asyncio.sleep(POLL_S)
    fleet.serving.append(node)


async def _roll(fleet: Fleet, _: float) -> None:
    for node in fleet.nodes:
        await _stop(fleet, node)
        await _start(fleet, node)


async def _restart(fleet: Fleet, _: float) -> None:
    for step in (_stop, _start):
        await asyncio.gather(*(step(fleet, node) for node in fleet.nodes))


def _fault(begin: Callable[[Fleet], None], mend: Callable[[Fleet], None]) -> Play:
    async def play(fleet: Fleet, seconds: float) -> None:
        await asyncio.to_thread(begin, fleet)
        await asyncio.sleep(seconds)
        await asyncio.to_thread(mend, fleet)

    return play


def _clock(error_s: int) -> Play:
    return _fault(lambda fleet: fleet.set_clock_error(error_s), lambda fleet: fleet.set_clock_error(0))


def _speed(percent: int) -> Play:
    return _fault(lambda fleet: fleet.set_speed(percent), lambda fleet: fleet.set_speed(100))


EVENTS = {
    "twin": Event("none", lambda _, seconds: asyncio.sleep(seconds)),
    "stop": Event("stop one node", lambda fleet, _: _stop(fleet, fleet.nodes[-1])),
    "roll": Event("roll all nodes", _roll),
    "restart-all": Event("restart all nodes", _restart),
    "partition": Event("partition", _fault(Fleet.partition, Fleet.heal), splits_mesh=True),
    "clock-ahead": Event("clock 1 h ahead", _clock(HOUR_S)),
    "clock-behind": Event("clock 1 h behind", _clock(-HOUR_S)),
    "frozen": Event("frozen engine", _speed(0), harms_engine=True),
    "slowed": Event("engine at 1/5 speed", _speed(20), harms_engine=True),
    "drained": Event(
        "drained engine",
        _fault(lambda fleet: fleet.change_worker("drain", "--no-wait"), lambda fleet: fleet.change_worker("undrain")),
    ),
    "twin-only": Event("none, with one node", lambda _, seconds: asyncio.sleep(seconds), has_one_node=True),
    "restart-only": Event("restart the only node", _restart, has_one_node=True),
}


def twin_of(name: str) -> str:
    return "twin-only" if EVENTS[name].has_one_node else "twin"
