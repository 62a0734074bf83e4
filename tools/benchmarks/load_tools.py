"""load-tools --trace FILE [--tools NAME...] [--routers NAME...] [--rounds N]
    aiperf with the Mooncake trace FILE, guidellm, and the benchmarks of vLLM and SGLang against four mock engines:
    behind three grapevine nodes, one SMG, and round robin. Installs 8 GB; a round takes a quarter of an hour.

Each run has new engines and routers. The tools' own reports stay in build/load-tools.
"""

import argparse
import json
import os
import random
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from statistics import mean, median
from typing import Any

from launcher.cluster import start_engines
from lib import load_tool_setup, routers
from lib.load_tool_setup import AIPERF, HOME, MULTI_TURN, SHARED, TOKENIZER
from lib.proxies import Setup
from lib.run import OTHER_CORE, BenchmarkError, ask, build, machine, processes, rounds, run
from lib.table import Table

ROUTERS = ("grapevine", "smg", "round-robin")
TOOL_TIMEOUT_S = 900
TRACE_REQUESTS = 600
TRACE_SPEEDUP = 4


@dataclass(frozen=True)
class Report:
    answered: int
    mean_ms: float  # to the first token, as the median
    median_ms: float


@dataclass(frozen=True)
class Job:
    url: str
    folder: Path
    trace: Path

    def call(self, program: Path, arguments: str) -> None:
        command = [str(program), *shlex.split(arguments)]
        print(shlex.join(command), file=sys.stderr)
        with (self.folder / "output.txt").open("w") as output:
            limited = ["timeout", str(TOOL_TIMEOUT_S), *command]
            done = subprocess.run(limited, cwd=self.folder, stdout=output, stderr=output, check=False)
        if done.returncode != 0:
            raise BenchmarkError(f"{program.name} ended with {done.returncode}; see {output.name}")

    def read(self, name: str) -> Any:
        return json.loads((self.folder / name).read_text())


