"""tools/bench http2 [--rounds N]
    CPU time a request and a streamed event with h2load: 100 streams of one HTTP/2 connection, and 100 connections of
    HTTP/1.1, beside HAProxy

Both proxies write an access log, and speak HTTP/1.1 to the engines.
"""

import argparse
import json
import re
from pathlib import Path

from lib.proxies import PROGRAMS, Proxy, Setup, haproxy_version, start_origin
from lib.run import OTHER_CORE, BenchmarkError, build, machine, output_of, processes, rounds, run
from lib.table import Table

PROTOCOLS = {"HTTP/2": "--clients=1 --max-concurrent-streams=100", "HTTP/1.1": "--h1 --clients=100"}
REQUESTS, STREAMS, EVENTS = 20000, 200, 200
EVENT_BYTES = 220


def write_chat(file: Path, **fields: object) -> Path:
    chat = {"messages": [{"role": "user", "content": "word " * 400}], **fields}  # the engine reads only the end
    file.write_text(json.dumps(chat, separators=(",", ":")))
    return file


def cpu_us_each(proxy: Proxy, protocol: str, body: Path, count: int, events: int = 1) -> float:
    flags = f"{PROTOCOLS[protocol]} --requests={count} --header=content-type:application/json".split()
    url = f"http://127.0.0.1:{proxy.port}/v1/chat/completions"
    before_us = proxy.process.cpu_us()
    said = output_of("timeout", 60, "taskset", "-c", OTHER_CORE, "h2load", *flags, "--data", body, url)
    if f" {count} succeeded" not in said or f" {count} 2xx" not in said:
        raise BenchmarkError(f"not all of {count} requests were answered:\n{said}")
    if int(re.findall(r"\((\d+)\) data", said)[0]) < count * events * EVENT_BYTES:
        raise BenchmarkError(f"the answers are too short for {events} events each:\n{said}")
    return (proxy.process.cpu_us() - before_us) / (count * events)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    build(*PROGRAMS)
    table = Table()
    with processes() as group:
        setup = Setup(group, start_origin(group, gap_us=25))
        proxies = {"grapevine": setup.grapevine(), "HAProxy": setup.haproxy()}
        whole = write_chat(group.folder / "whole.json")
        streamed = write_chat(group.folder / "streamed.json", stream=True, max_tokens=EVENTS)
        for _ in rounds(options.rounds):
            for protocol in PROTOCOLS:
                for name, proxy in proxies.items():
                    table.add(f"{protocol} 2 KB request, CPU us", name, cpu_us_each(proxy, protocol, whole, REQUESTS))
                    event_us = cpu_us_each(proxy, protocol, streamed, STREAMS, EVENTS)
                    table.add(f"{protocol} streamed event, CPU us", name, event_us)
    print(f"{machine()}\n{haproxy_version()}; medians of {options.rounds} rounds")
    table.print("HAProxy")


if __name__ == "__main__":
    run(main)
