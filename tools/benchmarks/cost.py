"""tools/bench cost --beside PROGRAM [--only instructions,gossip]
    the instructions and the gossip of a request, against another build of grapevine, such as an earlier release

Both programs must be built with the same flags. Those of tools/build-releases are not optimised, so they only serve
for gossip.
instructions: those of the data loop in user space, counted by callgrind as in `tools/bench waiting`.
gossip: the bytes that three nodes send each other, before encryption, while they take requests. The two clusters run
at the same time, because a busy machine makes batches larger. The figures include what idle nodes send. A node may
never notice the load of a request at an instant engine, so engines that take time are measured too.
"""

import argparse
import http.client
import json
import random
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from causes_cost import bytes_sent
from launcher.cluster import start_cluster, worker_flags
from lib.proxies import PROGRAMS, Proxy, Setup, load
from lib.run import BIN, BenchmarkError, build, machine, output_of, processes, run
from lib.table import Table
from waiting import instructions_of_data_loop, start_vllms

PARTS = "instructions,gossip"
ENGINE_TOKENS, ENGINE_SPEED = 4_000_000, 20
AGENTS, EARLY_TURNS, LATER_TURNS = 10, 10, 20
SHORT_STREAM, LONG_STREAM = 8, 208  # tokens
GOSSIP_RATE, GOSSIP_S = 50, 10
WORDS = "the vine grows along a wall and bears its fruit late in autumn when days are short\n".split(" ")


def prose(seed: str, size: int) -> str:
    return " ".join(random.Random(seed).choices(WORDS, k=size // 4))[:size]


class Agents:
    """They share a system prompt of 8 KB, and each turn adds 2 KB. Each sends a session header."""

    def __init__(self, nodes: list[Proxy]) -> None:
        self._connections = [http.client.HTTPConnection("127.0.0.1", node.port, timeout=60) for node in nodes]
        self._histories = [[{"role": "system", "content": prose("system", 8000)}] for _ in range(AGENTS)]

    def play(self, turns: int, pause_s: float = 0) -> int:
        """Each turn goes to the next node. Returns the number of requests."""
        for turn in range(turns):
            for agent, history in enumerate(self._histories):
                history.append({"role": "user", "content": prose(f"{agent} {len(history)}", 1700)})
                connection = self._connections[(agent + turn) % len(self._connections)]
                body = json.dumps({"model": "bench-model", "messages": history, "max_tokens": 8, "stream": True})
                headers = {"content-type": "application/json", "user-agent": "agent/1", "x-session-id": f"a{agent}"}
                connection.request("POST", "/v1/chat/completions", body, headers)
                response = connection.getresponse()
                response.read()
                if response.status != 200:
                    raise BenchmarkError(f"a turn was answered with {response.status}")
                history.append({"role": "assistant", "content": prose(f"{agent} {len(history)}", 300)})
                time.sleep(pause_s)
        return turns * AGENTS


def send(node: Proxy, requests: int, **options: float) -> int:
    load(node.port, requests=requests, warm_up=0, seconds=600, **options)
    return requests


def count_instructions(table: Table, column: str, program: Path) -> None:
    with processes() as group:
        counts = group.folder / "counts"
        callgrind = ("valgrind", "--tool=callgrind", "--separate-threads=yes", f"--callgrind-out-file={counts}")
        node = Setup(group, start_vllms(group, 4, ENGINE_TOKENS)).router(*callgrind, program, "--threads=1")

        def count(play: Callable[[int], int], early: int, counted: int) -> float:
            play(early)
            time.sleep(1.5)  # The node estimates the engines once a second.
            output_of("callgrind_control", "--zero", node.process.pid)
            requests = play(counted)
            output_of("callgrind_control", "--dump", node.process.pid)
            total = instructions_of_data_loop(group.folder, f"{counts.name}.*")
            for dump in group.folder.glob(f"{counts.name}.*"):
                dump.unlink()
            return total / requests

        single = partial(send, node, connections=1)
        table.add("instructions of a request of 2 KB", column, count(single, 100, 1000))
        table.add("instructions of a request of 64 KB", column, count(partial(single, body_bytes=65536), 50, 200))
        table.add("instructions of an agent's later turn", column, count(Agents([node]).play, EARLY_TURNS, LATER_TURNS))
        short, long = (count(partial(single, stream=tokens), 50, 200) for tokens in (SHORT_STREAM, LONG_STREAM))
        table.add(f"instructions of a stream of {SHORT_STREAM} tokens", column, short)
        table.add("instructions of each further token", column, (long - short) / (LONG_STREAM - SHORT_STREAM))


def count_gossip(nodes: list[Proxy]) -> dict[str, float]:
    def count(play: Callable[[], int]) -> float:
        before = bytes_sent(nodes)
        requests = play()
        return (bytes_sent(nodes) - before) / requests

    def rest() -> int:
        time.sleep(GOSSIP_S)
        return GOSSIP_S

    paced = partial(send, nodes[0], GOSSIP_RATE * GOSSIP_S, rate=GOSSIP_RATE)
    agents = Agents(nodes)
    agents.play(EARLY_TURNS, 1 / GOSSIP_RATE)
    return {
        "an agent's later turn": count(partial(agents.play, LATER_TURNS, 1 / GOSSIP_RATE)),
        "a request of 2 KB": count(paced),
        "a request of 64 KB": count(partial(paced, body_bytes=65536)),
        "a second without requests": count(rest),
    }


def measure_gossip(table: Table, programs: dict[str, Path], speed: int) -> None:
    with processes() as group, ThreadPoolExecutor(len(programs)) as pool:
        clusters = []
        for program in programs.values():
            engines = start_vllms(group, 4, ENGINE_TOKENS, speed)
            nodes = start_cluster(group, 3, "--threads=1", *worker_flags(engines), binary=program)
            for node in nodes:
                node.wait_until_knows(len(nodes), len(engines))
            clusters.append([Proxy(node.program, node.port) for node in nodes])
        for column, figures in zip(programs, pool.map(count_gossip, clusters), strict=True):
            for row, figure in figures.items():
                table.add(f"bytes of gossip for {row}{'' if speed else ', instant engines'}", column, figure)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--beside", type=Path, required=True)
    parser.add_argument("--only", default=PARTS, choices=(PARTS, *PARTS.split(",")))
    arguments = parser.parse_args()
    build(*PROGRAMS)
    programs = {"grapevine": BIN / "grapevine", "beside": arguments.beside}
    table = Table()
    if "instructions" in arguments.only:
        for column, program in programs.items():
            count_instructions(table, column, program)
    if "gossip" in arguments.only:
        for speed in (ENGINE_SPEED, 0):
            measure_gossip(table, programs, speed)
    print(machine())
    table.print("beside")


if __name__ == "__main__":
    run(main)