def aiperf(job: Job) -> Report:
    """The trace is sped up here: aiperf's options for that refuse prompts that share a last, partial block."""
    with (job.folder / "trace.jsonl").open("w") as trace:
        for request in map(json.loads, job.trace.read_text().splitlines()[:TRACE_REQUESTS]):
            request |= {"timestamp": request["timestamp"] // TRACE_SPEEDUP, "output_length": 8}
            print(json.dumps(request), file=trace)
    job.call(
        AIPERF / "aiperf",
        f"""profile --url {job.url} --model mock-model --tokenizer openai-community/gpt2 --endpoint-type chat
        --streaming --input-file trace.jsonl --custom-dataset-type mooncake_trace --fixed-schedule
        --use-server-token-count --random-seed 1
        --workers-max 1 --record-processors 1 --no-gpu-telemetry --no-server-metrics --ui none --artifact-dir out""",
    )
    report = job.read("out/profile_export_aiperf.json")
    first = report["time_to_first_token"]
    return Report(report["request_count"]["avg"], first["avg"], first["p50"])


def guidellm(job: Job) -> Report:
    job.call(
        SHARED / "guidellm",
        f"""run --backend kind=openai_http,target={job.url} --tokenizer kind=huggingface_auto,model=./gpt2
        --data kind=synthetic_text,prefix_count=16,prefix_tokens=2048,prompt_tokens=128,output_tokens=32
        --profile kind=concurrent,streams=8 --constraint kind=max_requests,count=160
        --output kind=json,path=report.json""",
    )
    metrics = job.read("report.json")["benchmarks"][0]["metrics"]
    first = metrics["time_to_first_token_ms"]["successful"]
    return Report(metrics["request_totals"]["successful"], first["mean"], first["median"])


def vllm(job: Job) -> Report:
    """The benchmark's own example of conversations, from random words instead of a book that it would download."""
    words = [token[1:] for token in job.read("gpt2/vocab.json") if token[0] == "Ġ" and token[1:].encode().isalpha()]
    (job.folder / "pg1184.txt").write_text(" ".join(random.Random(1).choices(words, k=100_000)))
    shutil.copy(HOME / MULTI_TURN / "generate_multi_turn.json", job.folder)
    job.call(
        SHARED / "python",
        f"""{shlex.quote(str(HOME / MULTI_TURN))}/benchmark_serving_multi_turn.py --url {job.url} --model ./gpt2
        --served-model-name mock-model --input-file generate_multi_turn.json --num-clients 8
        --max-active-conversations 24 --no-early-stop --stats-json-output report.json""",
    )
    first = [request["ttft_ms"] for request in job.read("report.json")]
    return Report(len(first), mean(first), median(first))


def sglang(job: Job) -> Report:
    job.call(
        SHARED / "python",
        f"""-m sglang.bench_serving --backend sglang --base-url {job.url} --model mock-model --tokenizer ./gpt2
        --dataset-name generated-shared-prefix --gsp-num-groups 16 --gsp-prompts-per-group 10
        --gsp-system-prompt-len 2048 --gsp-question-len 128 --gsp-output-len 32 --request-rate 8 --flush-cache
        --output-file report.json""",
    )
    report = job.read("report.json")
    return Report(report["completed"], report["mean_ttft_ms"], report["median_ttft_ms"])


# With the flags of their engines. The trace has 40,000 prompt tokens a second before it is sped up.
TOOLS: dict[str, tuple[Callable[[Job], Report], str]] = {
    "aiperf": (aiperf, f"--prefill-tps 20000 --capacity-tokens 2000000 --speed {TRACE_SPEEDUP}"),
    "guidellm": (guidellm, ""),
    "vllm": (vllm, ""),
    "sglang": (sglang, ""),
}


def start_router(name: str, setup: Setup, smg: list[str]) -> int:
    """Returns the port for clients. HAProxy stands in for the DNS name of several nodes."""
    if name == "smg":
        return setup.peer(smg).port
    if name == "round-robin":
        return setup.haproxy().port
    return Setup(setup.group, [node.port for node in setup.cluster(3)]).haproxy().port


def measure(tool: str, router: str, smg: list[str], trace: Path) -> dict[str, float]:
    drive, engine_flags = TOOLS[tool]
    folder = Path("build/load-tools", f"{tool}-{router}").absolute()
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(TOKENIZER, folder / "gpt2")
    with processes() as group:
        flags = f"--count 4 {engine_flags}".split()
        engines = start_engines(group, *flags, cores={OTHER_CORE})
        port = start_router(router, Setup(group, engines), smg)
        report = drive(Job(f"http://127.0.0.1:{port}", folder, trace))
        stats = [json.loads(ask(engine, "/_mock/stats") or "") for engine in engines]
        shutil.copytree(group.folder, folder / "logs")
    cached, prompt, requests = ([one[name] for one in stats] for name in ("cached_tokens", "prompt_tokens", "requests"))
    return {
        "requests answered": report.answered,
        "prompt tokens cached, %": 100 * sum(cached) / sum(prompt),
        "requests at the busiest engine, %": 100 * max(requests) / sum(requests),
        "first token, mean, ms": report.mean_ms,
        "first token, median, ms": report.median_ms,
    }


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/bench load-tools", usage=__doc__)
    parser.add_argument("--trace", type=Path, default=Path())
    parser.add_argument("--tools", nargs="+", choices=TOOLS, default=list(TOOLS))
    parser.add_argument("--routers", nargs="+", choices=ROUTERS, default=ROUTERS)
    parser.add_argument("--rounds", type=int, default=1)
    options = parser.parse_args()
    if "aiperf" in options.tools and not options.trace.is_file():
        parser.error("aiperf needs --trace FILE: conversation_trace.jsonl of Mooncake's FAST'25 release")
    build("grapevine", "mockworker")
    load_tool_setup.install()
    smg = routers.install(next(router for router in routers.ROUTERS if router.package == "smg"))
    routers.isolate()
    os.environ["HF_HUB_OFFLINE"] = "1"
    print(machine())
    table = Table()
    for _ in rounds(options.rounds):
        for tool in options.tools:
            for router in options.routers:
                figures = measure(tool, router, smg, options.trace)
                print(tool, router, {row: round(value, 1) for row, value in figures.items()}, file=sys.stderr)
                for row, value in figures.items():
                    table.add(f"{tool}: {row}", router, value)
    table.print()


if __name__ == "__main__":
    run(main)
