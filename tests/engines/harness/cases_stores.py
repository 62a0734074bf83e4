"""Engines that share a KV store. They report no cached tokens, and no label names the store."""

from __future__ import annotations

import json
import random
import shutil
import subprocess
from dataclasses import dataclass
from typing import Any

from harness import client
from harness.case import Case, Group, chat, expect, words
from harness.cases_doctor import doctor, without
from harness.cases_sglang import CHAT, answered
from harness.engines import HICACHE, Setup, sglang, vllm_store
from harness.fleet import READY_S, Fleet, as_workers, mesh
from launcher.process import wait_for

SESSIONS = 8
OPENING_TOKENS = 1500
TURN_TOKENS = 30


def shared_store(setup: Setup) -> Fleet:
    """The routers know the first two engines."""
    environment = {"SGLANG_HICACHE_FILE_BACKEND_STORAGE_DIR": str(setup.logs / "store"), "GV_UNPADDED_ATTENTION": "1"}
    options = (*HICACHE, "--hicache-storage-backend", "file", "--max-total-tokens", "24576")
    engines = [
        without("--enable-cache-report", sglang(setup, f"sglang-store-{number}", *options, environment=environment))
        for number in range(3)
    ]
    return Fleet(setup, "sglang-store", engines, lambda engines: as_workers(engines[:2]))


def late_writers(setup: Setup) -> Fleet:
    """The first engine stores a prefix at its second use, and the second one when it evicts it."""
    environment = {"SGLANG_HICACHE_FILE_BACKEND_STORAGE_DIR": str(setup.logs / "late"), "GV_UNPADDED_ATTENTION": "1"}
    options = (*HICACHE, "--hicache-storage-backend", "file", "--hicache-write-policy")
    engines = [
        sglang(setup, f"sglang-{policy}", *options, policy, environment=environment)
        for policy in ("write_through_selective", "write_back")
    ]
    return Fleet(setup, "sglang-late-store", engines, nodes=1)


def mooncake_store(setup: Setup) -> Fleet:
    """Both engines use the master of the first."""
    engines = [without("--enable-prompt-tokens-details", vllm_store(setup, f"vllm-store-{n}")) for n in range(2)]
    shared = {"MOONCAKE_CONFIG_PATH": engines[0].environment["MOONCAKE_CONFIG_PATH"], "PYTHONHASHSEED": "0"}
    for engine in engines:
        engine.environment.update(shared)
    engines[1].sidecar = None
    return Fleet(setup, "vllm-shared-store", engines, nodes=0)


