"""Real vLLM on the simulated GPUs. Times are those of the GPUs, from their totals, so a slow machine changes none."""

import asyncio
import json
import random
import re
import subprocess
import unittest
import urllib.error
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from lib.load.workloads.client import Client
from lib.load.workloads.senders import Agents, measure
from lib.simulated_gpu import validity
from lib.simulated_gpu.model import WORDS
from lib.simulated_gpu.profiles import PROFILES

ROOT = Path(__file__).parents[3]
URLS: dict[str, str] = {}
DRAW = random.Random(1)


def start(name: str, *arguments: str) -> None:
    process = subprocess.Popen([ROOT / "tools/h100", *arguments], stdout=subprocess.PIPE, text=True)
    assert process.stdout
    for cleanup in (process.stdout.close, process.wait, process.terminate):
        unittest.addModuleCleanup(cleanup)
    for line in process.stdout:
        if line.startswith("up until"):
            return
        URLS[name or line.split()[0]] = line.split()[1]
    raise AssertionError("the engines did not start")


def setUpModule() -> None:
    start("", *PROFILES, "--", "--enable-prompt-tokens-details")
    start("tier", "moe", "--", "--enable-prompt-tokens-details", "--kv-offloading-size", "400")


def words(count: int) -> str:
    return "".join(f" {word}" for word in DRAW.choices(WORDS, k=count))


