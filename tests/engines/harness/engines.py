"""How each kind of engine is started on a CPU. Options that a caller adds override the ones here."""

from __future__ import annotations

import ctypes.util
import json
import os
import random
import re
import signal
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO

from harness import client
from harness.model import download_trained
from launcher.forked import ForkServer
from launcher.loopback import GIVEN_PORTS, bound_port, free_port, responds, url_of
from launcher.process import Child, NotReadyError, Program

START_S = 1200.0
MODEL = "tiny"  # the name under which every model is served

Environment = dict[str, str]

PYTHON = {
    "OMP_NUM_THREADS": "1",
    "HF_HUB_OFFLINE": "1",
    "PYTHONUNBUFFERED": "1",
    "PYTHONDONTWRITEBYTECODE": "",  # without bytecode, imports take more than twice as long
    "TORCHDYNAMO_DISABLE": "1",  # even an eager engine compiles some functions, which stalls it for 20 s
}
VLLM_FOLDER = os.environ.get("GV_VLLM", "vllm")  # in the cache; `run --newest-vllm` sets it
IS_NEWEST_VLLM = VLLM_FOLDER == "vllm-newest"
VLLM_ON_CPU = Path(__file__).resolve().parents[1] / "vllm_on_cpu"
VLLM = PYTHON | {
    "PYTHONPATH": str(VLLM_ON_CPU) if IS_NEWEST_VLLM else "",
    "VLLM_TARGET_DEVICE": "cpu",
    "VLLM_CPU_KVCACHE_SPACE": "1",
    "VLLM_CPU_OMP_THREADS_BIND": "nobind",
    "VLLM_ALLOW_RUNTIME_LORA_UPDATING": "1",
    "VLLM_HOST_IP": "127.0.0.1",
    "VLLM_NO_USAGE_STATS": "1",
}
VLLM_IMPORTS = [
    "vllm.entrypoints.launchers.api_server.entry",
    "vllm.v1.engine.async_llm",
    "vllm.v1.executor.multiproc_executor",
    "vllm.v1.worker.cpu_worker",
    "vllm.model_executor.models.llama",
]
SGLANG = PYTHON | {
    "PYTHONPATH": str(Path(__file__).resolve().parents[1] / "sglang_on_cpu"),
    "SGLANG_USE_CPU_ENGINE": "1",
    "SGLANG_EXTERNAL_MODEL_PACKAGE": "cpu_models",
    "SGLANG_HOST_IP": "127.0.0.1",
    "MOONCAKE_PROTOCOL": "tcp",
    "MC_FORCE_TCP": "1",
}
SGLANG_PACKAGES = "sglang/venv/lib/*/site-packages"  # in the cache
SGLANG_IMPORTS = ["sglang.srt.entrypoints.http_server", "sglang.srt.models.registry"]
# Options of sglang(). The host tier is three times as large as the first.
HICACHE = (
    *("--enable-hierarchical-cache", "--hicache-ratio", "3", "--hicache-io-backend", "direct"),
    *("--hicache-mem-layout", "layer_first", "--page-size", "16"),
)
# Options of llama(). With a cache of 16-bit numbers, what else is in a batch changes the choice between close tokens.
EXACT_LLAMA = ("--cache-type-k", "f32", "--cache-type-v", "f32", "--flash-attn", "off")
DECODE_CACHE = "--disaggregation-decode-enable-radix-cache"


@dataclass
class Setup:
    """Where things are."""

    cache: Path  # installed engines
    programs: Path  # grapevine and mockworker
    logs: Path
    before: Path | None = None  # grapevine of another version
    linger_s: float | None = 0  # how long fork servers outlive the run; None starts engines without them

    @property
    def models(self) -> Path:
        """What model.write_all() wrote."""
        return self.logs / "models"


class NotInstalledError(Exception):
    """An optional engine is missing, so its tests are skipped."""


