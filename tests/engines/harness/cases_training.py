"""SGLang's own benchmark, and the calls of an RL step, in front of a real SGLang."""

from __future__ import annotations

import json
import random
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness.case import Case, Group, expect
from harness.client import ask, metric
from harness.engines import MODEL, SGLANG, Setup, sglang
from harness.fleet import Fleet, as_workers, mesh
from launcher.process import Processes, wait_for

ADMIN_KEY = "key-of-the-trainer"
SLOTS = 2
KEEP_ALIVE_S = 15  # the default of --sse-keepalive-secs
PROMPTS = 24


def run_benchmark(fleet: Fleet, backend: str) -> float:
    """The engine is added when all requests have had a keep-alive. Returns their mean wait at the node."""
    setup = fleet.setup
    result = setup.logs / f"benchmark-{backend}.jsonl"
    # The benchmark imports Hugging Face's datasets, which the engine is installed without. Random prompts need none.
    (setup.logs / "stand-ins").mkdir(exist_ok=True)
    (setup.logs / "stand-ins/datasets.py").write_text("load_dataset = None\n")
    environment = SGLANG | {
        "PYTHONPATH": f"{SGLANG['PYTHONPATH']}:{setup.logs / 'stand-ins'}",
        "PYTHONPYCACHEPREFIX": str(setup.cache / "sglang/bytecode"),
        "HF_HUB_OFFLINE": "1",
    }
    with (
        mesh(setup, ["--worker-wait-secs", "3600", "--known-model", MODEL]) as (router,),
        Processes(setup.logs, environment=environment) as group,
    ):
        benchmark = group.start(
            *(setup.cache / "sglang/venv/bin/python", "-m", "sglang.benchmark.server_traffic", "--backend", backend),
            *("--host", "127.0.0.1", "--port", router.port, "--ready-check-timeout-sec", 0, "--warmup-requests", 0),
            *("--model", setup.models / "llama", "--served-model-name", MODEL, "--num-prompts", PROMPTS),
            *("--dataset-name", "random-ids", "--random-input-len", 200, "--random-output-len", 8),
            *("--random-range-ratio", 1, "--disable-tqdm", "--output-details", "--output-file", result),
            name=f"benchmark-{backend}",
        )
        benchmark.wait_until(lambda: metric(router.admin_port, "gv_requests_awaiting_worker") == PROMPTS)
        time.sleep(KEEP_ALIVE_S + 1)
        ask(router.port, "/workers", {"url": fleet.engines[0].url})
        benchmark.wait_until_ended()
        waited_s = metric(router.admin_port, "gv_queue_wait_seconds_sum") / PROMPTS
        expect(result.exists(), f"{backend}: the benchmark has no result, as when all fail: {benchmark.text()[-500:]}")
    report = json.loads(result.read_text())
    errors = [error[-200:] for error in report["errors"] if error]
    expect(report["completed"] == PROMPTS, f"{backend}: {report['completed']} of {PROMPTS} completed; {errors[:1]}")
    expect(min(report["ttfts"]) > KEEP_ALIVE_S, f"{backend}: a first token after {min(report['ttfts']):.1f} s")
    return waited_s


def benchmark_loses_no_request(fleet: Fleet) -> str:
    waits = {backend: run_benchmark(fleet, backend) for backend in ("sglang", "sglang-oai", "sglang-oai-chat")}
    return "; ".join(f"{name}: {PROMPTS} of {PROMPTS} after {s:.0f} s at the node" for name, s in waits.items())


def roll_out(port: int, tokens: int, seed: int) -> Any:
    ids = random.Random(seed).choices(range(10, 200), k=1000)
    sampling = {"max_new_tokens": tokens, "ignore_eos": True}
    answer = ask(port, "/generate", {"input_ids": ids, "sampling_params": sampling, "return_logprob": True})
    expect(answer.status == 200, f"a rollout got {answer.status}: {answer.body[:300]!r}")
    return answer.json()


