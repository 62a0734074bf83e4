"""tools/bench causes-cost [--only instructions,gossip]
    what the causes of prefill cost, against nodes with --prefill-history-bytes 0

instructions: those of the data loop in user space, counted by callgrind as in `tools/bench waiting`.
gossip: the bytes that three nodes send each other, before encryption, while one of them takes requests. The two
clusters run at the same time, because a busy machine makes batches larger.
"""

import argparse
import re
import time
from concurrent.futures import ThreadPoolExecutor

from lib.proxies import PROGRAMS, Proxy, Setup, load
from lib.run import BIN, ask, build, machine, processes, run
from lib.table import Table
from waiting import count_instructions, start_vllms

SIDES = {"grapevine": [], "without": ["--prefill-history-bytes=0"]}
LOADS = ((2048, 50), (2048, 500), (400_000, 10))  # bytes of a body, and requests a second
SECONDS = 10


def bytes_sent(nodes: list[Proxy]) -> float:
    pages = "".join(ask(node.port, "/metrics") or "" for node in nodes)
    return sum(map(float, re.findall(r"^gv_mesh_(?:packet_)?bytes_sent_total (.*)", pages, re.MULTILINE)))


def bytes_per_request(nodes: list[Proxy], body_bytes: int, rate: int) -> float:
    before = bytes_sent(nodes)
    load(nodes[0].port, body_bytes=body_bytes, rate=rate, requests=rate * SECONDS, warm_up=0, seconds=10 * SECONDS)
    return (bytes_sent(nodes) - before) / (rate * SECONDS)


def measure_gossip(table: Table) -> None:
    with processes() as group, ThreadPoolExecutor(len(SIDES)) as pool:
        clusters = {
            side: Setup(group, start_vllms(group, 4, 40_000_000)).cluster(3, "--threads=1", *flags)
            for side, flags in SIDES.items()
        }
        time.sleep(3)  # until the nodes have exchanged their states
        for size, rate in LOADS:
            runs = {side: pool.submit(bytes_per_request, nodes, size, rate) for side, nodes in clusters.items()}
            for side, result in runs.items():
                table.add(f"bytes of gossip for a request of {size // 1000} KB, {rate} a second", side, result.result())


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--only", default="instructions,gossip")
    parts = parser.parse_args().only.split(",")
    build(*PROGRAMS)
    print(machine())
    table = Table()
    if "instructions" in parts:
        for side, flags in SIDES.items():
            count_instructions(table, side, BIN / "grapevine", *flags)
    if "gossip" in parts:
        measure_gossip(table)
    table.print("without")


if __name__ == "__main__":
    run(main)