def vinectl(fleet: Fleet, *arguments: str) -> str:
    command = [str(fleet.setup.programs / "vinectl"), "--endpoint", f"127.0.0.1:{fleet.routers[0].port}", *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def loaded_tokens(fleet: Fleet) -> float:
    return sum(client.metric(one.port, "sglang:cached_tokens_total", cache_source="storage") for one in fleet.engines)


def computed_tokens(fleet: Fleet) -> float:
    loads = [client.ask(one.port, "/v1/loads").json()["loads"][0] for one in fleet.engines]
    return float(sum(load["total_prefill_uncached_tokens"] for load in loads))


def stores(fleet: Fleet) -> list[dict[str, Any]]:
    return [worker["kv_store"] for router in fleet.routers for worker in router.workers()]


def await_ready(fleet: Fleet, count: int) -> None:
    for router in fleet.routers:
        router.wait_until_knows(len(fleet.routers), count)
    wait_for("every worker has a store", lambda: all(stores(fleet)), READY_S)


@dataclass
class Moves:
    """The turns at which a session came to an engine that it had not been at, by the engines' own counts."""

    count: int = 0
    loaded: float = 0
    computed: float = 0

    def __str__(self) -> str:
        return f"{self.count} moves loaded {self.loaded:.0f} tokens and computed {self.computed:.0f}"


class Sessions:
    def __init__(self, fleet: Fleet, seed: int) -> None:
        self.fleet = fleet
        self.source = random.Random(seed)
        self.histories: list[list[dict[str, str]]] = [[] for _ in range(SESSIONS)]
        self.workers: list[list[str]] = [[] for _ in range(SESSIONS)]

    def play(self, turns: int) -> Moves:
        moves = Moves()
        for history, workers in turns * list(zip(self.histories, self.workers, strict=True)):
            history.append({"role": "user", "content": words(TURN_TOKENS if history else OPENING_TOKENS, self.source)})
            loaded, computed = loaded_tokens(self.fleet), computed_tokens(self.fleet)
            answer = answered(self.source.choice(self.fleet.routers).port, chat(history, 4, stream=True))
            history.append({"role": "assistant", "content": answer.text()})
            if workers and answer.worker not in workers:
                moves.count += 1
                moves.loaded += loaded_tokens(self.fleet) - loaded
                moves.computed += computed_tokens(self.fleet) - computed
            workers.append(answer.worker)
        return moves

    def busiest(self) -> str:
        latest = [workers[-1] for workers in self.workers]
        return max(latest, key=latest.count)


def moved_sessions_are_loaded(fleet: Fleet) -> str:
    await_ready(fleet, 2)
    sessions = Sessions(fleet, seed=1)
    sessions.play(2)
    vinectl(fleet, "workers", "add", fleet.engines[2].url)
    await_ready(fleet, 3)
    vinectl(fleet, "workers", "drain", sessions.busiest())
    await_ready(fleet, 2)
    moves = sessions.play(3)
    added = sum(fleet.engines[2].url in workers for workers in sessions.workers)
    shown = json.loads(vinectl(fleet, "cache", "-o", "json"))["models"][0]["loaded_tokens"]
    said = f"{moves}; {added} to the added engine; vinectl cache has {shown} loaded; {stores(fleet)[0]}"
    expect(moves.count >= SESSIONS / 2 and added > 0, said)
    expect(moves.loaded >= OPENING_TOKENS * moves.count and moves.computed < moves.loaded / 10, said)
    expect(all(store["kind"] == "presumed" for store in stores(fleet)), said)
    return said


def lost_files_cost_only_a_prefill(fleet: Fleet) -> str:
    await_ready(fleet, 2)
    sessions = Sessions(fleet, seed=2)
    sessions.play(2)
    shutil.move(fleet.setup.logs / "store", fleet.setup.logs / "lost-store")
    (fleet.setup.logs / "store").mkdir(exist_ok=True)
    vinectl(fleet, "workers", "drain", sessions.busiest())
    await_ready(fleet, 1)
    moves = sessions.play(1)
    said = f"{moves}; {stores(fleet)[0]}"
    expect(moves.count > 0 and moves.loaded == 0, said)
    return said


def keeps_tenants_apart(fleet: Fleet) -> str:
    """Each router has one engine, so a prompt can pass between them only through the store."""
    options = ["--tenant-api-keys", "a:key-a", "b:key-b"]
    body = chat([{"role": "user", "content": words(600, random.Random(3))}], 8, temperature=0)
    loaded, texts = [], set()
    for engine, key in zip(fleet.engines, ("key-a", "key-b", "key-a"), strict=True):
        with mesh(fleet.setup, [*as_workers([engine]), *options]) as (router,):
            before = loaded_tokens(fleet)
            texts.add(client.ask(router.port, CHAT, body, key=key).text())
            loaded.append(loaded_tokens(fleet) - before)
    said = f"another tenant loaded {loaded[1]:.0f} tokens, and the same one {loaded[2]:.0f}"
    expect(loaded[1] == 0 and loaded[2] > 550, said)
    expect(len(texts) == 1 and "" not in texts, f"loaded and computed prompts give {texts}")
    return said


def passes_doctor(fleet: Fleet) -> str:
    # vLLM shows its connector only after a lookup.
    answered(fleet.engines[0].port, chat([{"role": "user", "content": "hello"}], 1))
    with mesh(fleet.setup, [*as_workers(fleet.engines), "--trust-tenant-header"]) as (router,):
        router.wait_until_knows(1, len(fleet.engines))
        wait_for("every worker has a store", lambda: all(one["kv_store"] for one in router.workers()), READY_S)
        engines = doctor(fleet, router)["engines"]
    expect(all(one["checks"].get(check) for one in engines for check in ("store", "store_isolation")), str(engines))
    return str(engines[0]["store"])


def doctor_follows_the_write_policy(fleet: Fleet) -> str:
    await_ready(fleet, 2)
    report = doctor(fleet, fleet.routers[0])
    by_url = {one["url"]: one for one in report["engines"]}
    results = [by_url[engine.url]["checks"].get("store") for engine in fleet.engines]
    expect(results == [None, True], f"from write_back and write_through_selective: {results}")
    expect("write_back" in json.dumps(report["notes"]), str(report["notes"]))
    return str(by_url[fleet.engines[1].url]["store"])


CHECKS = (moved_sessions_are_loaded, lost_files_cost_only_a_prefill, keeps_tenants_apart, passes_doctor)
GROUPS = [
    Group([Case(f"sglang_store_{check.__name__}", check) for check in CHECKS], shared_store),
    Group([Case("sglang_store_doctor_follows_the_write_policy", doctor_follows_the_write_policy)], late_writers),
    Group([Case("vllm_store_passes_doctor", passes_doctor)], mooncake_store),
]
