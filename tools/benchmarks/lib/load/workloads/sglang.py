"""Runs SGLang's benchmark, and reads its report."""

import json
from pathlib import Path

from ...load_tool_setup import SGLANG
from ..figures import Request
from .tool import Command, Job, Tool

# Its --seed sets the text through `random`, and the arrival times through numpy. This gives the times their own seed.
_MAIN = """
import numpy.random, sglang.benchmark.server_traffic as benchmark
set_seed = numpy.random.seed
numpy.random.seed = lambda _: set_seed({seed})
benchmark.cli_main()
"""


def command(job: Job, flags: str) -> Command:
    """The backend "vllm" is /v1/completions, which every engine and router has. SMG refuses its `best_of`."""
    common = f"""--backend vllm --request-rate {job.load} --seed {job.text_seed} --warmup-requests 0
        --ready-check-timeout-sec 0 --disable-tqdm --output-details --extra-request-body {{"best_of":null}}"""
    named = {
        "base-url": job.url,
        "model": job.model,
        "tokenizer": job.tokenizer,
        "output-file": job.folder / "out.json",
    }
    words = [*common.split(), *flags.split(), *(f"--{name}={value}" for name, value in named.items())]
    # It keeps the prompts of each seed under HOME.
    variables = {"HOME": str(job.folder), "OPENAI_API_KEY": job.api_key, "API_KEY": ""}
    return Command(["-c", _MAIN.format(seed=job.timing_seed), *words], variables)


def read(folder: Path) -> list[Request]:
    """The report has no times of sending, so each request is given the whole duration."""
    report = json.loads((folder / "out.json").read_text())
    end_s = (folder / "out.json").stat().st_mtime
    start_s = end_s - report["duration"]
    return [
        Request.reported(start_s, end_s, ttft_s or None, error.strip().rpartition("\n")[2], tokens)
        for ttft_s, error, tokens in zip(report["ttfts"], report["errors"], report["output_lens"], strict=True)
    ]


TOOL = Tool(SGLANG, ("sglang.benchmark.server_traffic", "transformers.models.auto.tokenization_auto"), read)
