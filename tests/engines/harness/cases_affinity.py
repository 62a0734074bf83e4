"""Models and LoRA adapters stay on the engines that have them loaded."""

from __future__ import annotations

import itertools
import random
import subprocess

from harness import client
from harness.case import Case, Group, chat, expect, words
from harness.engines import Setup, ollama, vllm
from harness.fleet import Fleet
from launcher.cluster import Node
from launcher.process import wait_for

CHAT = "/v1/chat/completions"
NAMES = ("a", "b")
REQUESTS = 24


def alternate(fleet: Fleet, paths: tuple[str, ...]) -> None:
    """One client alternates between two models, and each must keep an engine of its own."""
    workers = []
    for number in range(REQUESTS):
        messages = [{"role": "user", "content": words(40, random.Random(number))}]
        body = chat(messages, 32, model=NAMES[number % 2], options={"num_predict": 32})
        response = client.ask(fleet.routers[number % len(fleet.routers)].port, paths[number // 2 % len(paths)], body)
        expect(response.status == 200, f"status {response.status}: {response.body[:300]!r}")
        workers.append(response.worker)
    expect(all(a != b for a, b in itertools.pairwise(workers)), f"a model has changed its engine: {workers}")


def count_free(router: Node, model: str) -> int:
    """The workers at which the model has no cost."""
    body = chat([{"role": "user", "content": "the node"}], 1, model=model)
    return client.ask(router.port, "/grapevine/v1/explain", body).body.count(b'"model_load":0.0,')


def small_ollamas(setup: Setup) -> Fleet:
    hosts = [ollama(setup, f"ollama-small-{i}", {"OLLAMA_MAX_LOADED_MODELS": "1"}) for i in (1, 2)]
    return Fleet(setup, "small-ollamas", hosts)


def two_models_are_loaded_once(fleet: Fleet) -> str:
    def loads() -> int:
        return sum(engine.text().count("Operation:commit") for engine in fleet.engines)

    # Names for equal files would share one loaded model, so the lowest bits of the last weight differ.
    weights = bytearray((fleet.setup.models / "tiny.gguf").read_bytes())
    for name in NAMES:
        weights[-4] = ord(name)
        (fleet.setup.logs / f"{name}.gguf").write_bytes(weights)
        recipe = fleet.setup.logs / f"{name}.Modelfile"
        recipe.write_text(f"FROM ./{name}.gguf\nPARAMETER num_thread 1\n", encoding="utf-8")
        for engine in fleet.engines:
            command = [engine.command[1], "create", name, "--file", str(recipe)]
            subprocess.run(command, env=engine.environment, capture_output=True, check=True)
    for _ in range(2):
        fleet.start_routers()
        if loads() > 0:
            wait_for("new nodes know the hosts", lambda: all(count_free(r, "b") == 1 for r in fleet.routers), 30)
        alternate(fleet, ("/api/chat", CHAT))
        expect(loads() == len(NAMES), f"{loads()} loads")
    return f"{loads()} loads for {REQUESTS} requests, and none after all nodes were replaced"


def vllm_with_adapters(setup: Setup) -> Fleet:
    lora = ["--enable-lora", "--lora-modules", *(f"{name}={setup.models / 'adapter'}" for name in NAMES)]
    return Fleet(setup, "vllm-adapters", [vllm(setup, f"vllm-adapters-{i}", *lora) for i in (1, 2)])


def two_adapters_keep_their_slots(fleet: Fleet) -> str:
    alternate(fleet, (CHAT,))
    fleet.start_routers()
    expect(count_free(fleet.routers[0], "a") == 0, "an idle engine has reported an adapter")
    body = chat([{"role": "user", "content": "the key"}], 1800, model="a", stream=True)
    with client.Stream(fleet.engines[0].port, CHAT, body) as stream:
        stream.read_events(3)
        fleet.start_routers()
        wait_for("all nodes know of the adapter", lambda: all(count_free(r, "a") == 1 for r in fleet.routers), 30)
    return f"no swap in {REQUESTS} requests; another client's adapter is noticed"


GROUPS = [
    Group([Case("ollama_affinity_two_models_are_loaded_once", two_models_are_loaded_once)], small_ollamas),
    Group([Case("vllm_affinity_two_adapters_keep_their_slots", two_adapters_keep_their_slots)], vllm_with_adapters),
]
