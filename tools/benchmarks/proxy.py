"""What overhead does it add, compared with HAProxy and nginx?

Grapevine and HAProxy write an access log to a file and forward each token at once. "bare" is HAProxy with its defaults:
no log, and tokens are buffered for up to 200 ms. nginx has no log. Except in http2 and tail, Grapevine uses
cache_aware. --beside adds another build of grapevine. CPU time is the user and system time of all threads.
"""

import json
import math
import re
import signal
from dataclasses import replace
from pathlib import Path

from lib.clients import CHAT_PATH, chat
from lib.driver import Driver
from lib.proxies import INSTANT, PROGRAMS, Proxy, Setup, haproxy_version, load, mocks, read_figures
from lib.run import OTHER_CORE, PROXY_CORE, BenchmarkError, in_turns, output_of
from lib.table import Table

DRIVER = Driver(__doc__, *PROGRAMS)
SLICE_S = 0.125  # A shared machine changes its speed within seconds, so the proxies take short turns.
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
PROTOCOLS = {"HTTP/2": "--clients=1 --max-concurrent-streams=100", "HTTP/1.1": "--h1 --clients=100"}
STREAMS, EVENT_BYTES = 200, 220


def start(setup: Setup, beside: Path | None, *flags: str) -> dict[str, Proxy]:
    other = {"beside": setup.grapevine(*flags, program=beside)} if beside else {}
    return {"grapevine": setup.grapevine(*flags), **other, "HAProxy": setup.haproxy()}


def start_all(setup: Setup, beside: Path | None) -> dict[str, Proxy]:
    return start(setup, beside, "--policy=cache_aware") | {"bare": setup.haproxy(is_bare=True), "nginx": setup.nginx()}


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


@DRIVER.part(rounds=1, seconds=0.2)
def latency(rounds: int = 3, seconds: float = 1, beside: Path | None = None) -> None:
    """Latency of one request at a time, also with --spin-us 500 and without any proxy."""
    with mocks(f"{INSTANT} --gap-us=25") as setup:
        proxies = start_all(setup, beside) | {"spinning": setup.grapevine("--policy=cache_aware", "--spin-us=500")}
        ports = {name: proxy.port for name, proxy in proxies.items()} | {"direct": setup.engines[0]}
        table = Table(*ports)
        for name in in_turns(ports, rounds):
            figures = load(ports[name], connections=1, seconds=seconds)
            for percentile in ("p50", "p99"):
                table.add(f"latency {percentile}, us", name, figures[f"{percentile}_us"])
    report(table, beside)


@DRIVER.part(rounds=1, seconds=0.2, fill=100)
def tail(
    rounds: int = 11, seconds: float = 1, fill: int = 100_000, two_cores: bool = False, beside: Path | None = None
) -> None:
    """Tail latency at 10,000 requests/s, with empty tries and after --fill prompts of 64 KB. Those are more than the
    engines' caches hold, so the tries evict during the measurement. The second of --two-cores also runs the load."""
    with mocks(f"{INSTANT} --gap-us=0") as setup:
        proxies = start(replace(setup, cores={PROXY_CORE, OTHER_CORE}) if two_cores else setup, beside)
        table = Table(*proxies)
        for row in ("empty tries", "full tries"):
            for name, proxy in proxies.items():
                if row == "full tries" and name != "HAProxy":
                    proxy.process.send(signal.SIGCONT)
                    proxy.load(body_bytes=65536, requests=fill)
            # Only one proxy runs at a time, or the housekeeping of grapevine would delay HAProxy, too.
            for name in in_turns(proxies, rounds):
                for other, proxy in proxies.items():
                    proxy.process.send(signal.SIGCONT if other == name else signal.SIGSTOP)
                figures = proxies[name].load(connections=64, rate=10000, warm_up=0.1, seconds=seconds)
                for percentile in ("p50", "p99", "p99.9"):
                    table.add(f"{row}, latency {percentile}, us", name, figures[percentile.replace(".", "") + "_us"])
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


def run_tool(proxy: Proxy, *command: object) -> tuple[str, float]:
    """Returns the output of a load generator, and the CPU time that the proxy took meanwhile."""
    before_us = proxy.process.cpu_us()
    return output_of("timeout", 120, "taskset", "-c", OTHER_CORE, *command), proxy.process.cpu_us() - before_us


@DRIVER.part(rounds=1)
def tls(rounds: int = 5, beside: Path | None = None) -> None:
    """CPU time of a 2 KB request and of a new connection over TLS 1.3, with wrk."""
    with mocks(INSTANT) as plain:
        certificate, offer = plain.group.folder / "tls.pem", plain.group.folder / "openssl.cnf"
        offer.write_text(TLS_OFFER)
        make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 2 -subj /CN=127.0.0.1"
        output_of(*make.split(), "-keyout", f"{certificate}.key", "-out", certificate)
        setup = replace(plain, certificate=certificate)
        proxies = start_all(setup, beside)
        table = Table(*proxies)
        wrk = ("env", f"OPENSSL_CONF={offer}", *"wrk -t 1 -c 32 -d 1s -s tests/bench/chat.lua".split())
        for row, arguments in (("2 KB request", ()), ("new connection", ("close",))):
            for name in in_turns(proxies, rounds):
                said, cpu_us = run_tool(proxies[name], *wrk, setup.url(proxies[name].port), "--", *arguments)
                table.add(f"TLS, {row}, CPU us", name, cpu_us / max(1, read_figures(said)["requests"]))
    report(table, beside)


def h2load_cpu_us(proxy: Proxy, protocol: str, count: int, events: int) -> float:
    """The CPU time of an event, or of a request if it has only one."""
    body = proxy.process.log.with_name("body.json")
    members = {"stream": True, "max_tokens": events} if events > 1 else {}  # The engine reads only the body's end.
    body.write_text(json.dumps(chat("word " * 400, **members), separators=(",", ":")))
    flags = f"{PROTOCOLS[protocol]} --requests={count} --header=content-type:application/json".split()
    said, cpu_us = run_tool(proxy, "h2load", *flags, "--data", body, f"http://127.0.0.1:{proxy.port}{CHAT_PATH}")
    if f" {count} succeeded" not in said or f" {count} 2xx" not in said:
        raise BenchmarkError(f"not all of {count} requests succeeded:\n{said}")
    if int(re.findall(r"\((\d+)\) data", said)[0]) < count * events * EVENT_BYTES:
        raise BenchmarkError(f"the responses are too short for {events} events each:\n{said}")
    return cpu_us / (count * events)


@DRIVER.part(rounds=1, requests=200, tokens=5)
def http2(rounds: int = 15, requests: int = 20_000, tokens: int = 200, beside: Path | None = None) -> None:
    """CPU time with h2load: 100 streams of one HTTP/2 connection, against 100 connections of HTTP/1.1."""
    with mocks(f"{INSTANT} --gap-us=25") as setup:
        proxies = start(setup, beside)
        table = Table(*proxies)
        for name in in_turns(proxies, rounds):
            for protocol in PROTOCOLS:
                for row, count, events in (("2 KB request", requests, 1), ("streamed token", STREAMS, tokens)):
                    table.add(f"{protocol}, {row}, CPU us", name, h2load_cpu_us(proxies[name], protocol, count, events))
    report(table, beside)


if __name__ == "__main__":
    DRIVER.main()
