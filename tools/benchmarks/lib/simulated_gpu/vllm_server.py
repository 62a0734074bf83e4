"""Runs vLLM's API server on a simulated GPU. Engines are forked once this file has imported vLLM."""

from __future__ import annotations

import importlib
import sys
from pathlib import Path

from vllm.entrypoints.launchers.api_server import entry
from vllm.platforms.cpu import CpuPlatform
from vllm.utils import system_utils

from .executor import SimulatedGpu
from .profiles import Profile
from .timeline import Board
from .totals_route import TotalsRoute

# vLLM's own defaults on an H100, which it would lower for a CPU.
H100_FLAGS = ["--block-size", "16", "--max-num-seqs", "1024", "--max-num-batched-tokens", "8192"]

for module in ("vllm.v1.engine.async_llm", "vllm.v1.engine.core", "vllm.v1.core.sched.async_scheduler"):
    importlib.import_module(module)
# This hook would change further defaults for a CPU. Above all, it turns off asynchronous scheduling.
CpuPlatform.check_and_update_config = classmethod(lambda cls, config: None)
# Without CUDA a fork is safe, and the ranks inherit their board by it.
system_utils.cuda_is_in_bad_fork = lambda: False


def serve(profile: Profile, model: Path, port: int, flags: list[str]) -> None:
    SimulatedGpu.board = TotalsRoute.board = Board(profile)
    sys.argv[1:] = [
        *("--model", str(model), "--served-model-name", profile.model, "--host", "127.0.0.1", "--port", str(port)),
        *("--distributed-executor-backend", f"{SimulatedGpu.__module__}.{SimulatedGpu.__name__}", "--enforce-eager"),
        *("--middleware", f"{TotalsRoute.__module__}.{TotalsRoute.__name__}"),
        *("--kv-cache-dtype", profile.kv_dtype, *H100_FLAGS),
    ]
    if profile.ranks > 1:
        sys.argv += ["--data-parallel-size", str(profile.ranks), "--data-parallel-address", "127.0.0.1"]
        sys.argv += ["--enable-expert-parallel", "--api-server-count", "1"]
    if "mamba_ssm_dtype" in profile.config:
        sys.argv += ["--mamba-ssm-cache-dtype", profile.config["mamba_ssm_dtype"]]
    sys.argv += flags
    entry.main()
