"""How many instructions and bytes of gossip does a request cost, by feature and against another build?

Instructions are those of the event loop that serves requests, counted by callgrind without the kernel. They depend
little on what else the machine does. --beside names another build of grapevine, which must have the same compiler
flags; those of tools/build-releases are not optimised, so they only serve for gossip.
"""

import random
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from lib.clients import CHAT_PATH, Connection
from lib.driver import Driver
from lib.proxies import GRAPEVINE, PROGRAMS, Proxy, Setup, mocks, sized_vllms
from lib.run import BenchmarkError, output_of
from lib.table import Table

DRIVER = Driver(__doc__, *PROGRAMS)
ENGINE_TOKENS, ENGINE_SPEED = 4_000_000, 20
AGENTS = 10
SHORT_STREAM, LONG_STREAM = 8, 208  # tokens
GOSSIP_RATE = 50
WORDS = "the vine grows along a wall and bears its fruit late in autumn when days are short\n".split(" ")
NO_ADMISSION = {"no admission": (GRAPEVINE, "--admission=off")}
NO_ANALYSIS = {"no miss analysis": (GRAPEVINE, "--prefill-history-bytes=0")}


def prose(seed: str, size: int) -> str:
    return " ".join(random.Random(seed).choices(WORDS, k=size // 4))[:size]


class Agents:
    """They share a system prompt of 8 KB, and each turn adds 2 KB. Each sends a session header."""

    def __init__(self, nodes: list[Proxy], pause_s: float = 0) -> None:
        self._connections, self._pause_s = [Connection(node.port) for node in nodes], pause_s
        self._histories = [[{"role": "system", "content": prose("system", 8000)}] for _ in range(AGENTS)]

    def send(self, requests: int) -> None:
        """The agents take turns, and each turn of an agent goes to the next node."""
        for number in range(requests):
            turn, agent = divmod(number, AGENTS)
            history = self._histories[agent]
            history.append({"role": "user", "content": prose(f"{agent} {len(history)}", 1700)})
            body = {"model": "bench-model", "messages": history, "max_tokens": 8, "stream": True}
            connection = self._connections[(agent + turn) % len(self._connections)]
            connection.call("POST", CHAT_PATH, body, user_agent="agent/1", x_session_id=f"a{agent}")
            history.append({"role": "assistant", "content": prose(f"{agent} {len(history)}", 300)})
            time.sleep(self._pause_s)


def sender(node: Proxy, **options: float) -> Callable[[int], object]:
    return lambda requests: node.load(requests=requests, **options)


def start_counted(setup: Setup, *command: object) -> Proxy:
    out_file = f"--callgrind-out-file={setup.group.folder}/counts"
    return setup.router("valgrind", "--tool=callgrind", "--separate-threads=yes", out_file, *command, "--threads=1")


def count_instructions(node: Proxy, send: Callable[[int], object], warm_up: int, requests: int) -> float:
    """Of one request, in the thread that reads prompts. The work of the others grows with time, not with requests."""
    send(warm_up)
    time.sleep(DRIVER.pause_s(1.5))  # The node estimates the engines once a second.
    output_of("callgrind_control", "--zero", node.process.pid)
    send(requests)
    output_of("callgrind_control", "--dump", node.process.pid)
    dumps = {path: path.read_text() for path in node.process.log.parent.glob("counts.*")}
    for path in dumps:
        path.unlink()
    for text in dumps.values():
        if "simdjson" in text:
            return int(re.findall(r"(?m)^summary: (\d+)", text)[0]) / requests
    raise BenchmarkError("callgrind has counted no thread that reads prompts")


def variants(beside: Path | None, others: dict[str, tuple[Path, str]]) -> dict[str, tuple[Path, *tuple[str, ...]]]:
    return {"grapevine": (GRAPEVINE,), **({"beside": (beside,)} if beside else others)}


@DRIVER.part(requests=2)
def instructions(requests: int = 200, beside: Path | None = None) -> None:
    """The defaults against --beside, or else against nodes without admission control and without the analysis of cache
    misses. The engines have room, so nothing is queued."""
    table, commands = Table(), variants(beside, NO_ADMISSION | NO_ANALYSIS)
    half, quarter = max(1, requests // 2), max(1, requests // 4)
    for column, command in commands.items():
        with mocks(sized_vllms(4, ENGINE_TOKENS)) as setup:
            node = start_counted(setup, *command)
            count, single = partial(count_instructions, node), partial(sender, node, connections=1)
            table.add("2 KB request", column, count(single(), half, 5 * requests))
            table.add("64 KB request", column, count(single(body_bytes=65536), quarter, requests))
            table.add("agent's later turn", column, count(Agents([node]).send, half, requests))
            short, long = (count(single(stream=tokens), quarter, requests) for tokens in (SHORT_STREAM, LONG_STREAM))
            table.add(f"stream of {SHORT_STREAM} tokens", column, short)
            table.add("each further token", column, (long - short) / (LONG_STREAM - SHORT_STREAM))
            if node.metric("gv_queue_holds_total") > 0:
                raise BenchmarkError("requests were queued, although the engines have room")
    table.print(*list(commands)[1:])


def count_gossip(nodes: list[Proxy], seconds: int) -> dict[str, float]:
    def sent_bytes() -> float:
        return sum(node.metric(f"gv_mesh_{kind}_sent_total") for node in nodes for kind in ("bytes", "packet_bytes"))

    def count(send: Callable[[int], object], amount: int) -> float:
        before = sent_bytes()
        send(amount)
        return (sent_bytes() - before) / amount

    agents, paced = Agents(nodes, 1 / GOSSIP_RATE), partial(sender, nodes[0], rate=GOSSIP_RATE)
    agents.send(AGENTS * seconds)
    return {
        "agent's later turn": count(agents.send, 2 * AGENTS * seconds),
        "2 KB request": count(paced(), GOSSIP_RATE * seconds),
        "64 KB request": count(paced(body_bytes=65536), GOSSIP_RATE * seconds),
        "400 KB request": count(paced(body_bytes=400_000, rate=10), 10 * seconds),
        "second without requests": count(time.sleep, seconds),
    }


@DRIVER.part(seconds=1)
def gossip(seconds: int = 10, instant: bool = False, beside: Path | None = None) -> None:
    """The bytes that three nodes send each other for a request, before encryption and with their idle traffic. The
    clusters run at the same time, because a busy machine makes batches larger. With --instant, engines take no time,
    so a node may never report the load of a request."""
    table, commands = Table(), variants(beside, NO_ANALYSIS)
    with ExitStack() as stack, ThreadPoolExecutor(len(commands)) as pool:
        clusters = []
        for program, *flags in commands.values():
            setup = stack.enter_context(
                mocks(sized_vllms(4, ENGINE_TOKENS, 0 if instant else ENGINE_SPEED), is_pinned=False)
            )
            clusters.append(setup.cluster(3, "--threads=1", *flags, program=program))
        for column, figures in zip(commands, pool.map(partial(count_gossip, seconds=seconds), clusters), strict=True):
            for row, figure in figures.items():
                table.add(f"{row}, bytes", column, figure)
    table.print(*list(commands)[1:])


if __name__ == "__main__":
    DRIVER.main()
