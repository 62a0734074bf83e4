"""What overhead does it add, compared with HAProxy and nginx?

Grapevine and HAProxy write an access log to a file and forward each token at once. "bare" is HAProxy with its defaults:
no log, and tokens are buffered for up to 200 ms. nginx has no log. Grapevine uses cache_aware.
--beside adds another build of grapevine. CPU time is the user and system time of all threads.
"""

import math
from pathlib import Path

from lib.driver import Driver
from lib.proxies import GRAPEVINE, INSTANT, PROGRAMS, Proxy, Setup, haproxy_version, mocks
from lib.run import in_turns, output_of
from lib.table import Table

DRIVER = Driver(__doc__, *PROGRAMS)
SLICE_S = 0.125  # A shared machine changes its speed within seconds, so the proxies take short turns.


def start_all(setup: Setup, beside: Path | None) -> dict[str, Proxy]:
    programs = {"grapevine": GRAPEVINE} | ({"beside": beside} if beside else {})
    ours = {name: setup.grapevine("--policy=cache_aware", program=program) for name, program in programs.items()}
    return ours | {"HAProxy": setup.haproxy(), "bare": setup.haproxy(is_bare=True), "nginx": setup.nginx()}


def report(table: Table, beside: Path | None) -> None:
    table.print("HAProxy", also=("beside",) if beside else ())
    print(f"\n{haproxy_version()}; {output_of('nginx', '-v').split()[2]}")


@DRIVER.part(rounds=1, seconds=SLICE_S)
def cpu(rounds: int = 5, seconds: float = 1, beside: Path | None = None) -> None:
    """CPU time and throughput for requests of 2, 16 and 64 KB, and for streamed tokens."""
    table = Table("grapevine", *(["beside"] if beside else []), "HAProxy", "bare", "nginx")
    for _ in range(rounds):
        with mocks(f"{INSTANT} --gap-us=25") as setup:
            proxies = start_all(setup, beside)
            loads = {f"{kb} KB request": {"body_bytes": 1024 * kb} for kb in (2, 16, 64)}
            for row, options in (loads | {"streamed token": {"connections": 64, "stream": 100}}).items():
                for name in in_turns(proxies, math.ceil(seconds / SLICE_S)):
                    proxies[name].measure_cpu(table, row, name, seconds=SLICE_S, **options)
    report(table, beside)


@DRIVER.part(requests=200, connections=40)
def memory(requests: int = 50_000, connections: int = 4000, beside: Path | None = None) -> None:
    """Memory of an idle connection and of a stream. Tables of a fixed size become resident during the first --requests,
    however few connections send them, so that growth has a row of its own."""
    table = Table()
    idle, streams = (
        {"connections": connections, "rate": connections},
        {"connections": math.ceil(connections / 2), "stream": 100_000},
    )
    for row, options in (("idle connection, KB", idle), ("stream, KB", streams)):
        with mocks(INSTANT) as setup:
            for name, proxy in start_all(setup, beside).items():
                table.add(f"first {requests:,} requests, MB", name, proxy.load(requests=requests)["rss_kb"] / 1024)
                figures = proxy.load(seconds=DRIVER.pause_s(1.5), **options)
                table.add(row, name, figures["rss_kb"] / options["connections"])
    report(table, beside)


if __name__ == "__main__":
    DRIVER.main()
