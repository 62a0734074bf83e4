"""NVIDIA's Dynamo: its installation, its simulated engines (mockers), and its two routers in front of them.

The processes of one point find each other by the files of one folder, and need neither etcd nor NATS.
"""

import importlib.metadata
import json
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from launcher.forked import ForkServer
from launcher.loopback import free_port
from launcher.process import Processes, Program

from ... import load_tool_setup
from ...run import ask
from ..workloads.client import MODEL

CACHE = Path.home() / ".cache/grapevine/engines"  # as that of tests/engines/run
PACKAGES = Path(__file__).resolve().parents[5] / "tests/engines/packages/dynamo.txt"
MODULES = ["dynamo.frontend.main", "dynamo.mocker.main"]  # for a fork server
ENGINE_COUNT = 4
NAMESPACE = "dynamo"  # of its own routers and their mockers
HOSTS = ("EVENT_PLANE", "SELF", "SYSTEM", "TCP", "TCP_RESPONSE_STREAM", "TCP_RPC")
VARIABLES = {f"DYN_{name}_HOST": "127.0.0.1" for name in HOSTS} | {
    "DYN_DISCOVERY_BACKEND": "file",
    "DYN_EVENT_PLANE": "zmq",
    "DYN_REQUEST_PLANE": "tcp",
    "DYN_LOG": "warn",
    "HF_HUB_OFFLINE": "1",
}


def version() -> str:
    return PACKAGES.read_text().partition("ai-dynamo==")[2].split()[0]


def install() -> Path:
    """Install it unless it is there. Returns its Python, which is this one in a bundle for a GPU."""
    if any(each.version == version() for each in importlib.metadata.distributions(name="ai-dynamo")):
        return Path(sys.executable)
    home, installed = CACHE / "dynamo", CACHE / "installed-dynamo.txt"
    if not installed.exists() or installed.read_text() != PACKAGES.read_text():
        print(f"installing Dynamo {version()} into {home}", file=sys.stderr)
        load_tool_setup.make_environment(home, ("--only-binary", ":all:", "--no-deps", "--requirements", PACKAGES))
        shutil.copyfile(PACKAGES, installed)
    return home / "bin/python"


def write_model(folder: Path, tokenizer: dict[str, Any], end_token: str) -> None:
    """A model without weights."""
    vocabulary = tokenizer["model"]["vocab"]
    template = "{% for message in messages %}{{ message.role }} {{ message.content }} {% endfor %}"
    files = {
        "tokenizer.json": tokenizer,
        "tokenizer_config.json": {
            "eos_token": end_token,
            "tokenizer_class": "PreTrainedTokenizerFast",
            "chat_template": template + "{% if add_generation_prompt %}assistant {% endif %}",
        },
        "config.json": {
            "architectures": ["LlamaForCausalLM"],
            "model_type": "llama",
            "vocab_size": len(vocabulary),
            "eos_token_id": vocabulary[end_token],
            "max_position_embeddings": 131072,
            "hidden_size": 256,
            "num_hidden_layers": 4,
            "num_attention_heads": 4,
            "num_key_value_heads": 2,
            "torch_dtype": "float32",
        },
    }
    folder.mkdir(exist_ok=True)
    for name, content in files.items():
        (folder / name).write_text(json.dumps(content))


@dataclass(frozen=True)
class Frontend:
    process: Program
    port: int

    def wait(self, rank_count: int, model: str = MODEL) -> int:
        """Wait until it lists so many ranks, which are those of all namespaces. Returns its port."""

        def is_ready() -> bool:
            instances = json.loads(ask(self.port, "/health") or "{}").get("instances", [])
            count = sum(instance["endpoint"].startswith("worker_kv_query_source") for instance in instances)
            return count == rank_count and f'"{model}"' in (ask(self.port, "/v1/models") or "")

        self.process.wait_until(is_ready)
        return self.port


