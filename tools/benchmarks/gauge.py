"""tools/bench gauge [--loads X...] [--seconds S]
    is gv_model_engines_needed true if it is followed? Agents run through two real nodes on two mock engines, and then
    on as many as the gauge has asked for; it takes five minutes

Each fleet starts with fresh nodes and empty caches.
"""

import argparse
import asyncio
import re
from concurrent.futures import ProcessPoolExecutor
from functools import partial

from launcher.cluster import MESH_FLAGS, Node, start_node, worker_flags
from launcher.loopback import fetch
from lib.overload.client import Client
from lib.overload.contenders import start_mocks
from lib.overload.loads import Agents
from lib.overload.on_mocks import ENGINE_TOKENS, ENGINES
from lib.overload.report import table
from lib.run import build, machine, processes, run

FIRST_ENGINES = 2
HEADS = ("load", "agents", "gauge at each node, with two engines", "once it is followed")


def read_gauge(node: Node) -> int:
    (value,) = re.findall(r"^gv_model_engines_needed\S+ (\d+)", fetch(node.admin_port, "/metrics"), re.M)
    return int(value)


async def play(nodes: list[Node], users: int, seconds: float) -> list[int]:
    agents = asyncio.create_task(Agents(users).play(Client([node.port for node in nodes]), "gauge"))
    await asyncio.wait([agents], timeout=seconds)
    if agents.done():
        agents.result()
    return [read_gauge(node) for node in nodes]


def gauges_at(engine_count: int, users: int, seconds: float) -> list[int]:
    with processes(own_sessions=True) as group:
        flags = [*MESH_FLAGS, "--threads", 1, *worker_flags(start_mocks(group, ENGINES, engine_count))]
        first = start_node(group, *flags, name="first")
        nodes = [first, start_node(group, *flags, "--seeds", first.mesh, name="second")]
        for node in nodes:
            node.wait_until_knows(len(nodes), engine_count)
        return asyncio.run(play(nodes, users, seconds))


def follow(load: float, seconds: float) -> list[object]:
    users = Agents(0).users_at(load, FIRST_ENGINES, ENGINE_TOKENS)
    before = gauges_at(FIRST_ENGINES, users, seconds)
    after = gauges_at(max(1, *before), users, seconds)
    return [f"{load:g}", users, *(" and ".join(map(str, gauges)) for gauges in (before, after))]


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--loads", nargs="+", type=float, default=[0.5, 1, 2, 4], help="times what two caches hold")
    parser.add_argument("--seconds", type=float, default=150, help="until the gauge is read (150)")
    options = parser.parse_args()
    build("grapevine", "mockworker")
    print(machine())
    with ProcessPoolExecutor(len(options.loads)) as pool:
        print(table(HEADS, list(pool.map(partial(follow, seconds=options.seconds), options.loads))))


if __name__ == "__main__":
    run(main)
