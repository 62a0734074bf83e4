"""The agents of `tools/demo --h100`: crowd.py CONFIG_FILE ENGINE,... NODE,...

They play one round while the nodes take turns among the engines, and then go on with the default policy.
"""

from __future__ import annotations

import asyncio
import sys
import time
from pathlib import Path
from urllib.parse import urlsplit

from launcher.loopback import fetch

from ..load.figures import Figures
from ..load.workloads.client import Client
from ..load.workloads.senders import Agents
from . import validity
from .profiles import PROFILES
from .validity import Validity

# Their histories need about 0.7 of the two engines' caches, so they fit only if each stays at one engine.
AGENTS = Agents(15, 3000, (10000, 30000), turn_tokens=1000, output_tokens=200, turns=(8, 20), pause_s=(1, 5))
SETTLING_S, COUNTED_S = 45, 75
POLICIES = {"round robin": "round_robin", "Grapevine": "prefix_cost"}


async def play_round(name: str, client: Client, engines: list[str]) -> None:
    await asyncio.sleep(SETTLING_S)
    before, began_at = await asyncio.to_thread(validity.read, engines), time.monotonic()
    await asyncio.sleep(COUNTED_S)
    figures = Figures.of(client.requests, began_at, time.monotonic())
    gpus = Validity.between(before, await asyncio.to_thread(validity.read, engines))
    print(
        f"{name:12}{figures.per_s * 60:10.0f}{gpus.output_tokens_per_s:17.0f}{figures.cached_share:16.0%}"
        f"{figures.first_p50_s:13.1f}{figures.first_p99_s:13.1f}{figures.failed:8}",
        flush=True,
    )
    if not gpus.is_valid:
        print(f"  That round was {gpus}", flush=True)


async def main(config: Path, engines: list[str], nodes: list[str]) -> None:
    client = Client([urlsplit(node).port or 0 for node in nodes], model=PROFILES["dense"].model)
    print(f"{AGENTS.users} agents on simulated GPUs. Each line takes {SETTLING_S + COUNTED_S} s:\n")
    print(f"{'policy':12} turns/min  output tokens/s  cache hit rate  TTFT p50, s  TTFT p99, s  failed", flush=True)
    async with asyncio.TaskGroup() as group:
        group.create_task(AGENTS.play(client, "demo"))
        for name, policy in POLICIES.items():
            config.write_text(f"policy: {policy}\n")
            for port in client.ports:
                fetch(port, "/grapevine/v1/reload", {})
            await play_round(name, client, engines)
        print("\nThe agents go on until Ctrl-C.", flush=True)


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), sys.argv[2].split(","), sys.argv[3].split(",")))
