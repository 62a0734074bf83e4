"""tools/bench token-limits [--only minutes,cpu,instructions] [--seconds N] [--requests N]
    how closely three nodes keep a tenant's token limit, and what a request of such a tenant costs

`minutes`: the tenant asks for some four times its limit, with prompts of 100 to 100,000 tokens, and moves to another
node every 20 s. A prompt counts when it is sent, and its output evenly until its end.
Another tenant uses half of its limit.
`cpu`, `instructions`: one router gets requests of 2 KB with 32 tokens of output; each has a key. With `cpu` they come
over eight connections, and a token takes 1 ms. With `instructions` a whole answer arrives at once; that part needs
valgrind, and counts none of the kernel, which has most of the time.
"""

import argparse
import json
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

from launcher.cluster import start_engines
from launcher.process import Processes
from lib.proxies import Proxy, Setup
from lib.run import BIN, OTHER_CORE, BenchmarkError, ask, build, in_turns, machine, output_of, processes, run
from lib.table import Table

LIMIT = 1_000_000
PATH = "/v1/chat/completions"
KEYS = ("--api-key=sk-none", "--tenant-api-keys=free:sk-free", "--tenant-api-keys=acme:sk-acme")
CONNECTIONS = 8
SENDERS = {"grapevine": "sk-acme", "no tenant": "sk-none", "no limit": "sk-free"}


def body_of(prompt: int, output: int, **more: object) -> str:
    messages = [{"role": "user", "content": "vine" * prompt}]
    return json.dumps({"model": "mock-model", "messages": messages, "max_tokens": output, "ignore_eos": True, **more})


def start_engine(group: Processes, *flags: str) -> Setup:
    return Setup(group, start_engines(group, *flags, cores={OTHER_CORE}))


def measure_minutes(seconds: int) -> Table:
    draw = random.Random(1)
    spent: list[tuple[float, float]] = []  # time, tokens

    def send(port: int, prompt: int, output: int) -> None:
        began = time.monotonic()
        if answer := ask(port, PATH, body_of(prompt, output), "sk-acme"):
            usage, took = json.loads(answer)["usage"], time.monotonic() - began
            spent.append((began, usage["prompt_tokens"]))
            spent.extend((began + took * (i + 0.5) / 10, usage["completion_tokens"] / 10) for i in range(10))

    with processes() as group, ThreadPoolExecutor(200) as pool:
        setup = start_engine(group, "--prefill-tps", "0", "--per-running-ms", "0")
        ports = [node.port for node in setup.cluster(3, *KEYS, f"--tenant-token-limit=*={LIMIT}")]
        start, others = time.monotonic(), []
        while (now := time.monotonic() - start) < seconds:
            pool.submit(send, ports[int(now / 20) % 3], int(100 * 1000 ** draw.random()), draw.randint(1, 1000))
            others.append(pool.submit(ask, draw.choice(ports), PATH, body_of(2000, 10), "sk-free"))
            time.sleep(0.25)
        pool.shutdown()
    minutes = [sum(tokens for at, tokens in spent if 0 <= at - start - first < 60) for first in range(seconds - 59)]
    table = Table()
    table.add("the highest minute, % of the limit", "grapevine", 100 * max(minutes) / LIMIT)
    table.add("the mean minute, % of the limit", "grapevine", 100 * sum(minutes) / len(minutes) / LIMIT)
    table.add("requests of the other tenant that failed", "grapevine", sum(one.result() is None for one in others))
    return table


def send_many(proxy: Proxy, key: str, is_streamed: bool, count: int) -> None:
    connection = HTTPConnection("127.0.0.1", proxy.port, timeout=60)
    headers = {"content-type": "application/json", "authorization": f"Bearer {key}"}
    body = body_of(500, 32, stream=is_streamed)
    for _ in range(count):
        connection.request("POST", PATH, body, headers)
        response = connection.getresponse()
        text = response.read()
        if response.status != 200:
            raise BenchmarkError(f"{response.status}: {text!r}")
    connection.close()


def measure_cost(requests: int, counts_instructions: bool) -> Table:
    table = Table()
    connections = 1 if counts_instructions else CONNECTIONS
    pace = ("--speed=0",) if counts_instructions else ("--prefill-tps=0", "--per-running-ms=0", "--decode-ms=1")
    with processes() as group, ThreadPoolExecutor(connections) as pool:
        valgrind = ("valgrind", "--tool=callgrind", f"--callgrind-out-file={group.folder}/callgrind.%p")
        command = (*(valgrind if counts_instructions else ()), BIN / "grapevine", *KEYS)
        proxy = start_engine(group, *pace).router(*command, "--tenant-token-limit=acme=1e12")

        def so_far() -> float:
            if not counts_instructions:
                return proxy.process.cpu_us()
            output_of("callgrind_control", "--dump", proxy.process.pid)
            dumps = group.folder.glob("callgrind.*.*")
            return sum(int(count) for dump in dumps for count in re.findall(r"(?m)^totals: (\d+)", dump.read_text()))

        def send(name: str, is_streamed: bool, count: int) -> None:
            sent = [pool.submit(send_many, proxy, SENDERS[name], is_streamed, count) for _ in range(connections)]
            for one in sent:
                one.result()

        count = max(1, requests // connections)
        for is_streamed in (False, True):
            row = f"{'instructions' if counts_instructions else 'µs'} of a {'stream' if is_streamed else 'request'}"
            for name in in_turns(SENDERS, 3 if counts_instructions else 21):
                send(name, is_streamed, 2)
                before = so_far()
                send(name, is_streamed, count)
                table.add(row, name, (so_far() - before) / (count * connections))
    return table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default="minutes,cpu")
    parser.add_argument("--seconds", type=int, default=180, choices=range(60, 3601), metavar="N")
    parser.add_argument("--requests", type=int, default=80)
    options = parser.parse_args()
    build("grapevine", "mockworker")
    print(machine())
    for part in options.only.split(","):
        if part == "minutes":
            measure_minutes(options.seconds).print()
        elif part in ("cpu", "instructions"):
            measure_cost(options.requests, part == "instructions").print("no tenant", "no limit")
        else:
            parser.error(f"--only: no part '{part}'")


if __name__ == "__main__":
    run(main)
