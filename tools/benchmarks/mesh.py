"""How fast do nodes share state and detect failures, and what does the gossip cost?"""

import os
import subprocess
import sys

from lib.driver import Driver
from lib.routers import isolate
from lib.run import BIN, BenchmarkError, processes

DRIVER = Driver(__doc__, "grapevine", "vinectl", "bench_gossip")


@DRIVER.part()
def gossip() -> None:
    """Propagation latency, traffic and CPU time of three encrypted nodes over loopback. For large clusters in virtual
    time, see `vinesim --report`."""
    isolate()  # The traffic is read from the counters of the loopback interface.
    subprocess.run([BIN / "bench_gossip", *(["--traffic"] if DRIVER.is_short else [])], check=True)


@DRIVER.part(nodes=3, seconds=10)
def serf(nodes: int = 5, seconds: float = 20) -> None:
    """Failure detection against serf, under the same faults; three minutes. Each node has a network namespace, so it
    needs root. --seconds is how long the idle traffic is counted, and how long a process is paused."""
    if os.geteuid() != 0:
        raise BenchmarkError("this part needs root, for its network namespaces")
    subprocess.run(["tools/setup", "--bench"], check=True, stdout=sys.stderr)
    # In namespaces of its own for network and mounts, the kernel removes the hosts at the end, whatever happens.
    inside = 'mkdir -p /run/netns; mount -t tmpfs none /run/netns; ip link set lo up; exec "$@"'
    unshare = ("unshare", "--net", "--mount", "--propagation", "private", "sh", "-ec", inside, "sh")
    with processes() as group:
        flags = f"--nodes {nodes} --idle-seconds {seconds} --pause-seconds {seconds}".split()
        script = (sys.executable, "tests/bench/beside_serf.py", "--bin", BIN, "--folder", group.folder)
        subprocess.run([*unshare, *script, *flags], check=True)


if __name__ == "__main__":
    DRIVER.main()