class Engine(Program):
    """An engine on a port of its own, which it keeps when it is started again."""

    kind = ""
    ready_path = "/health"
    bootstrap_port = 0  # of an SGLang for prefill
    peer_port = 0  # of a vLLM from which others pull prefixes
    fork_server: ForkServer | None = None  # for a command with `python -m`
    sidecar: Program | None = None  # starts and stops with the engine

    def __init__(self, name: str, port: int, command: list[str], log: Path, environment: Environment) -> None:
        super().__init__(name, command, log, os.environ | environment)
        self.port = port
        self.url = url_of(port)

    def spawn(self, log: IO[bytes]) -> Child:
        if self.fork_server is None:
            return super().spawn(log)
        return self.fork_server.start(self.command[self.command.index("-m") :], self.environment, log.fileno())

    def start(self) -> None:
        if self.sidecar:
            self.sidecar.start()
        super().start()

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        super().stop(number)
        if self.peer_port and self.log.exists():  # a killed vLLM leaves its host tier in memory
            for path in re.findall(r"/dev/shm/vllm_offload_[\w-]+\.mmap", self.text()):
                Path(path).unlink(missing_ok=True)
        if self.sidecar:
            self.sidecar.stop(number)

    def wait(self) -> None:
        self.wait_until(lambda: responds(self.port, self.ready_path), START_S)

    def wait_until_ended(self, seconds: float = 300) -> float:
        """vLLM can wait forever for tasks of its own, after all connections have closed. Kubernetes then kills it,
        and so does this. An engine that still waits for a router's connection is a failure."""
        try:
            return super().wait_until_ended(seconds)
        except NotReadyError:
            if b"Waiting for background tasks" not in self.log.read_bytes().rpartition(b"Started server process")[2]:
                raise
            self.stop(signal.SIGKILL)
            return seconds

    def restart(self) -> None:
        """End what is left of it, start it, and wait until it is ready."""
        self.stop()
        self.start()
        self.wait()


def ports_of_ranks(count: int) -> int:
    """The first of `count` free ports in a row, below those that a connection could take while the engine restarts."""
    end = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text(encoding="utf-8").split()[0])
    for first in random.sample(range(1024, end - count), k=min(1000, end - count - 1024)):
        ports = range(first, first + count)
        if GIVEN_PORTS.isdisjoint(ports) and all(map(bound_port, ports)):
            GIVEN_PORTS.update(ports)
            return first
    raise NotReadyError(f"no {count} free ports in a row")


def python_engine(setup: Setup, kind: str, name: str, arguments: list[str], more: Environment | None) -> Engine:
    """`python -m` with `arguments`, forked from the server of its kind."""
    if kind == "vllm":
        python, imports = setup.cache / VLLM_FOLDER / "bin/python", VLLM_IMPORTS
        environment = VLLM | {"VLLM_CACHE_ROOT": str(setup.cache / VLLM_FOLDER / "cache")}
    else:
        python, imports = setup.cache / "sglang/venv/bin/python", SGLANG_IMPORTS
        environment = SGLANG | {"PYTHONPYCACHEPREFIX": str(setup.cache / "sglang/bytecode")}  # none in this tree
    port = free_port()
    command = ["nice", str(python), "-W", "ignore", "-m", *arguments, "--host", "127.0.0.1", "--port", str(port)]
    engine = Engine(name, port, command, setup.logs / f"{name}.log", environment | (more or {}))
    engine.kind = kind
    if setup.linger_s is not None:
        engine.fork_server = ForkServer(python, imports, environment, setup.cache, setup.linger_s)
    return engine


def vllm(
    setup: Setup,
    name: str,
    *options: str,
    served: str = MODEL,
    model: Path | None = None,
    environment: Environment | None = None,
) -> Engine:
    """A vLLM on one thread: 16 requests at a time, blocks of 32 tokens (the smallest on a CPU)."""
    arguments = [
        *("vllm.entrypoints.openai.api_server", "--model", str(model or setup.models / "llama")),
        *("--served-model-name", served, "--dtype", "float32", "--enforce-eager", "--max-model-len", "8192"),
        *("--max-num-seqs", "16", "--block-size", "32", "--enable-prompt-tokens-details", *options),
        *(["--enable-prompt-token-ids"] if IS_NEWEST_VLLM else []),
    ]
    return python_engine(setup, "vllm", name, arguments, environment)


def sglang(
    setup: Setup,
    name: str,
    *options: str,
    served: str = MODEL,
    model: Path | None = None,
    environment: Environment | None = None,
) -> Engine:
    """An SGLang on one thread: 32 requests at a time, and 8,192 tokens of cache in pages of one token."""
    arguments = [
        *("sglang.launch_server", "--model-path", str(model or setup.models / "llama")),
        *("--served-model-name", served, "--device", "cpu", "--dtype", "float32"),
        *("--attention-backend", "torch_native", "--disable-overlap-schedule", "--sleep-on-idle"),
        *("--disaggregation-decode-retraction-backup", "cpu_tensor", "--max-total-tokens", "8192"),
        *("--max-running-requests", "32", "--enable-cache-report", "--enable-metrics", *options),
    ]
    return python_engine(setup, "sglang", name, arguments, environment)


