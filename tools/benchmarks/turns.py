"""tools/bench turns [--only bodies,burst]
    how long large bodies of each kind, and the clean-up after a burst, hold the loop that serves requests

Read from gv_loop_turn_seconds. Bodies are sent one at a time, so a turn is the work for one of them; under load a turn
also grows with the number of events that are ready. A pause of the machine counts as part of its turn.
"""

import argparse
import json
import time
from collections.abc import Callable

from lib.proxies import PROGRAMS, Proxy, Setup, start_origin
from lib.run import OTHER_CORE, PROXY_CORE, BenchmarkError, ask, build, machine, processes, run
from lib.table import Table

PARTS = "bodies,burst"
SIZES_KB = (64, 128, 256, 512, 1000)
REPEATS = 40
CLEAN_UP_S = 16


def chat(*contents: str) -> dict[str, object]:
    return {"messages": [{"role": "user", "content": content} for content in contents]}


# A body of about `size` bytes. `number` makes the prompt a new one.
BODIES: dict[str, Callable[[int, int], dict[str, object]]] = {
    "prose": lambda number, size: chat(str(number) + "Some words, and then some more of them. " * (size // 40)),
    "source code": lambda number, size: chat(str(number) + '\tprint("a word", 1)\n' * (size // 24)),
    "escaped Chinese": lambda number, size: chat(str(number) + "\u4f60\u597d" * (size // 12)),
    "short messages": lambda number, size: chat(str(number), *["go on"] * (size // 38)),
    "token ids": lambda number, size: {"prompt": [number, *[12345] * (size // 7)]},
}


def add_turns(table: Table, row: str, proxy: Proxy, before: dict[float, int]) -> None:
    after = proxy.turns_above()
    table.add(row, "turns", after[0] - before[0])
    for bound_ms in (1, 2.5, 10):
        table.add(row, f"above {bound_ms} ms", after[bound_ms] - before[bound_ms])


def measure_bodies(table: Table, proxy: Proxy) -> None:
    for kind, make in BODIES.items():
        before = proxy.turns_above()
        for number, size_kb in enumerate(SIZES_KB * REPEATS):
            body = make(number, size_kb * 1024)
            path = "/v1/completions" if "prompt" in body else "/v1/chat/completions"
            if ask(proxy.port, path, json.dumps(body)) is None:
                raise BenchmarkError(f"{size_kb} KB of {kind} were not answered with 200")
        add_turns(table, f"{len(SIZES_KB) * REPEATS} bodies of {kind}", proxy, before)


def measure_clean_up(table: Table, proxy: Proxy) -> None:
    """Idle connections are closed, and memory goes back to the system."""
    proxy.load(connections=1000, body_bytes=200_000, stream=50, warm_up=0, seconds=3)
    time.sleep(0.5)
    before = proxy.turns_above()
    time.sleep(CLEAN_UP_S)
    add_turns(table, "after 1,000 streams with 200 KB", proxy, before)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--only", default=PARTS, choices=(PARTS, *PARTS.split(",")))
    parts = parser.parse_args().only.split(",")
    build(*PROGRAMS)
    table = Table()
    with processes() as group:
        setup = Setup(group, start_origin(group, token_us=20000), {PROXY_CORE, OTHER_CORE})
        proxy = setup.grapevine("--threads=1", "--pool-idle-timeout-secs=2")
        if "bodies" in parts:
            measure_bodies(table, proxy)
        if "burst" in parts:
            measure_clean_up(table, proxy)
    print(machine())
    print(f"bodies of {SIZES_KB[0]} to {SIZES_KB[-1]:,} KB; one loop, two cores")
    table.print()


if __name__ == "__main__":
    run(main)
