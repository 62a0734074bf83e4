"""Runs SGLang's HTTP server on a simulated GPU. Engines are forked once this file has imported SGLang."""

from __future__ import annotations

import runpy
import tempfile
import warnings
from pathlib import Path
from unittest import mock

# SGLang can be imported only after this stand-in for its kernels, and warns that they are missing.
# ruff: noqa: E402
warnings.filterwarnings("ignore", module="sglang")
runpy.run_path(str(Path(__file__).parents[4] / "tests/engines/sglang_on_cpu/sitecustomize.py"))

from sglang.launch_server import run_server
from sglang.srt.arg_groups import memory_hook
from sglang.srt.distributed import bootstrap
from sglang.srt.entrypoints import http_server
from sglang.srt.managers import load_snapshot, tp_worker
from sglang.srt.managers.scheduler_components.idle_sleeper import IdleSleeper
from sglang.srt.server_args import prepare_server_args
from sglang.srt.utils import numa_utils

from launcher.loopback import free_port

from .profiles import Profile
from .sglang_worker import SimulatedRunner, SimulatedWorker
from .timeline import Board
from .totals_route import TotalsRoute

with mock.patch("pkgutil.iter_modules", return_value=[]):  # or each scheduler would import hundreds of models
    from sglang.srt.models.registry import ModelRegistry

H100_MIB = 81559
IDLE_POLL_MS = 20

# SGLang derives its defaults from the memory of the GPU. It would also bind each rank to cores of its own.
memory_hook.get_device_memory_capacity = lambda _: H100_MIB
bootstrap._init_cpu_threads_env = numa_utils.init_threads_binding = lambda **_: None
tp_worker.TpModelWorker = SimulatedWorker
# Without CUDA a fork is safe, and the schedulers inherit all this and their board by it.
mock.patch("multiprocessing.set_start_method").start()
# The totals go around all other middleware, so that they need no API key.
http_server.app.build_middleware_stack = lambda build=http_server.app.build_middleware_stack: TotalsRoute(build())


def serve(profile: Profile, model: Path, port: int, flags: list[str]) -> None:
    SimulatedRunner.board = TotalsRoute.board = Board(profile)
    ModelRegistry.models[profile.config["architectures"][0]] = object
    # A killed engine cannot remove its sockets and its shared memory.
    tempfile.tempdir = str(model.parent)
    load_snapshot.shm_path_for = lambda *_: f"{model.parent}/{port}.loads"
    own = [
        *("--model-path", str(model), "--served-model-name", profile.model, "--host", "127.0.0.1", "--port", str(port)),
        *("--device", "cpu", "--attention-backend", "torch_native", "--sleep-on-idle"),
        *("--kv-cache-dtype", "fp8_e4m3" if profile.kv_dtype == "fp8" else profile.kv_dtype),
    ]
    if profile.ranks > 1:
        own += ["--tp-size", str(profile.ranks), "--attn-dp-size", str(profile.ranks)]
        own += ["--dist-init-addr", f"127.0.0.1:{free_port(7)}"]
        # A request waits until all ranks are awake, and each would sleep for a second.
        IdleSleeper.maybe_sleep = lambda sleeper: sleeper.poller.poll(IDLE_POLL_MS)
    arguments = prepare_server_args(own + flags)
    if arguments.enable_hierarchical_cache:
        raise ValueError("SGLang's host tier is not simulated, and would take real memory; use vLLM's")
    run_server(arguments)
