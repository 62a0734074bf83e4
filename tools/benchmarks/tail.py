"""tools/bench tail [--rounds N] [--seconds S] [--fill N] [--cores 1|2] [--beside PROGRAM]
    the slowest of 10,000 requests a second beside HAProxy's, with empty tries and after N (100000) prompts of
    64 KB, on one core and on two

The prompts are more than the engines' caches hold, so the tries evict and free while the latency is measured. On a
machine with two cores, the second core of the proxy is also that of load and engines.
"""

import argparse
import os
import signal
from pathlib import Path

from lib.proxies import PROGRAMS, Proxy, Setup, haproxy_version, start_origin
from lib.run import PROXY_CORE, build, in_turns, machine, processes, run
from lib.table import Table


def measure(table: Table, row: str, proxies: dict[str, Proxy], options: argparse.Namespace) -> None:
    """Only one proxy runs at a time, or the housekeeping of grapevine would delay HAProxy, too."""
    for proxy in proxies.values():
        proxy.process.send(signal.SIGSTOP)
    for name in in_turns(proxies, options.rounds):
        proxy = proxies[name]
        proxy.process.send(signal.SIGCONT)
        figures = proxy.load(connections=64, rate=10000, warm_up=0.1, seconds=options.seconds)
        proxy.process.send(signal.SIGSTOP)
        for percentile in ("p50", "p99", "p99.9"):
            table.add(f"{row}, {percentile} us", name, figures[percentile.replace(".", "") + "_us"])
    for proxy in proxies.values():
        proxy.process.send(signal.SIGCONT)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--rounds", type=int, default=11)
    parser.add_argument("--seconds", type=float, default=1.0)
    parser.add_argument("--fill", type=int, default=100000)
    parser.add_argument("--cores", type=int, choices=(1, 2))
    parser.add_argument("--beside", type=Path, help="another build of grapevine")
    options = parser.parse_args()
    build(*PROGRAMS)
    table = Table("grapevine", "HAProxy", "bare")
    for name, cores in (("one core", {PROXY_CORE}), ("two cores", {PROXY_CORE, max(os.sched_getaffinity(0))})):
        if options.cores not in (None, len(cores)):
            continue
        with processes() as group:
            setup = Setup(group, start_origin(group, gap_us=0), cores)
            ours = {"grapevine": setup.grapevine()}
            if options.beside:
                ours["beside"] = setup.grapevine(program=options.beside)
            proxies = ours | {"HAProxy": setup.haproxy(), "bare": setup.haproxy(is_bare=True)}
            measure(table, f"{name}, empty tries", proxies, options)
            for router in ours.values():
                router.load(body_bytes=65536, requests=options.fill, warm_up=0, seconds=120)
            measure(table, f"{name}, full tries", proxies, options)
    print(machine())
    print(f"{haproxy_version()}, bare without a log; all others log each request; 2 KB, timed from when it is due")
    print(f"medians of {options.rounds} rounds of {options.seconds} s")
    table.print("HAProxy", "bare", also=("beside",) if options.beside else ())


if __name__ == "__main__":
    run(main)
