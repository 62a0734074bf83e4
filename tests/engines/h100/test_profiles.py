"""Real engines on the simulated GPUs. Times come from the totals of the GPUs, so a slow machine changes none."""

import asyncio
import json
import os
import random
import re
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, ClassVar

from launcher.cluster import start_node
from launcher.loopback import fetch
from launcher.process import Processes
from lib.load.workloads.client import Client
from lib.load.workloads.senders import Agents, measure
from lib.simulated_gpu import validity
from lib.simulated_gpu.model import WORDS
from lib.simulated_gpu.profiles import PROFILES, Batch

ROOT = Path(__file__).parents[3]
URLS: dict[str, str] = {}
DRAW = random.Random(1)
CACHE_TOKENS = {"dense": 307328, "moe": 2237040, "ranks": 369168}  # as the README states them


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


def chunked_s(name: str, prompt_length: int, chunk: int) -> list[float]:
    """The profile's time for each step of a prompt that is alone in its engine."""
    return [
        step_s(name, min(chunk, prompt_length - done), done, prompt_length) for done in range(0, prompt_length, chunk)
    ]


def step_s(name: str, count: int, computed: int, prompt_length: int) -> float:
    profile, batch = PROFILES[name], Batch()
    batch.add(count, computed, prompt_length)
    return max(profile.own_s(batch), profile.own_s(Batch(tokens=1)) if profile.ranks > 1 else 0) + profile.shared_s(
        count + profile.ranks - 1
    )


