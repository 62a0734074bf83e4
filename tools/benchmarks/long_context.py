"""tools/bench long-context [--rounds N] [--seconds S] [--rate R] [--token-ms T] [--smg]
    the share of one core that R (100) requests a second need, each of 400 KB and with 1,000 streamed tokens,
    over 100 engines; beside HAProxy, and with --smg beside SMG

Each token is written on its own, T (10) ms after the last one of its stream. Three quarters of a prompt are one of
200 prefixes, the rest is new. The measurement begins when the first answers end. A proxy that falls behind reads
several tokens at once, which is cheaper: its answers then take longer than the engines need. The clients read
20 tokens at a time from their sockets, so that one other core is enough for them and the engines.
"""

import argparse
import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.proxies import PROGRAMS, Proxy, Setup, haproxy_version, start_origin
from lib.routers import ROUTERS, install, isolate
from lib.run import OTHER_CORE, build, machine, processes, rounds, run
from lib.table import Table

ENGINES = 100
BODY_BYTES = 400 * 1024
TOKENS = 1000
PREFIXES = 200


def feeding_share(after_s: float, seconds: float) -> float:
    """How busy the core of clients and engines is. Near 1, it is they that limit the rate."""

    def idle_s() -> float:
        ticks = Path("/proc/stat").read_text().partition(f"cpu{OTHER_CORE} ")[2].split()[3]
        return int(ticks) / os.sysconf("SC_CLK_TCK")

    time.sleep(after_s)
    before_s = idle_s()
    time.sleep(seconds)
    return 1 - (idle_s() - before_s) / seconds


def measure(table: Table, name: str, start: Callable[[Setup], Proxy], options: argparse.Namespace) -> None:
    answer_s = TOKENS * options.token_ms / 1000
    token_us = round(options.token_ms * 1000)
    with processes() as group, ThreadPoolExecutor() as threads:
        # An engine makes one token for each of its streams in a step, and the engines' steps are spread evenly.
        proxy = start(Setup(group, start_origin(group, ENGINES, token_us=token_us, gap_us=token_us // ENGINES)))
        feeding = threads.submit(feeding_share, answer_s * 1.2, options.seconds)
        figures = proxy.load(
            rate=options.rate,
            connections=round(options.rate * answer_s * 1.5) + 1,
            body_bytes=BODY_BYTES,
            prefixes=PREFIXES,
            stream=TOKENS,
            read_events=20,
            warm_up=answer_s * 1.2,
            seconds=options.seconds,
        )
        table.add("share of one core, %", name, 100 * figures["share"])
        table.add("clients and engines, % of the other", name, 100 * feeding.result())
        table.add("requests/s answered", name, figures["rate"])
        table.add("tokens/s", name, figures["event_rate"])
        table.add("streams at once", name, figures["streams"])
        table.add(f"whole answer, p99 ms (engines: {answer_s * 1000:,.0f})", name, figures["p99_us"] / 1000)
        table.add("resident memory, MiB", name, proxy.process.resident_mib())


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--rate", type=float, default=100)
    parser.add_argument("--token-ms", type=float, default=10)
    parser.add_argument("--smg", action="store_true")
    options = parser.parse_args()
    build(*PROGRAMS)
    smg = install(ROUTERS[0]) if options.smg else []
    if smg:
        isolate()
    table = Table()
    for _ in rounds(options.rounds):
        measure(table, "grapevine", Setup.grapevine, options)
        measure(table, "cache_aware", lambda setup: setup.grapevine("--policy=cache_aware"), options)
        measure(table, "HAProxy", Setup.haproxy, options)
        if smg:
            measure(table, f"smg {ROUTERS[0].version}", lambda setup: setup.peer(smg), options)
    print(machine())
    print(f"{haproxy_version()}, round robin; grapevine with its default policy and cache_aware; access logs on")
    print(f"medians of {options.rounds} rounds of {options.seconds} s; each proxy is confined to one core")
    table.print("HAProxy")


if __name__ == "__main__":
    run(main)
