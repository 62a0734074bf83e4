"""Runs aiperf, and reads its report."""

import json
from pathlib import Path
from typing import Any

from ...load_tool_setup import AIPERF
from ..figures import Request
from .tool import Command, Job, Tool

# Each of aiperf's services is a process, which would import its own modules.
_MODULES = (
    "cli cli_commands.profile cli_runner controller.system_controller dataset.dataset_manager timing.manager "
    "workers.worker workers.worker_manager records.records_manager records.record_processor_service"
)
_VARIABLES = {
    "AIPERF_DATASET_MMAP_CACHE_ENABLED": "false",  # every run has new prompts
    "AIPERF_DATASET_WEKA_PARALLEL_WORKERS": "1",
    "AIPERF_TOKENIZER_SKIP_PRELOAD": "true",
    "PYTHONPATH": str(Path(__file__).resolve().with_name("in_aiperf")),
}


def command(job: Job, flags: str, seed: int, input_file: Path | None = None) -> Command:
    workers = 1 if job.scale.output_shrink > 1 else job.scale.engines
    common = f"""--endpoint-type chat --streaming --use-server-token-count --extra-inputs ignore_eos:true
        --random-seed {seed} --request-timeout-seconds {job.timeout_s} --workers-max {workers} --record-processors 1
        --no-gpu-telemetry --no-server-metrics --ui none --prompt-corpus sonnet"""
    named = {"url": job.url, "model": job.model, "tokenizer": job.tokenizer, "artifact-dir": job.folder / "out"}
    named |= {"api-key": job.api_key, "input-file": input_file or ""}
    words = [*common.split(), *flags.split(), *(f"--{name}={value}" for name, value in named.items() if value)]
    # What it keeps in temporary files is then removed also after it was killed.
    return Command(["-c", "from aiperf.cli import app; app()", "profile", *words], {"TMPDIR": str(job.folder)})


def _request(record: dict[str, Any]) -> Request:
    start_s, end_s = (record["metadata"][f"request_{name}_ns"] / 1e9 for name in ("start", "end"))
    error, values = record.get("error"), {name: each["value"] for name, each in record["metrics"].items()}
    ttft_s = values["time_to_first_token"] / 1000 if "time_to_first_token" in values else None
    said = f"{error.get('type')}: {error.get('message')}" if error else ""
    return Request.reported(start_s, end_s, ttft_s, said, values.get("output_sequence_length", 0))


def read(folder: Path) -> list[Request]:
    records = map(json.loads, (folder / "out/profile_export.jsonl").read_bytes().splitlines())
    return [_request(record) for record in records if record["metadata"]["benchmark_phase"] == "profiling"]


TOOL = Tool(
    AIPERF, (*(f"aiperf.{name}" for name in _MODULES.split()), "aiperf_preload"), read, tuple(_VARIABLES.items())
)