class EitherEngine(unittest.TestCase):
    """Each subclass starts its engines, and has the names that differ."""

    kind: ClassVar[str]
    hits_metric: ClassVar[str]
    preemptions_metric: ClassVar[str]
    too_many: ClassVar[tuple[int, int, int]]  # requests, and the tokens of each prompt and response
    output_of_ranks: ClassVar[str]  # a pattern for the count of each rank
    chunks: ClassVar[dict[str, int]]  # the engine's default on an H100, for the profiles whose steps can be foretold

    @classmethod
    def start(cls, name: str, *arguments: str) -> None:
        command = [str(ROOT / "tools/h100"), "--engine", cls.kind, *arguments]
        process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        assert process.stdout
        for cleanup in (URLS.clear, process.stdout.close, process.wait, process.terminate):
            cls.addClassCleanup(cleanup)
        for line in process.stdout:
            if line.startswith("up until"):
                return
            URLS[name or line.split()[0]] = line.split()[1]
        raise AssertionError("the engines did not start")

    def block_tokens(self, name: str) -> int:
        raise NotImplementedError

    def cache_tokens(self, name: str) -> int:
        """Of all ranks, as the engine states it."""
        raise NotImplementedError

    def assert_near(self, what: str, value: float, due: float, share: float) -> None:
        print(f"{self.kind}, {what}: {value:,.5g}, against {due:,.5g}")
        self.assertAlmostEqual(value / due, 1, delta=share, msg=what)

    def test_any_text_has_its_own_tokens(self) -> None:
        for text in (ROOT.joinpath("README.md").read_text(), ROOT.joinpath("src/http/forward.c").read_text()):
            self.assert_near(
                "bytes a token", len(text) / ask("dense", "/tokenize", {"prompt": text})["count"], 3.5, 0.3
            )
        for text in ("葡萄 🍇 \0\t é\r\n", "a", " " * 99, "".join(map(chr, DRAW.choices(range(0xD800), k=999)))):
            tokens = ask("dense", "/tokenize", {"prompt": text})["tokens"]
            back = ask("dense", "/detokenize", {"tokens": tokens})
            self.assertEqual(back.get("prompt", back.get("text")), text)
            self.assertEqual(complete("dense", text)["usage"]["prompt_tokens"], len(tokens))
        self.assertEqual(ask("dense", "/tokenize", {"prompt": words(1000)})["count"], 1000)

    def test_a_next_turn_finds_the_prompt_and_the_response_cached(self) -> None:
        for name in PROFILES.keys() & URLS:
            headers = {"x-data-parallel-rank": "3"} if name == "ranks" else {}
            history = [{"role": "user", "content": [{"type": "text", "text": words(5000)}]}]
            first = ask(name, "/v1/chat/completions", {"messages": history}, headers)
            self.assertEqual(first["choices"][0]["finish_reason"], "stop")
            history += [{"role": "assistant", "content": first["choices"][0]["message"]["content"]}, *history]
            second = ask(name, "/v1/chat/completions", {"messages": history, "max_tokens": 1}, headers)
            block = self.block_tokens(name)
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

    def test_the_engine_states_the_cache_of_its_profile(self) -> None:
        for name, tokens in CACHE_TOKENS.items():
            of_rank = self.cache_tokens(name) // PROFILES[name].ranks
            self.assertEqual(of_rank // 16 * 16, tokens, name)  # vLLM has whole blocks

    def test_a_prompt_stays_cached_until_others_have_filled_the_cache(self) -> None:
        prompt = words(4001)
        complete("dense", prompt)
        for share, due in ((0.95, 4000), (1.01, 0)):
            complete("dense", [words(1024) for _ in range(int(share * CACHE_TOKENS["dense"] / 1024))])
            before = metric("dense", self.hits_metric)
            cost = cost_of("dense", lambda: complete("dense", prompt))
            self.assertEqual(metric("dense", self.hits_metric) - before, due)
            self.assertEqual(cost["prompt_tokens"], 4001 - due)

    def test_steps_take_the_times_of_the_profile(self) -> None:
        for name, chunk in self.chunks.items():
            for length, tokens in ((100, 50), (20000, 1), (20000, 50)):
                prompt = [*DRAW.sample(range(10, 17000), 50), *range(10, length - 40)]
                cost = cost_of(name, partial(complete, name, prompt, tokens))
                steps = chunked_s(name, length, chunk) + [step_s(name, 1, length + n, 0) for n in range(tokens - 1)]
                counts = [cost[key] for key in ("steps", "prompt_tokens", "output_tokens")]
                self.assertEqual(counts, [len(steps), length, tokens], name)
                self.assert_near(f"{name}, s for {length} + {tokens} tokens", cost["busy_s"], sum(steps), 1e-6)

    def test_a_node_finds_the_kind_and_the_cache_of_an_engine_with_default_flags(self) -> None:
        with tempfile.TemporaryDirectory() as folder, Processes(Path(folder), Path(os.environ["GV_BIN"])) as group:
            node = start_node(group, "--worker-urls", URLS["plain"], URLS["dense"], URLS["ranks"])
            node.wait_until_knows(1, 3)
            node.program.wait_until(lambda: all(worker["capacity_tokens"] for worker in node.workers()))
            found = {worker["url"]: (worker["runtime_type"], worker["capacity_tokens"]) for worker in node.workers()}
            for name in ("plain", "dense", "ranks"):
                self.assertEqual(found[URLS[name]], (self.kind, self.cache_tokens(name)), name)
            body = {"model": PROFILES["moe"].model, "prompt": "a", "max_tokens": 3}
            self.assertEqual(json.loads(fetch(node.port, "/v1/completions", body))["usage"]["completion_tokens"], 3)

    def test_speeds_are_near_those_of_public_runs(self) -> None:
        idle = cost_of("dense", lambda: complete("dense", words(10), 100))
        self.assert_near("dense, ms a token when idle", idle["busy_s"] * 10, 11, 0.2)
        peak = cost_of("dense", lambda: complete("dense", [words(1200) for _ in range(40)]))
        self.assert_near("dense, prompt tokens/s at the peak", peak["prompt_tokens"] / peak["busy_s"], 20480, 0.2)
        long = cost_of("moe", lambda: complete("moe", words(50000)))
        self.assert_near("moe, s for 50,000 tokens", long["busy_s"], 1.7, 0.3)

    def test_ranks_have_their_own_caches_and_the_engine_balances_them(self) -> None:
        prompt = words(2000)
        self.assertEqual(
            [cached_in(complete("ranks", prompt, rank=rank)) > 0 for rank in (0, 1, 0)], [False, False, True]
        )
        cost_of("ranks", *[lambda: complete("ranks", words(100), 100)] * 32)
        served = re.findall(self.output_of_ranks, ask("ranks", "/metrics"))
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

    def test_more_requests_than_fit_are_preempted_and_end(self) -> None:
        count, length, tokens = self.too_many
        responses = complete("dense", [[first, *range(10, length)] for first in range(10, 10 + count)], tokens)
        self.assertEqual(responses["usage"]["completion_tokens"], count * tokens)
        self.assertGreater(metric("dense", self.preemptions_metric), 0)

    def test_agents_are_served_by_every_profile(self) -> None:
        agents = Agents(4, first_tokens=(2000, 4000), ramp_s=1)
        ports = {name: int(url.rpartition(":")[2]) for name, url in URLS.items()}
        models = {name: PROFILES.get(name, PROFILES["moe"]).model for name in URLS}
        players = {name: (agents, Client([ports[name]], model=models[name])) for name in URLS}
        for name, figures in asyncio.run(measure(players, 30)).items():
            self.assertEqual(figures.errors, {}, name)
            self.assertGreater(figures.per_s, 0, name)


class Vllm(EitherEngine):
    kind = "vllm"
    hits_metric = "vllm:prefix_cache_hits_total"
    preemptions_metric = "vllm:num_preemptions_total"
    too_many = (42, 7600, 200)
    output_of_ranks = r'(?m)^vllm:generation_tokens_total\{engine="\d".* (\S+)$'
    chunks: ClassVar = {"dense": 8192, "moe": 8192}  # its ranks go on for some steps when all are idle

    @classmethod
    def setUpClass(cls) -> None:
        cls.start("", *PROFILES, "--", "--enable-prompt-tokens-details")
        cls.start("tier", "moe", "--", "--enable-prompt-tokens-details", "--kv-offloading-size", "400")
        cls.start("plain", "moe")

    def block_tokens(self, name: str) -> int:
        return int(re.findall(r'[{,]block_size="(\d+)"', ask(name, "/metrics"))[0])

    def cache_tokens(self, name: str) -> int:
        return self.block_tokens(name) * int(re.findall(r'[{,]num_gpu_blocks="(\d+)"', ask(name, "/metrics"))[0])

    def test_the_host_tier_has_what_the_gpus_have_evicted(self) -> None:
        prompt = words(50000)
        complete("tier", prompt)
        for _ in range(24):  # 2.4 million tokens, in prompts whose attention costs little
            complete("tier", [[DRAW.randrange(10, 9000), *range(10, 5009)] for _ in range(20)])
        self.assertEqual(metric("tier", "vllm:external_prefix_cache_hits_total"), 0)
        self.assertGreater(cached_in(complete("tier", prompt)), 49900)
        self.assertGreater(metric("tier", "vllm:external_prefix_cache_hits_total"), 49900)


class Sglang(EitherEngine):
    kind = "sglang"
    hits_metric = "sglang:cached_tokens_total"
    preemptions_metric = "sglang:num_retracted_requests_total"
    too_many = (100, 3000, 500)  # it keeps room for most of each response, so the rest must be long
    output_of_ranks = r'(?m)^sglang:realtime_tokens_total\{.*mode="decode".* (\S+)$'
    chunks: ClassVar = {"dense": 8192, "moe": 8192, "ranks": 1024}

    @classmethod
    def setUpClass(cls) -> None:
        cls.start("", *CACHE_TOKENS, "--", "--enable-cache-report", "--enable-metrics")
        cls.start("plain", "moe")

    def block_tokens(self, name: str) -> int:
        return int(ask(name, "/get_server_info")["page_size"])

    def cache_tokens(self, name: str) -> int:
        stated = ask(name, "/get_server_info")
        return int(stated["max_total_num_tokens"] * stated["attn_dp_size"])

    def test_the_scheduler_has_its_defaults_for_an_h100(self) -> None:
        due = {
            "chunked_prefill_size": 8192,
            "page_size": 1,
            "schedule_policy": "fcfs",
            "disable_overlap_schedule": False,
        }
        stated = ask("plain", "/get_server_info")
        self.assertEqual({name: stated[name] for name in due}, due)

    def test_the_body_names_a_rank(self) -> None:
        for rank in (5, 5, 2):
            body = {"text": "a", "sampling_params": {"max_new_tokens": 1}, "routed_dp_rank": rank}
            self.assertEqual(ask("ranks", "/generate", body)["meta_info"]["dp_rank"], rank)

    def test_a_prompt_in_chunks_has_log_probabilities(self) -> None:
        body = {"text": words(9000), "sampling_params": {"max_new_tokens": 3}, "return_logprob": True}
        body |= {"logprob_start_len": 0, "top_logprobs_num": 2, "token_ids_logprob": [7]}
        found = ask("dense", "/generate", body)["meta_info"]
        for kind in ("token", "top", "token_ids"):
            self.assertEqual([len(found[f"{side}_{kind}_logprobs"]) for side in ("input", "output")], [9000, 3])

    def test_what_is_not_simulated_is_refused(self) -> None:
        for more, code, message in (
            ("hybrid", 2, "no profile hybrid"),
            ("-- --enable-hierarchical-cache", 1, "host tier"),
        ):
            command = [str(ROOT / "tools/h100"), "--engine", "sglang", "--run", "true", "dense", *more.split()]
            with tempfile.TemporaryDirectory() as logs:
                result = subprocess.run(command, capture_output=True, text=True, env=os.environ | {"TMPDIR": logs})
            self.assertEqual(result.returncode, code)
            self.assertIn(message, result.stderr)


del EitherEngine  # or unittest would run it, too
