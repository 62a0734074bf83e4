"""Does a node on every engine host start quickly, route as well as one router, and cost little when idle?"""

import http.client
import json
import os
import random
import signal
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from launcher.process import Processes, Program, wait_for
from lib.driver import Driver
from lib.membership import connect_hosts, isolate_hosts, shell
from lib.run import BIN, BenchmarkError, output_of, processes
from lib.table import Table

DRIVER = Driver(__doc__, "grapevine", "vinectl", "mockworker")
NETWORK, HOSTS_MAX = "10.83.0", 253
NODE_PORT, ENGINE_PORT = 30000, 8000
TURNS, PAUSE_S, SETTLE_S = 6, 0.5, 15


def ask(address: str, port: int, path: str, body: object = None) -> Any:
    """GET a path, or POST to it. Returns the JSON of a 200, or None."""
    connection = http.client.HTTPConnection(address, port, timeout=60)
    try:
        text = None if body is None else json.dumps(body)
        connection.request("GET" if body is None else "POST", path, text, {"content-type": "application/json"})
        response = connection.getresponse()
        return json.load(response) if response.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


def converse(seed: int, routers: Sequence[str]) -> tuple[int, int]:
    """Send each turn of a conversation to a router drawn at random. Returns its cached and its prompt tokens."""
    draw, choice = random.Random(seed), random.Random(-seed - 1)
    messages = [{"role": "system", "content": random.Random(seed % 8).randbytes(500).hex()}]
    cached = prompt = 0
    for _ in range(TURNS):
        time.sleep(draw.uniform(0, 2 * PAUSE_S))
        messages.append({"role": "user", "content": draw.randbytes(1000).hex()})
        request = {"model": "mock-model", "messages": messages, "max_tokens": 32}
        response = ask(choice.choice(routers), NODE_PORT, "/v1/chat/completions", request)
        if response is None:
            raise BenchmarkError("a request has failed")
        messages.append({"role": "assistant", "content": response["choices"][0]["message"]["content"]})
        cached += (response["usage"].get("prompt_tokens_details") or {}).get("cached_tokens", 0)
        prompt += response["usage"]["prompt_tokens"]
    return cached, prompt


class Fleet:
    def __init__(self, group: Processes, count: int) -> None:
        self.group, self.addresses = group, [f"{NETWORK}.{number + 1}" for number in range(count)]
        self.keys = group.folder / "mesh.keys"
        output_of(BIN / "vinectl", "keys", "generate", self.keys)
        connect_hosts("f", self.addresses, knows_neighbors=True)
        shell(f"ip addr add {NETWORK}.254/24 dev flan")

    def start(self, host: int, program: str, *flags: object) -> Program:
        command = ("ip", "netns", "exec", f"f{host}", BIN / program, "--host", "0.0.0.0", *flags)
        return self.group.start(*command, name=f"{program}-{host}")

    def start_engines(self) -> list[Program]:
        engines = [self.start(host, "mockworker", "--port", ENGINE_PORT) for host in range(len(self.addresses))]
        for engine in engines:
            engine.wait_for_output("ready on")
        return engines

    def wait_until_ready(self, routers: Sequence[str]) -> None:
        """Until each router has every engine as a ready worker, and no other worker."""
        count = len(self.addresses)
        ready = {"status": "ready", "healthy_workers": count, "total_workers": count}
        wait_for("all nodes are ready", lambda: all(ask(at, NODE_PORT, "/readiness") == ready for at in routers))

    def hit_rate(self, routers: Sequence[str]) -> float:
        count = len(self.addresses)
        with ThreadPoolExecutor(count) as clients:
            sums = list(clients.map(lambda seed: converse(seed, routers), range(4 * count)))
        return sum(cached for cached, _ in sums) / sum(prompt for _, prompt in sums)

    def count_checks(self) -> int:
        return sum(ask(at, ENGINE_PORT, "/_mock/stats")["health_requests"] for at in self.addresses)

    def count_polls(self, routers: Sequence[str]) -> float:
        total = 0.0
        for address in routers:
            connection = http.client.HTTPConnection(address, 29000, timeout=60)
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
            total += sum(float(line.split()[-1]) for line in lines if "engine_polls_total{" in line)
            connection.close()
        return total


def measure(fleet: Fleet, table: Table, column: str, seconds: float) -> None:
    count = len(fleet.addresses)
    engines = fleet.start_engines()
    began = time.monotonic()
    if column == "grapevine":
        flags = ("--mesh-keyring", fleet.keys, "--seeds", fleet.addresses[0], "--worker-urls", "http://localhost:8000")
        # The hosts have one hostname, from which the nodes would take the same name.
        nodes = [fleet.start(host, "grapevine", *flags, "--node-name", f"n{host}") for host in range(count)]
    else:
        nodes = [fleet.start(0, "grapevine", "--worker-urls", *(f"http://{at}:8000" for at in fleet.addresses))]
    routers = fleet.addresses[: len(nodes)]
    fleet.wait_until_ready(routers)
    table.add("all nodes have all workers ready, s", column, time.monotonic() - began)
    table.add("a node's CPU time until then, s", column, sum(node.cpu_us() for node in nodes) / len(nodes) / 1e6)
    time.sleep(DRIVER.pause_s(SETTLE_S))
    checks, polls = fleet.count_checks(), fleet.count_polls(routers)
    cpu_us, began = sum(node.cpu_us() for node in nodes), time.monotonic()
    time.sleep(seconds)
    cpu_us, took = sum(node.cpu_us() for node in nodes) - cpu_us, time.monotonic() - began
    table.add("idle node, % of a core", column, cpu_us / 1e4 / took / len(nodes))
    table.add("an engine's health checks a minute", column, (fleet.count_checks() - checks) * 60 / took / count)
    table.add("an engine's load polls a minute", column, (fleet.count_polls(routers) - polls) * 60 / took / count)
    table.add("prompt tokens found in a cache, %", column, 100 * fleet.hit_rate(routers))
    for program in (*nodes, *engines):
        program.stop(signal.SIGKILL)


@DRIVER.part(hosts=3, seconds=1)
def hosts(hosts: int = 64, seconds: float = 120, rounds: int = 1) -> None:
    """Each host is a network namespace with a mock engine and a node, so it needs root. All nodes get one command line.
    The cluster is idle for --seconds. Then one client for each host holds four conversations of six turns, and sends
    each turn to a random node. One router with all engines gets the same conversations. Six minutes a round."""
    if os.geteuid() != 0 or hosts > HOSTS_MAX:
        raise BenchmarkError(f"this part needs root, and at most {HOSTS_MAX} hosts")
    isolate_hosts()
    table = Table()
    with processes(own_sessions=True) as group:
        fleet = Fleet(group, hosts)
        for _ in range(rounds):
            measure(fleet, table, "grapevine", seconds)
            measure(fleet, table, "one router", seconds)
    table.print("one router")


if __name__ == "__main__":
    DRIVER.main()