def ask(name: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(URLS[name] + path, data, {"content-type": "application/json", **(headers or {})})
    with urllib.request.urlopen(request, timeout=600) as response:
        text = response.read().decode()
    return json.loads(text) if text.startswith("{") else text


def complete(name: str, prompt: object, tokens: int = 1, rank: int | None = None) -> Any:
    headers = {} if rank is None else {"x-data-parallel-rank": str(rank)}
    return ask(name, "/v1/completions", {"prompt": prompt, "max_tokens": tokens}, headers)


def cached_in(response: Any) -> Any:
    return (response["usage"]["prompt_tokens_details"] or {}).get("cached_tokens", 0)


def metric(name: str, family: str) -> float:
    return sum(map(float, re.findall(rf"(?m)^{family}\{{.*\}} (\S+)$", ask(name, "/metrics"))))


def cost_of(name: str, *actions: Callable[[], object]) -> dict[str, float]:
    """What the totals grow by while the actions run at once."""
    (before,) = validity.read([URLS[name]])
    with ThreadPoolExecutor(len(actions)) as pool:
        list(pool.map(lambda action: action(), actions))
    (after,) = validity.read([URLS[name]])
    return {key: after[key] - before[key] for key in after}


class Profiles(unittest.TestCase):
    def assert_near(self, what: str, value: float, due: float, share: float) -> None:
        print(f"{what}: {value:,.5g}, against {due:,.5g}")
        self.assertAlmostEqual(value / due, 1, delta=share, msg=what)

    def test_any_text_has_its_own_tokens(self) -> None:
        for text in (ROOT.joinpath("README.md").read_text(), ROOT.joinpath("src/http/forward.c").read_text()):
            self.assert_near(
                "bytes a token", len(text) / ask("dense", "/tokenize", {"prompt": text})["count"], 3.5, 0.3
            )
        for text in ("葡萄 🍇 \0\t é\r\n", "a", " " * 99, "".join(map(chr, DRAW.choices(range(0xD800), k=999)))):
            tokens = ask("dense", "/tokenize", {"prompt": text})["tokens"]
            self.assertEqual(ask("dense", "/detokenize", {"tokens": tokens})["prompt"], text)
        self.assertEqual(ask("dense", "/tokenize", {"prompt": words(1000)})["count"], 1000)

    def test_a_next_turn_finds_the_prompt_and_the_response_cached(self) -> None:
        for name in PROFILES:
            headers = {"x-data-parallel-rank": "3"} if name == "ranks" else {}
            history = [{"role": "user", "content": [{"type": "text", "text": words(5000)}]}]
            first = ask(name, "/v1/chat/completions", {"messages": history}, headers)
            self.assertEqual(first["choices"][0]["finish_reason"], "stop")
            history += [{"role": "assistant", "content": first["choices"][0]["message"]["content"]}, *history]
            second = ask(name, "/v1/chat/completions", {"messages": history, "max_tokens": 1}, headers)
            block = int(re.findall(r'[{,]block_size="(\d+)"', ask(name, "/metrics"))[0])
            self.assertEqual(block > 1000, name == "hybrid", block)
            self.assertLessEqual(first["usage"]["total_tokens"] - cached_in(second), block + 1, name)

    def test_what_a_gpu_would_compute_otherwise_does_not_end_an_engine(self) -> None:
        body: dict[str, Any] = {"messages": [{"role": "user", "content": "a"}], "max_tokens": 4}
        more: dict[str, Any]
        for more in ({"logprobs": True, "top_logprobs": 3}, {"logprobs": True}, {"n": 3}, {"seed": 1, "stop": ["."]}):
            self.assertEqual(len(ask("dense", "/v1/chat/completions", body | more)["choices"]), more.get("n", 1))
        self.assertEqual(ask("dense", "/v1/messages", body | {"model": PROFILES["dense"].model})["type"], "message")
        for more in ({"response_format": {"type": "json_object"}}, {"prompt_logprobs": 1}):
            try:
                ask("dense", "/v1/chat/completions", body | more)
            except urllib.error.HTTPError as error:
                error.close()
            self.assertEqual(complete("dense", "a", 2)["usage"]["completion_tokens"], 2, more)

    def test_speeds_are_near_those_of_public_runs(self) -> None:
        idle = cost_of("dense", lambda: complete("dense", words(10), 100))
        self.assert_near("dense, ms a token when idle", idle["busy_s"] * 10, 11, 0.2)
        peak = cost_of("dense", lambda: complete("dense", [words(1200) for _ in range(40)]))
        self.assert_near("dense, prompt tokens/s at the peak", peak["prompt_tokens"] / peak["busy_s"], 20480, 0.2)
        long = cost_of("moe", lambda: complete("moe", words(50000)))
        self.assert_near("moe, s for 50,000 tokens", long["busy_s"], 1.7, 0.3)

    def test_ranks_have_their_own_caches_and_vllm_balances_them(self) -> None:
        prompt = words(2000)
        self.assertEqual(
            [cached_in(complete("ranks", prompt, rank=rank)) > 0 for rank in (0, 1, 0)], [False, False, True]
        )
        cost_of("ranks", *[lambda: complete("ranks", words(100), 100)] * 32)
        served = re.findall(r'(?m)^vllm:generation_tokens_total\{engine="\d".* (\S+)$', ask("ranks", "/metrics"))
        self.assertEqual([float(count) >= 100 for count in served], [True] * 8)

    def test_ranks_step_together(self) -> None:
        def decode(rank: int) -> Callable[[], object]:
            return lambda: complete("ranks", words(10), 300, rank)

        def prefill() -> None:
            complete("ranks", words(30000), 1, 7)

        alone, prompt = cost_of("ranks", decode(0)), cost_of("ranks", prefill)
        self.assertLess(cost_of("ranks", *map(decode, range(8)))["busy_s"], 1.5 * alone["busy_s"])
        # The prompt's steps are steps of the response, too, so that waits for all of it.
        self.assertGreater(cost_of("ranks", decode(0), prefill)["busy_s"], alone["busy_s"] + prompt["busy_s"] / 2)

    def test_the_host_tier_has_what_the_gpus_have_evicted(self) -> None:
        prompt = words(50000)
        complete("tier", prompt)
        for _ in range(24):  # 2.4 million tokens, in prompts whose attention costs little
            complete("tier", [[DRAW.randrange(10, 9000), *range(10, 5009)] for _ in range(20)])
        self.assertEqual(metric("tier", "vllm:external_prefix_cache_hits_total"), 0)
        self.assertGreater(cached_in(complete("tier", prompt)), 49900)
        self.assertGreater(metric("tier", "vllm:external_prefix_cache_hits_total"), 49900)

    def test_more_requests_than_fit_are_preempted_and_end(self) -> None:
        responses = complete("dense", [[first, *range(10, 7600)] for first in range(10, 52)], 200)
        self.assertEqual(responses["usage"]["completion_tokens"], 42 * 200)
        self.assertGreater(metric("dense", "vllm:num_preemptions_total"), 0)

    def test_agents_are_served_by_every_profile(self) -> None:
        agents = Agents(4, first_tokens=(2000, 4000), ramp_s=1)
        ports = {name: int(url.rpartition(":")[2]) for name, url in URLS.items()}
        models = {name: PROFILES.get(name, PROFILES["moe"]).model for name in URLS}
        players = {name: (agents, Client([ports[name]], model=models[name])) for name in URLS}
        for name, figures in asyncio.run(measure(players, 30)).items():
            self.assertEqual(figures.errors, {}, name)
            self.assertGreater(figures.per_s, 0, name)