def abort_rollouts(fleet: Fleet, ports: list[int], admin_ports: list[int]) -> str:
    """Compares what the nodes respond to waiting requests with what the engine responds to those in its queue."""
    (engine,) = fleet.engines

    def waiting() -> list[int]:
        return [int(metric(port, "gv_admission_waiting")) for port in admin_ports]

    def in_engine() -> int:
        (load,) = ask(engine.port, "/v1/loads").json()["loads"]
        return int(load["num_running_reqs"] + load["num_waiting_reqs"])

    with ThreadPoolExecutor(PROMPTS + SLOTS + 1) as pool:
        direct = [pool.submit(roll_out, engine.port, 900, seed) for seed in range(SLOTS + 1)]
        wait_for("the engine is full", lambda: in_engine() == len(direct))
        routed = [pool.submit(roll_out, ports[i % len(ports)], 900, 100 + i) for i in range(PROMPTS)]
        wait_for(
            "all have arrived",
            lambda: in_engine() + sum(waiting()) + sum(one.done() for one in direct + routed) == len(direct + routed),
        )
        held = waiting()
        ended = [one for one in routed if one.done()]
        aborted = ask(ports[0], "/abort_request", {"abort_all": True})
        expect(aborted.status == 200, f"the abort got {aborted.status}: {aborted.body[:300]!r}")
        answers = [one.result() for one in routed if one not in ended]
        theirs = [one.result()["meta_info"] for one in direct]
    reasons = {answer["meta_info"]["finish_reason"]["type"] for answer in answers}
    expect(reasons == {"abort"} and min(held) > 0, f"{held} waited, and the rollouts ended with {reasons}")
    ours = next(answer for answer in answers if "e2e_latency" not in answer["meta_info"])
    queued = min(theirs, key=lambda meta: meta["completion_tokens"])
    only_engines = {"id", "weight_version", "weight_versions", "e2e_latency", "response_sent_to_client_ts"}
    different = {name: value for name, value in queued.items() if ours["meta_info"].get(name) != value}
    expect(set(different) <= only_engines, f"only the engine's abort has {different}")
    return f"{held} waited at the nodes"


def a_step_runs(fleet: Fleet) -> str:
    options = [
        "--enable-rl",
        "--max-concurrent-requests",
        "2",
        "--worker-admin-api-key",
        ADMIN_KEY,
        *as_workers(fleet.engines),
    ]
    with mesh(fleet.setup, options, nodes=3) as routers:
        ports = [router.port for router in routers]
        said = abort_rollouts(fleet, ports, [router.admin_port for router in routers])
        update = {"model_path": str(fleet.setup.models / "llama"), "weight_version": "step-1"}
        for port, (path, body) in zip(
            ports,
            (("pause_generation", {}), ("update_weights_from_disk", update), ("continue_generation", {})),
            strict=True,
        ):
            answer = ask(port, f"/v1/rl/engine/{path}?selector=engine=sglang", body)
            expect(answer.status == 200, f"{path} got {answer.status}: {answer.body[:400]!r}")
        # Without the timeout, SGLang refuses if a health check has just made it generate a token.
        flushed = ask(ports[0], "/flush_cache?timeout=30", {})
        expect(flushed.status == 200, f"the flush got {flushed.status}: {flushed.body[:300]!r}")
        (listed,) = ask(ports[1], "/v1/rl/workers").json()["workers"]
        expect((listed["weight_version"], listed["tp_size"]) == ("step-1", 1), f"the engine is listed as {listed}")
        version = roll_out(ports[2], 2, 0)["meta_info"]["weight_version"]
        expect(version == "step-1", f"the next rollout has the weights {version}")
    return said


def requests_outlast_a_pause(fleet: Fleet) -> str:
    """The trainer pauses the engine itself, for longer than a node lets an engine make no progress."""
    (engine,) = fleet.engines
    options = ["--enable-rl", "--disable-health-check", "--disable-circuit-breaker"]
    with mesh(fleet.setup, options, wait=False) as (router,), ThreadPoolExecutor(8) as pool:
        expect(ask(router.port, f"/add_worker?url={engine.url}", b"").status == 200, "the engine was not added")
        router.wait_until_ready()
        expect(ask(engine.port, "/pause_generation", {}, key=ADMIN_KEY).status == 200, "the engine did not pause")
        try:
            rollouts = []
            for seed in range(8):
                rollouts.append(pool.submit(roll_out, router.port, 2, 200 + seed))
                time.sleep(6)
        finally:
            ask(engine.port, "/continue_generation", {}, key=ADMIN_KEY)
        reasons = {one.result()["meta_info"]["finish_reason"]["type"] for one in rollouts}
    expect(reasons == {"length"}, f"the rollouts ended with {reasons}")
    return "8 rollouts that were sent during a pause of 48 s"


def sglang_for_rl(setup: Setup) -> Fleet:
    engine = sglang(setup, "sglang-for-rl", "--admin-api-key", ADMIN_KEY, "--max-running-requests", str(SLOTS))
    return Fleet(setup, "rl-sglang", [engine], nodes=0)


GROUPS = [
    Group(
        [
            Case("sglang_benchmark_loses_no_waiting_request", benchmark_loses_no_request),
            Case("sglang_rl_step_runs_through_three_nodes", a_step_runs),
            Case("sglang_rl_requests_outlast_a_pause", requests_outlast_a_pause),
        ],
        sglang_for_rl,
    )
]
