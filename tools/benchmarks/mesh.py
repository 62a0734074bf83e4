"""How fast do nodes share state and detect failures, and what does the gossip cost?"""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence

from lib.driver import Driver
from lib.membership import NETWORKS, Cluster, isolate_hosts
from lib.routers import isolate
from lib.run import BIN, BenchmarkError, output_of, processes
from lib.table import Table

DRIVER = Driver(__doc__, "grapevine", "vinectl", "bench_gossip")
PATIENCE_S, REST_S, POLL_S = 60, 3, 0.01
Belief = tuple[str, Sequence[int], Sequence[int]]  # a state, those who believe it, and of whom


@DRIVER.part()
def gossip() -> None:
    """Propagation latency, traffic and CPU time of three encrypted nodes over loopback. For large clusters in virtual
    time, see `vinesim --report`."""
    isolate()  # The traffic is read from the counters of the loopback interface.
    subprocess.run([BIN / "bench_gossip", *(["--traffic"] if DRIVER.is_short else [])], check=True)


class Race:
    """Gives all clusters the same faults at the same moments."""

    def __init__(self, clusters: list[Cluster]) -> None:
        self.clusters, self.table = clusters, Table(*NETWORKS)

    def watch(self, seconds: float, is_over: Callable[[], bool] = lambda: False) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end and not is_over():
            time.sleep(POLL_S)
            for cluster in self.clusters:
                cluster.read_logs()

    def play(self, row: str, act: Callable[[Cluster], object], *beliefs: Belief, apart: Sequence[int] = ()) -> None:
        """Adds the time from `act` until all beliefs hold. Nodes `apart` may be declared dead by the others."""
        began: dict[str, float] = {}
        took: dict[str, float] = {}
        for cluster in self.clusters:
            cluster.apart, began[cluster.kind] = apart or cluster.apart, time.monotonic()
            act(cluster)

        def is_over() -> bool:
            for cluster in self.clusters:
                moments = [since for belief in beliefs if (since := cluster.believed_since(*belief))]
                if len(moments) == len(beliefs):
                    took.setdefault(cluster.kind, max(0, max(moments) - began[cluster.kind]))
            return len(took) == len(self.clusters)

        self.watch(PATIENCE_S, is_over)
        if "grapevine" not in took:
            raise BenchmarkError(f"{row}: grapevine did not get there within {PATIENCE_S} s")
        for kind, seconds in took.items():
            self.table.add(f"{row}, s", kind, float(seconds))
        self.watch(REST_S)
        for cluster in self.clusters:
            cluster.apart = apart


@DRIVER.part(nodes=3, seconds=1)
def serf(nodes: int = 5, seconds: float = 15) -> None:
    """Failure detection against serf with its LAN profile, under the same faults; two minutes. Each node has a network
    namespace, so it needs root. The idle traffic is counted for --seconds."""
    if os.geteuid() != 0 or nodes < 3:
        raise BenchmarkError("this part needs root, and at least three nodes")
    subprocess.run(["tools/setup", "--bench"], check=True, stdout=sys.stderr)
    isolate_hosts()
    every, last = range(nodes), nodes - 1
    left, right = every[: nodes // 2 + 1], every[nodes // 2 + 1 :]
    whole, gone = ("alive", every, every), ("dead", every[:-1], [last])
    with processes() as group:
        race = Race([Cluster(group, kind, nodes) for kind in NETWORKS])
        race.play("started together: all see all", lambda of: list(map(of.start, every)), whole)
        before = [cluster.sent_bytes() for cluster in race.clusters]
        race.watch(seconds)
        for cluster, sent in zip(race.clusters, before, strict=True):
            race.table.add(
                "idle node's traffic, bytes/s", cluster.kind, (cluster.sent_bytes() - sent) / seconds / nodes
            )
        race.play("process killed: all detect it", lambda of: of.nodes[last].stop(signal.SIGKILL), gone, apart=[last])
        race.play("restarted: all see all", lambda of: of.start(last), whole)
        race.play("host unreachable: all detect it", lambda of: of.set_cable(last, "down"), gone, apart=[last])
        race.watch(PATIENCE_S, lambda: all(of.believed_since("dead", [last], every) for of in race.clusters))
        race.play("reachable again: all see all", lambda of: of.set_cable(last, "up"), whole)
        split = (("dead", left, right), ("dead", right, left))
        race.play("partition: both sides detect it", lambda of: of.move(right, "off"), *split, apart=right)
        race.play("healed: all see all", lambda of: of.move(right, "lan"), whole)
        race.play("process paused: all detect it", lambda of: of.nodes[last].send(signal.SIGSTOP), gone, apart=[last])
        race.play("resumed: all see all", lambda of: of.nodes[last].send(signal.SIGCONT), whole)
    for cluster in race.clusters:
        race.table.add("healthy nodes declared dead", cluster.kind, cluster.false_deaths)
    race.table.print()
    print(f"\n{nodes} nodes each; serf {output_of('serf', 'version').splitlines()[0]}; - means over {PATIENCE_S} s")
    if race.clusters[0].false_deaths:
        raise BenchmarkError("grapevine declared a healthy node dead")


if __name__ == "__main__":
    DRIVER.main()
