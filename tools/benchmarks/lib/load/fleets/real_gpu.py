"""One vLLM on a GPU of this machine. Its model has random weights, so that nothing has to be downloaded."""

import importlib.metadata
import json
import os
import sys
from dataclasses import dataclass
from pathlib import Path

from launcher.cluster import Node
from launcher.loopback import free_port, responds, url_of
from launcher.process import NotReadyError, Processes, wait_for

from ...run import BenchmarkError, output_of
from ...simulated_gpu.model import CONTEXT_TOKENS, make_word_tokenizer, write_model
from ..engine_times import Times, compare_times
from ..point import Point
from ..scale import Scale
from ..site import Site
from .dynamo_worker import BLOCK_TOKENS
from .engines import Engines
from .fleet import Fleet

MODEL = "Qwen3-4B"
CONFIG = {
    "architectures": ["Qwen3ForCausalLM"],
    "model_type": "qwen3",
    "hidden_size": 2560,
    "intermediate_size": 9728,
    "num_hidden_layers": 36,
    "num_attention_heads": 32,
    "num_key_value_heads": 8,
    "head_dim": 128,
    "tie_word_embeddings": True,
}
VOCABULARY_TOKENS = 151_936
TOKEN_BYTES = 2 * 36 * 8 * 128 * 2  # a key and a value in bfloat16, for each layer and head
# The load follows the size of the cache, so that is fixed before vLLM starts. It gets what is left of this share of the
# memory beside the weights and the activations, in steps that give all GPUs of one type the same size.
MEMORY_SHARE, OTHER_BYTES, STEP_TOKENS = 0.9, 14 * 10**9, 25_600
START_S = 900
VARIABLES = {
    "HF_HUB_OFFLINE": "1",
    "VLLM_NO_USAGE_STATS": "1",
    "VLLM_HOST_IP": "127.0.0.1",
    "GLOO_SOCKET_IFNAME": "lo",
    # These two would compile or download kernels.
    "VLLM_USE_FLASHINFER_SAMPLER": "0",
    "VLLM_USE_DEEP_GEMM": "0",
}


@dataclass
class RealGpu(Fleet):
    gpu: str
    memory_mib: int
    vllm: str  # its version
    logs: Path

    is_kept = True

    def __post_init__(self) -> None:
        self.name = f"vllm-{self.gpu.lower().replace(' ', '-')}"
        self.title = f"vLLM {self.vllm} on one {self.gpu}, with random weights in the shape of {MODEL}"
        free_bytes = self.memory_mib * 2**20 * MEMORY_SHARE - OTHER_BYTES
        self.kv_tokens = int(free_bytes / TOKEN_BYTES / STEP_TOKENS) * STEP_TOKENS
        if self.kv_tokens < CONTEXT_TOKENS:
            raise BenchmarkError(f"the {self.gpu} has {self.memory_mib} MiB, and these agents need a GPU with 64 GB")

    @staticmethod
    def of_this_machine(logs: Path) -> "RealGpu":
        try:
            vllm = importlib.metadata.version("vllm")
        except importlib.metadata.PackageNotFoundError:
            raise BenchmarkError("this Python has no vLLM. Start the script `run` of a bundle instead.") from None
        first = os.environ.get("CUDA_VISIBLE_DEVICES", "0").partition(",")[0]
        try:
            line = output_of("nvidia-smi", f"--id={first}", "--query-gpu=name,memory.total", "--format=csv,noheader")
        except OSError as error:
            raise BenchmarkError(f"cannot run nvidia-smi: {error}. This benchmark needs a GPU of NVIDIA.") from error
        gpu, _, memory = line.rpartition(",")
        return RealGpu(gpu, int(memory.split()[0]), vllm, logs)

    def scale(self, workload: str) -> Scale:
        """No load depends on the speed, which is unknown until the engine runs."""
        return Scale(1, self.kv_tokens, 0, CONTEXT_TOKENS)

    def start(self, site: Site, group: Processes, point: Point) -> Engines:
        model, port, events = site.scratch / MODEL, free_port(), f"ipc://{site.scratch}/events.socket"
        write_model(model, CONFIG, make_word_tokenizer(VOCABULARY_TOKENS))
        self.logs.mkdir(parents=True, exist_ok=True)
        group.folder = self.logs
        group.environment |= VARIABLES
        program = group.start(
            *(sys.executable, "-m", "vllm.entrypoints.openai.api_server", "--host", "127.0.0.1", "--port", port),
            *("--model", model, "--served-model-name", MODEL, "--load-format", "dummy"),
            *("--attention-backend", "FLASH_ATTN", "--num-gpu-blocks-override", self.kv_tokens // BLOCK_TOKENS),
            *("--kv-events-config", json.dumps({"enable_kv_cache_events": True, "endpoint": events})),  # for Dynamo
            name="vllm",
        )
        try:
            program.wait_until(lambda: site.stopping.is_set() or responds(port, "/health"), START_S)
        except NotReadyError as error:
            raise BenchmarkError(f"vLLM did not start. Its log is {program.log}.") from error
        return Engines([url_of(port)], model=MODEL, tokenizer=model, kv_tokens=self.kv_tokens, events=[events])

    def settle(self, site: Site, engines: Engines) -> None:
        wait_for("the end of the engine's earlier requests", lambda: site.stopping.is_set() or engines.is_idle())

    def compare_times(self, site: Site, engines: Engines, node: Node) -> Times:
        self.settle(site, engines)
        return compare_times(engines, node)
