"""Runs inference-perf, and reads its report."""

import json
import time
from pathlib import Path
from typing import Any

from ...load_tool_setup import INFERENCE_PERF
from ..figures import Request
from .tool import Command, Job, Tool

TOKENS_PER_WORKER_S = 4000  # of output; a worker is one process

# The tool has no seed for its arrival times. This gives it one, so that all contenders get the same.
# Its report tokenizes every streamed chunk twice, which takes longer than the load unless the counts are cached.
_MAIN = """
import functools, itertools, inference_perf, numpy.random
from inference_perf.utils.custom_tokenizer import CustomTokenizer
CustomTokenizer.count_tokens = functools.lru_cache(16384)(CustomTokenizer.count_tokens)
seeds, new = itertools.count({seed} << 32), numpy.random.default_rng
numpy.random.default_rng = lambda seed=None: new(next(seeds) if seed is None else seed)
inference_perf.main_cli()
"""


def command(job: Job, shared_prefix: dict[str, int], seconds: float) -> Command:
    fields = {"request": False, "response": False, "info": False, "computed_metrics": True}
    config = {
        "api": {"type": "completion", "streaming": True},
        "data": {"type": "shared_prefix", "shared_prefix": shared_prefix | {"seed": job.text_seed}},
        "load": {
            "type": "poisson",
            "stages": [{"rate": job.load, "duration": max(1, round(seconds))}],
            "num_workers": 1 + int(job.load * shared_prefix["output_len"] / TOKENS_PER_WORKER_S),
            "worker_max_concurrency": 100_000,
            "worker_max_tcp_connections": 100_000,
            "request_timeout": job.timeout_s,
            "stage_teardown_grace_seconds": job.timeout_s,
            "base_seed": job.timing_seed,
        },
        "server": {"type": "vllm", "model_name": job.model, "base_url": job.url, "api_key": job.api_key or None},
        "tokenizer": {"pretrained_model_name_or_path": str(job.tokenizer)},
        "report": {"request_lifecycle": {"per_stage": False, "per_request": True, "per_request_fields": fields}},
        "storage": {"local_storage": {"path": str(job.folder / "out")}},
    }
    (job.folder / "config.yaml").write_text(json.dumps(config))
    return Command(["-c", _MAIN.format(seed=job.timing_seed), "--config_file", str(job.folder / "config.yaml")], {})


def _request(entry: dict[str, Any], epoch_s: float) -> Request:
    start_s, end_s = (entry[name] + epoch_s for name in ("start_time", "end_time"))
    values, error = (
        entry.get("computed_metrics", {}),
        ": ".join(filter(None, map(str, (entry["error"] or {}).values()))),
    )
    return Request.reported(start_s, end_s, values.get("time_to_first_token"), error, values.get("output_tokens") or 0)


def read(folder: Path) -> list[Request]:
    epoch_s = time.time() - time.perf_counter()  # the tool's clock is the same in all processes
    entries = json.loads((folder / "out/per_request_lifecycle_metrics.json").read_text())
    return [_request(entry, epoch_s) for entry in entries]


TOOL = Tool(INFERENCE_PERF, ("inference_perf.main", "transformers.models.auto.tokenization_auto"), read)