def vllm_trained(setup: Setup, name: str, *options: str) -> Engine:
    """It serves the trained model, which is downloaded if it is missing."""
    return vllm(setup, name, *options, model=download_trained(setup.cache))


def vllm_hybrid(setup: Setup, name: str, *options: str) -> Engine:
    """It serves the hybrid model, for which it chooses the size of blocks. Its CPU kernels take only bfloat16."""
    engine = vllm(setup, name, "--dtype", "bfloat16", *options, model=setup.models / "hybrid")
    add_modules(engine, setup.cache.glob(f"{SGLANG_PACKAGES}/torchvision*"))  # vLLM's Qwen3.5 imports it
    return engine


def add_modules(engine: Engine, modules: Iterable[Path]) -> None:
    """Let a vLLM import these files and folders. The shared fork server has found them missing, so it gets its own."""
    folder = engine.log.with_name(f"{engine.name}-packages")
    folder.mkdir(exist_ok=True)
    for module in modules:
        (folder / module.name).symlink_to(module)
    engine.environment["PYTHONPATH"] = os.pathsep.join(filter(None, [VLLM["PYTHONPATH"], str(folder)]))
    if shared := engine.fork_server:
        environment = shared.environment | {"PYTHONPATH": engine.environment["PYTHONPATH"]}
        engine.fork_server = replace(shared, environment=environment, folder=engine.log.parent, linger_s=0)


def vllm_store(setup: Setup, name: str, *options: str) -> Engine:
    """It also keeps its KV cache in 1 GiB of Mooncake's store."""
    master = setup.cache / "mooncake/mooncake/mooncake_master"
    if not master.exists():
        raise NotInstalledError("Mooncake is not installed: run tests/engines/run --install-only")
    port = free_port()
    store = {
        "master_server_address": f"127.0.0.1:{port}",
        "metadata_server": "P2PHANDSHAKE",
        "protocol": "tcp",
        "global_segment_size": "1gb",
        "local_buffer_size": "64mb",
    }
    config = setup.logs / f"{name}.json"
    config.write_text(json.dumps(store), encoding="utf-8")
    connector = {"kv_connector": "MooncakeStoreConnector", "kv_connector_module_path": "cpu_store"}
    own = ("--kv-transfer-config", json.dumps(connector | {"kv_role": "kv_both"}))
    engine = vllm(setup, name, *own, *options, environment={"MOONCAKE_CONFIG_PATH": str(config), "MC_FORCE_TCP": "1"})
    add_modules(engine, [VLLM_ON_CPU / "cpu_store.py", *setup.cache.glob("mooncake/mooncake*")])
    addresses = f"--rpc_address 127.0.0.1 --rpc_port {port} --metrics_host 127.0.0.1 --metrics_port {free_port()}"
    engine.sidecar = Program("mooncake", [str(master), *addresses.split()], setup.logs / f"{name}-master.log", {})
    return engine


def vllm_nixl(setup: Setup, name: str, *options: str, on_failure: str = "fail") -> Engine:
    """It prefills or decodes with the NixlConnector, over TCP. A second rank takes the next port."""
    connector = {"kv_connector": "NixlConnector", "kv_role": "kv_both", "kv_buffer_device": "cpu"}
    config = json.dumps(connector | {"kv_load_failure_policy": on_failure})
    address = {"VLLM_NIXL_SIDE_CHANNEL_HOST": "127.0.0.1", "VLLM_NIXL_SIDE_CHANNEL_PORT": str(ports_of_ranks(2))}
    engine = vllm(setup, name, "--kv-transfer-config", config, *options, environment=address)
    use_nixl(setup, engine, VLLM["PYTHONPATH"])
    return engine


def use_nixl(setup: Setup, engine: Engine, path: str) -> None:
    """Put NIXL behind `path` on the Python path of a vLLM, and keep its traffic on the loopback device."""
    paths = os.pathsep.join(filter(None, [path, str(setup.cache / "nixl")]))
    nixl = {"PYTHONPATH": paths, "UCX_TLS": "tcp", "UCX_NET_DEVICES": "lo"}
    engine.environment |= nixl
    if shared := engine.fork_server:
        engine.fork_server = replace(shared, environment=shared.environment | nixl)


