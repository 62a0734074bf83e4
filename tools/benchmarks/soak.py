"""Does memory stay flat over time? (For faults over time, see tests/soak.)"""

import json
import sys
import time
from statistics import median

from launcher.cluster import start_cluster
from launcher.loopback import url_of
from lib.bare_engine import bare_engines
from lib.clients import Connection, send_conversations
from lib.driver import Driver
from lib.proxies import Proxy, mocks
from lib.run import BIN, BenchmarkError, ask, output_of, processes
from lib.table import Table, print_table

DRIVER = Driver(__doc__, "grapevine", "mockworker", "replay", "vinectl")
DROP_METRICS = ("gv_mesh_publish_dropped_total", "gv_mesh_queue_overflows_total")
WARM_UP_BATCH = 20_000
SETTLE_S = 60  # What the warm-up left has expired by then.
WORKER_BATCH, WORKERS_A_MODEL, PERMANENT = 500, 10, 20
IDLE_S, FORGET_S = 20, 660


def growth_percent(samples: list[float]) -> float:
    """From the median of the first third to that of the last."""
    third = max(1, len(samples) // 3)
    return 100 * (median(samples[-third:]) / median(samples[:third]) - 1)


@DRIVER.part(minutes=0.05, rate=60, interval=1, warm_up=200, growth_max=100_000)
def memory(
    minutes: float = 30, rate: int = 200, interval: int = 10, warm_up: int = 220_000, growth_max: float = 2
) -> None:
    """Three nodes under steady load, after --warm-up requests have filled their tries and operation logs. It fails if
    a node grows by more than --growth-max percent, a request fails, an operation is dropped, or the nodes disagree."""
    count, rows, samples, failed = max(3, int(minutes * 60 / interval)), [], [], 0
    with mocks("--count=4 --speed=0", is_pinned=False) as setup:
        nodes = setup.cluster(3, "--policy=cache_aware", "--max-tree-size=4MiB", "--threads=1")
        for batch, sent in enumerate(range(0, warm_up, WARM_UP_BATCH), count + 1):
            send_conversations(nodes, min(WARM_UP_BATCH, warm_up - sent), 100_000, batch)
        for batch in range(1, count + 1):
            report = send_conversations(nodes, rate * interval, rate, batch)
            failed += report["failed"]
            sizes = [node.process.resident_mib() for node in nodes]
            if batch * interval > min(SETTLE_S, minutes * 20):
                samples.append(sizes)
            rows.append((batch * interval, *(f"{mib:.1f}" for mib in sizes), report["whole_answer_ms"]["p99"], failed))
            print(*rows[-1], file=sys.stderr)
        dropped = int(sum(node.metric(name) for node in nodes for name in DROP_METRICS))
        output_of(BIN / "vinectl", "--endpoint", url_of(nodes[0].port), "diff", "--deep")
    print_table(("at, s", *(f"node {number}, MiB" for number in (1, 2, 3)), "latency p99, ms", "failed so far"), rows)
    growth = max(growth_percent(list(of_node)) for of_node in zip(*samples, strict=True))
    summary = f"memory grew by at most {growth:+.2f} %; {failed} requests failed, {dropped} operations were dropped"
    if growth > growth_max or failed or dropped:
        raise BenchmarkError(summary)
    print(f"\ngood: {summary}, and the nodes agree")


class Operator:
    """Adds and removes workers of a node over the API."""

    def __init__(self, node: Proxy) -> None:
        node.process.wait_until(lambda: ask(node.port, "/workers"))
        self.node, self.call = node, Connection(node.port).call

    def count(self, which: str) -> int:
        return int(self.node.view("status")["workers"]["regular"][which])

    def add_and_use(self, numbers: range, urls: list[str]) -> list[str]:
        """Returns the ids of the workers."""
        ready, ids = self.count("ready"), []
        for number, url in zip(numbers, urls, strict=True):
            model, place = divmod(number, WORKERS_A_MODEL)
            spec = {"url": url, "model_id": f"model-{model}", "health": {"disable_health_check": place != 0}}
            ids.append(json.loads(self.call("POST", "/workers", spec))["worker_id"])
        self.node.process.wait_until(lambda: self.count("ready") == ready + len(urls))
        self.use(numbers)
        return ids

    def use(self, numbers: range) -> None:
        for number in numbers[::WORKERS_A_MODEL]:
            request = {"model": f"model-{number // WORKERS_A_MODEL}", "prompt": f"{number:11} " * 100}
            self.call("POST", "/v1/completions", request)

    def come_and_go(self, numbers: range) -> None:
        with bare_engines(numbers) as urls:
            for worker in self.add_and_use(numbers, urls):
                self.call("DELETE", f"/workers/{worker}")
            self.node.process.wait_until(lambda: self.count("total") == PERMANENT)
        self.call("GET", "/metrics")

    def measure(self, table: Table, column: str) -> None:
        self.call("GET", "/metrics")  # shows the last values of removed workers once
        table.add("idle CPU, % of a core", column, self.node.idle_cpu_percent(DRIVER.pause_s(IDLE_S)))
        table.add("resident memory, MiB", column, self.node.process.resident_mib())
        table.add("allocated by the mesh, MiB", column, self.node.metric("gv_memory_bytes", '"gossip"') / 2**20)
        table.add("/metrics, KiB", column, len(self.call("GET", "/metrics")) / 1024)
        table.add("tries", column, len(self.node.view("trees")["trees"]))


@DRIVER.part(workers=20)
def worker_churn(workers: int = 100_000) -> None:
    """Memory, idle CPU time and the size of /metrics after workers and their models have come and gone; 20 minutes.
    Each model has ten workers and gets a request. A node remembers a removed worker for ten minutes."""
    table, end = Table(), PERMANENT + workers
    with processes() as group, bare_engines(range(PERMANENT)) as urls:
        (started,) = start_cluster(
            group, 1, *"--threads 2 --kv-events off --log-level warn --state-dir".split(), group.folder
        )
        operator = Operator(Proxy(started.program, started.port))
        operator.add_and_use(range(PERMANENT), urls)
        operator.measure(table, "before")
        for first in range(PERMANENT, end, WORKER_BATCH):
            operator.come_and_go(range(first, min(first + WORKER_BATCH, end)))
        operator.measure(table, "just after")
        print("all workers have gone; waiting until the node has forgotten them", file=sys.stderr)
        for _ in range(FORGET_S // IDLE_S):
            operator.call("GET", "/metrics")  # as Prometheus does; it also keeps the connection open
            time.sleep(DRIVER.pause_s(IDLE_S))
        for _ in range(3):  # The node gives memory back half a minute later.
            operator.use(range(PERMANENT))
            time.sleep(DRIVER.pause_s(IDLE_S))
        operator.measure(table, "settled")
    table.print()


if __name__ == "__main__":
    DRIVER.main()
