"""tools/bench proxy [--rounds N] [--seconds S] [--only ROWS] [--beside PROGRAM]
    CPU time a request and a streamed event, beside HAProxy and nginx (rows P1 to P7; TLS: P1 over TLS 1.3, and
    handshakes)

Grapevine and HAProxy write an access log to a file and pass each token on at once. "bare" is HAProxy with its
defaults: no log, and tokens are collected for up to 200 ms. nginx has no log.
"""

import argparse
import math
from dataclasses import dataclass, field
from pathlib import Path

from lib.proxies import PROGRAMS, Proxy, Setup, haproxy_version, load, read_figures, start_origin
from lib.run import OTHER_CORE, build, in_turns, machine, output_of, processes, rounds, run
from lib.table import Table

ROWS = "P1,P2,P3,P4,P5,P6,P7,TLS"
SLICE_S = 0.125  # a shared machine changes its speed within seconds, so the proxies take short turns
# Tables of a fixed size become resident during the first requests, however few connections send them. That growth
# has a row of its own, and is not counted as the memory of connections.
FIRST_REQUESTS = 50_000
# What wrk offers: one version, one cipher suite, one group.
TLS_OFFER = """openssl_conf = all
[all]
ssl_conf = ssl
[ssl]
system_default = offer
[offer]
MinProtocol = TLSv1.3
Ciphersuites = TLS_AES_128_GCM_SHA256
Groups = X25519
"""


@dataclass
class Comparison:
    only: list[str]
    seconds: float
    beside: Path | None
    table: Table = field(default_factory=lambda: Table("grapevine", "HAProxy", "bare", "nginx"))

    def start(self, setup: Setup) -> dict[str, Proxy]:
        return {
            **({"beside": setup.grapevine("--policy=cache_aware", program=self.beside)} if self.beside else {}),
            "grapevine": setup.grapevine("--policy=cache_aware"),
            "HAProxy": setup.haproxy(),
            "bare": setup.haproxy(is_bare=True),
            "nginx": setup.nginx(),
        }

    def cpu(self, row: str, proxies: dict[str, Proxy], **options: float) -> None:
        if row.split()[0] not in self.only:
            return
        unit, rate = ("events", "event_rate") if "stream" in options else ("requests", "rate")
        for name in in_turns(proxies, math.ceil(self.seconds / SLICE_S)):
            figures = proxies[name].load(seconds=SLICE_S, warm_up=SLICE_S / 3, **options)
            self.table.add(f"{row}, CPU us", name, figures["cpu_us"] / figures[unit])
            self.table.add(f"{row}, {unit}/s", name, figures[rate])

    def latency(self, row: str, ports: dict[str, int], **options: float) -> None:
        if row.split()[0] not in self.only:
            return
        for name, port in ports.items():
            figures = load(port, seconds=self.seconds, **options)
            for percentile in ("p50", "p99"):
                self.table.add(f"{row}, {percentile} us", name, figures[f"{percentile}_us"])

    def requests(self) -> None:
        with processes() as group:
            setup = Setup(group, start_origin(group, gap_us=25))
            proxies = self.start(setup)
            self.cpu("P1 2 KB request", proxies, body_bytes=2048)
            self.cpu("P2 16 KB request", proxies, body_bytes=16384)
            self.cpu("P2 64 KB request", proxies, body_bytes=65536)
            self.cpu("P3 streamed event", proxies, connections=64, stream=100)
            ports = {name: proxy.port for name, proxy in proxies.items()} | {"direct": setup.engines[0]}
            self.latency("P5 10,000 requests/s", ports, connections=64, rate=10000)
            self.latency("P6 one at a time", ports, connections=1)
            if "P6" in self.only:
                spinning = setup.grapevine("--policy=cache_aware", "--spin-us=500")
                self.latency("P6 with --spin-us 500", {"grapevine": spinning.port}, connections=1)

    def fast_streams(self) -> None:
        with processes() as group:
            proxies = self.start(Setup(group, start_origin(group, gap_us=0, batch=16)))
            self.cpu("P4 event, 16 in a write", proxies, stream=1600)

    def memory(self, row: str, **options: float) -> None:
        with processes() as group:
            for name, proxy in self.start(Setup(group, start_origin(group))).items():
                first_kb = proxy.load(requests=FIRST_REQUESTS, warm_up=0, seconds=600)["rss_kb"]
                self.table.add(f"P7 first {FIRST_REQUESTS:,} requests, MB", name, first_kb / 1024)
                self.table.add(row, name, proxy.load(seconds=1.5, **options)["rss_kb"] / options["connections"])

    def wrk(self, row: str, setup: Setup, proxies: dict[str, Proxy], *arguments: str) -> None:
        offer = setup.group.folder / "openssl.cnf"
        offer.write_text(TLS_OFFER)
        wrk = f"taskset -c {OTHER_CORE} wrk -t 1 -c 32 -d {math.ceil(self.seconds)}s -s tests/bench/chat.lua"
        for name, proxy in proxies.items():
            before_us = proxy.process.cpu_us()
            said = output_of("env", f"OPENSSL_CONF={offer}", *wrk.split(), setup.url(proxy.port), "--", *arguments)
            self.table.add(row, name, (proxy.process.cpu_us() - before_us) / read_figures(said)["requests"])

    def tls(self) -> None:
        with processes() as group:
            certificate = group.folder / "tls.pem"
            make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 2 -subj /CN=127.0.0.1"
            output_of(*make.split(), "-keyout", f"{certificate}.key", "-out", certificate)
            setup = Setup(group, start_origin(group), certificate=certificate)
            proxies = self.start(setup)
            self.wrk("TLS 2 KB request, CPU us", setup, proxies)
            self.wrk("TLS new connection, CPU us", setup, proxies, "close")


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=1.0, help="of each figure in a round")
    parser.add_argument("--only", default=ROWS, help=f"some of {ROWS}")
    parser.add_argument("--beside", type=Path, help="another build of grapevine")
    options = parser.parse_args()
    comparison = Comparison(options.only.split(","), options.seconds, options.beside)
    if not set(comparison.only) <= set(ROWS.split(",")):
        parser.error(f"--only takes some of {ROWS}, not {options.only}")
    build(*PROGRAMS)
    for _ in rounds(options.rounds):
        comparison.requests()
        if "P4" in comparison.only:
            comparison.fast_streams()
        if "TLS" in comparison.only:
            comparison.tls()
    if "P7" in comparison.only:
        comparison.memory("P7 idle connection, KB", connections=4000, rate=4000)
        comparison.memory("P7 stream, KB", connections=2000, stream=100000)
    print(machine())
    print(f"{haproxy_version()}; {output_of('nginx', '-v').split()[2]}")
    print(f"medians of {options.rounds} rounds of {options.seconds} s; CPU: user and system time of all threads")
    comparison.table.print("HAProxy", "bare", also=("beside",) if options.beside else ())


if __name__ == "__main__":
    run(main)