def vllm_peer(setup: Setup, name: str, *options: str) -> Engine:
    """It offloads its KV cache to 128 MiB of host memory, from which peers pull with NIXL over TCP."""
    if not IS_NEWEST_VLLM:
        raise NotInstalledError("pulls from a peer need --newest-vllm")
    tiers = {"spec_name": "TieringOffloadingSpec", "cpu_bytes_to_use": 2**27, "secondary_tiers": [{"type": "p2p"}]}
    tiers["offload_prompt_only"] = False
    connector = {"kv_connector": "OffloadingConnector", "kv_connector_module_path": "cpu_offload", "kv_role": "kv_both"}
    config = json.dumps(connector | {"kv_connector_extra_config": tiers})
    port = free_port()
    address = {"VLLM_P2P_SIDE_CHANNEL_HOST": "127.0.0.1", "VLLM_P2P_SIDE_CHANNEL_PORT": str(port)}
    engine = vllm(setup, name, "--kv-transfer-config", config, *options, environment=address)
    engine.peer_port = port
    use_nixl(setup, engine, str(VLLM_ON_CPU))
    return engine


def reciter_options(setup: Setup, template: str, json_parser: str) -> list[str]:
    calls = ["--tool-call-parser", "qwen3_coder" if template == "xml" else json_parser]
    reasoning = [] if template == "thoughtless" else ["--reasoning-parser", "qwen3"]
    return ["--chat-template", str(setup.models / "reciter" / f"{template}.jinja"), *reasoning, *calls]


def vllm_reciter(setup: Setup, name: str, *options: str, template: str = "plain", stores: bool = False) -> Engine:
    """It serves the model that reasons and calls tools. It may store responses."""
    own = (*reciter_options(setup, template, "hermes"), "--enable-auto-tool-choice")
    environment = {"VLLM_ENABLE_RESPONSES_API_STORE": "1"} if stores else {}
    return vllm(setup, name, *own, *options, model=setup.models / "reciter", environment=environment)


def vllm_seeing(setup: Setup, name: str) -> Engine:
    """The same with images. That needs torchvision, which it borrows from SGLang, whose torch is the same."""
    engine = vllm_reciter(setup, name, "--model", str(setup.models / "reciter/seeing"))
    add_modules(engine, setup.cache.glob(f"{SGLANG_PACKAGES}/torchvision*"))
    return engine


def sglang_reciter(setup: Setup, name: str, *options: str, template: str = "plain", stores: bool = False) -> Engine:
    """It serves the model that reasons and calls tools. It may store responses."""
    own = reciter_options(setup, template, "qwen")
    own += ["--enable-response-store"] if stores else []
    return sglang(setup, name, *own, *options, model=setup.models / "reciter")


def sglang_prefill(setup: Setup, name: str, *options: str, model: Path | None = None) -> Engine:
    """It sends the KV cache with Mooncake over TCP."""
    if ctypes.util.find_library("ibverbs") is None:
        raise NotReadyError("an SGLang pair needs libibverbs, even over TCP: install the package libibverbs1")
    port = free_port()
    mode = ("--disaggregation-mode", "prefill", "--disaggregation-bootstrap-port", str(port))
    engine = sglang(setup, name, *mode, *options, model=model)
    engine.bootstrap_port = port
    return engine


def sglang_decode(setup: Setup, name: str, *options: str, model: Path | None = None) -> Engine:
    """It has no prefix cache, unless DECODE_CACHE is among the options."""
    return sglang(setup, name, "--disaggregation-mode", "decode", *options, model=model)


def sglang_reciter_pair(setup: Setup) -> list[Engine]:
    """An engine for prefill and one for decode, with the model that reasons."""
    own, model = reciter_options(setup, "plain", "qwen"), setup.models / "reciter"
    starters = {"prefill": sglang_prefill, "decode": sglang_decode}
    return [start(setup, f"sglang-reciter-{role}", *own, model=model) for role, start in starters.items()]


def with_ranks(engine: Engine, count: int = 2) -> Engine:
    """Give a vLLM or SGLang so many data-parallel ranks from its next start on."""
    flag = "--dp-size" if engine.kind == "sglang" else "--data-parallel-size"
    if flag not in engine.command:
        engine.command += [flag, ""]
    engine.command[engine.command.index(flag) + 1] = str(count)
    if engine.kind == "sglang":  # it wants a core named for each
        engine.environment["SGLANG_CPU_OMP_THREADS_BIND"] = "|".join(str(rank % 2) for rank in range(count))
    elif IS_NEWEST_VLLM:  # it wants a NUMA node for each
        engine.environment |= {
            "VLLM_CPU_SIM_MULTI_NUMA": "1",
            "VLLM_CPU_OMP_THREADS_BIND": "auto",
            "VLLM_CPU_NUM_OF_RESERVED_CPU": "0",
        }
    return engine