@dataclass(frozen=True)
class Dynamo:
    server: ForkServer
    group: Processes
    model: Path  # its folder
    engine_tokens: int  # of the KV memory of each mocker
    block_tokens: int
    timing: tuple[object, ...] = ()  # flags of the mockers

    def _variables(self, namespace: str) -> dict[str, str]:
        folder = self.group.folder
        return VARIABLES | {"DYN_FILE_KV": f"{folder}/discovery", "DYN_NAMESPACE": namespace, "HOME": str(folder)}

    def _start_script(self, name: str, *arguments: object) -> None:
        python = ("env", *map("=".join, self._variables(NAMESPACE).items()), self.server.python, "-P")
        self.group.start(*python, Path(__file__).with_name(name), *arguments)

    def _start(self, namespace: str, module: str, *arguments: object) -> Program:
        words = ["-m", f"dynamo.{module}", *map(str, arguments)]
        return self.server.start_in(self.group, module, words, self._variables(namespace))

    def _start_namespace(self, namespace: str, engine_count: int, served: str, *router: str) -> Frontend:
        self._start(
            namespace,
            *("mocker", "--model-path", self.model, "--model-name", served, "--num-workers", engine_count),
            *("--block-size", self.block_tokens, "--num-gpu-blocks-override", self.engine_tokens // self.block_tokens),
            *("--endpoint", f"dyn://{namespace}.backend.generate", *self.timing),
        )
        return self._start_frontend(namespace, *router)

    def _start_frontend(self, namespace: str, *router: str) -> Frontend:
        port = free_port()
        address = ("--http-host", "127.0.0.1", "--http-port", port)
        return Frontend(self._start(namespace, "frontend", *address, "--router-mode", *router), port)

    def start_engines(self, told_factor: int = 1) -> list[int]:
        """For another router. A mocker has no HTTP port, so each gets a namespace and a frontend of its own.

        Each frontend seems to have `told_factor` times the KV memory of its mocker.
        """
        namespaces = [f"engine{number}" for number in range(ENGINE_COUNT)]
        frontends = [self._start_namespace(namespace, 1, MODEL, "round-robin") for namespace in namespaces]
        if told_factor > 1:
            self._start_script("idle_ranks.py", told_factor - 1, *namespaces)
        return [frontend.wait(ENGINE_COUNT * told_factor) for frontend in frontends]

    def start_kv_router(self, count: int, tuning: str) -> list[int]:
        """All routers get the mockers' KV events. Several also tell each other their requests in flight."""
        router = ["kv", *tuning.split(), *(["--router-replica-sync"] if count > 1 else [])]
        frontends = [self._start_namespace(NAMESPACE, ENGINE_COUNT, MODEL, *router)]
        frontends += [self._start_frontend(NAMESPACE, *router) for _ in range(count - 1)]
        return [frontend.wait(ENGINE_COUNT) for frontend in frontends]

    def start_on_vllm(self, events: dict[str, str], served: str, count: int, *flags: str) -> list[Frontend]:
        """KV routers in front of running engines, in place of mockers. `events` has their addresses by their URLs."""
        for url, address in events.items():
            self._start_script("dynamo_worker.py", url, address, served, self.model, self.engine_tokens)
        router = ["kv", *flags, *(["--router-replica-sync"] if count > 1 else [])]
        frontends = [self._start_frontend(NAMESPACE, *router) for _ in range(count)]
        for frontend in frontends:
            frontend.wait(len(events), served)
        return frontends

    def start_thunderagent(self, tuning: str) -> list[int]:
        """The mockers serve another name, so that no request passes the scheduler by."""
        frontend = self._start_namespace(NAMESPACE, ENGINE_COUNT, "behind-the-scheduler", "round-robin")
        self._start(
            NAMESPACE,
            *("thunderagent_router", "--endpoint", f"{NAMESPACE}.backend.generate"),
            *("--router-block-size", self.block_tokens),
            *("--model-name", MODEL, "--model-path", self.model, *tuning.split()),
        )
        return [frontend.wait(ENGINE_COUNT)]