def sglang_ranks(setup: Setup, name: str, *options: str) -> Engine:
    return with_ranks(sglang(setup, name, *options))


def vllm_ranks(setup: Setup, name: str, *options: str) -> Engine:
    return with_ranks(vllm(setup, name, *options))


def vllm_experts(setup: Setup, name: str, *options: str) -> Engine:
    """Two ranks that share the experts of their model, and therefore step together."""
    if not IS_NEWEST_VLLM:
        raise NotInstalledError("ranks that share experts need --newest-vllm")
    return with_ranks(vllm(setup, name, *options, model=setup.models / "experts"))


def sglang_events(ranks: int = 1) -> list[str]:
    """Options of an SGLang that publishes its KV cache events. Each rank takes the next ports."""
    ports = {name: f"tcp://*:{ports_of_ranks(ranks)}" for name in ("endpoint", "replay_endpoint")}
    return ["--kv-events-config", json.dumps({"publisher": "zmq"} | ports)]


def llama(setup: Setup, name: str, *options: str, model: Path | None = None) -> Engine:
    """A llama.cpp with 4 slots."""
    port = free_port()
    command = [
        *("nice", str(setup.cache / "llama.cpp/bin/llama-server"), "--model", str(model or setup.models / "tiny.gguf")),
        *("--host", "127.0.0.1", "--port", str(port), "--alias", MODEL, "--threads", "1"),
        *("--parallel", "4", "--ctx-size", "16384", "--metrics", "--jinja", *options),
    ]
    engine = Engine(name, port, command, setup.logs / f"{name}.log", {"OMP_NUM_THREADS": "1"})
    engine.kind = "llama"
    return engine


def llama_router(setup: Setup, name: str, presets: Path, *options: str) -> Engine:
    """A llama.cpp in router mode, which starts a server for each model in the file `presets`."""
    engine = llama(setup, name, "--models-preset", str(presets), *options)
    for flag in ("--model", "--alias"):
        at = engine.command.index(flag)
        del engine.command[at : at + 2]
    return engine


def llama_reciter(setup: Setup, name: str, *options: str) -> Engine:
    """It serves the model that reasons and calls tools."""
    folder = setup.models / "reciter"
    own = ("--chat-template-file", str(folder / "plain.jinja"), *EXACT_LLAMA)
    return llama(setup, name, *own, *options, model=folder / "reciter.gguf")


class Ollama(Engine):
    """It starts without a model, and is given one when it answers."""

    kind = "ollama"
    ready_path = "/api/version"

    def wait(self) -> None:
        super().wait()
        if client.ask(self.port, "/api/tags").json()["models"]:
            return
        command = [self.command[1], "create", MODEL, "--file", f"{self.environment['HOME']}/Modelfile"]
        created = subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False)
        if created.returncode != 0:
            raise NotReadyError(f"{self.name} does not take the model:\n{created.stderr[-2000:]}")


def ollama(setup: Setup, name: str, environment: Environment | None = None) -> Engine:
    """An Ollama with 4 slots, which lists its model as `tiny:latest`. It has variables instead of options."""
    port = free_port()
    home = setup.logs / name
    home.mkdir(exist_ok=True)
    (home / "Modelfile").write_text(f"FROM {setup.models / 'tiny.gguf'}\nPARAMETER num_thread 1\n", encoding="utf-8")
    own = {
        "HOME": str(home),
        "OLLAMA_MODELS": str(home / "models"),
        "OLLAMA_HOST": f"127.0.0.1:{port}",
        "OLLAMA_NUM_PARALLEL": "4",
        "OLLAMA_NO_CLOUD": "1",
    }
    command = ["nice", str(setup.cache / "ollama/bin/ollama"), "serve"]
    return Ollama(name, port, command, setup.logs / f"{name}.log", own | (environment or {}))


def version(setup: Setup, kind: str) -> str:
    """The name and version of an installed engine. conda-forge's llama.cpp does not know its own: so ask packages."""
    name, package = {
        "vllm": ("vLLM ", f"{VLLM_FOLDER}/lib/*/site-packages/vllm*.dist-info"),
        "sglang": ("SGLang ", "sglang/venv/lib/*/site-packages/sglang-*.dist-info"),
        "llama": ("llama.cpp b", "llama.cpp/conda-meta/llama.cpp-*"),
        "ollama": ("Ollama ", "ollama/conda-meta/ollama-*"),
    }[kind]
    found = [path.name.removesuffix(".dist-info") for path in setup.cache.glob(package)]
    return name + (found[0].split("-")[1] if found else "?")
