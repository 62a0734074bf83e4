"""Engines that run: what they serve, how much they hold, how fast they are, and what they found in their caches."""

import contextlib
import http.client
import json
import re
import secrets
import time
import urllib.error
import urllib.parse
import urllib.request
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from launcher.cluster import start_node
from launcher.loopback import WITHOUT_PROXY
from launcher.process import NotReadyError

from ...run import BenchmarkError, processes
from ..scale import PUBLISHED_KV_TOKENS, Scale
from ..workloads.client import MODEL
from .dynamo import Dynamo

PROBE_TOKENS = 7200  # a prompt of the first workload
PROBE_COUNT = 3
PROBE_OUTPUT_TOKENS = 32
PROBES_S = 15  # no probe is repeated after this time
PROBE_TIMEOUT_S = 300
CAPACITY_PATIENCE_S = 10
WORDS = "time year people way day man thing woman life child world school state family student group".split()
# The counters of cached and of all prompt tokens. The first pair that a server has counts. vLLM's first pair includes
# its host tier, and older versions have only the second. SGLang shows no cached tokens before its first hit.
CACHE_COUNTERS = (
    ("vllm:prompt_tokens_cached_total", "vllm:prompt_tokens_total"),
    ("vllm:prefix_cache_hits_total", "vllm:prefix_cache_queries_total"),
    ("dynamo_frontend_cached_tokens_sum", "dynamo_frontend_input_sequence_tokens_sum"),
    ("sglang:cached_tokens_total", "sglang:prompt_tokens_total"),
)


def _sum_of(name: str, metrics: str) -> float:
    return sum(map(float, re.findall(rf"(?m)^{name}(?:{{.*}})? ([0-9.e+]+)", metrics)))


def base_url(text: str) -> str:
    url = text.rstrip("/").removesuffix("/v1")
    with contextlib.suppress(ValueError):
        parts = urllib.parse.urlsplit(url)
        if parts.username or parts.password:
            raise BenchmarkError("a URL must not contain credentials. Give the key with --api-key-file.")
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and re.fullmatch("[!-~]+", url):
            return url
    raise BenchmarkError(f"{text!r} is not a URL such as http://gpu-1:8000")


@dataclass
class Engines:
    urls: list[str]
    api_key: str = ""
    model: str = MODEL
    tokenizer: Path = Path()  # for the load tools
    dynamo: Dynamo | None = None  # of Dynamo's mockers, which its own routers reach without URLs
    ranks: int = 1  # the data-parallel ranks of each, for rivals that must be told
    kv_tokens: int = 0  # of each, likewise
    events: list[str] = field(default_factory=list)  # where each publishes its KV events, if it does

    @property
    def title(self) -> str:
        return f"{len(self.urls)} engines with {self.model}"

    @property
    def node_variables(self) -> dict[str, str]:
        return {"GRAPEVINE_WORKER_API_KEY": self.api_key} if self.api_key else {}

    def _ask(self, url: str, body: object = None, timeout_s: float = 15) -> str:
        headers = {"content-type": "application/json"}
        headers |= {"authorization": f"Bearer {self.api_key}"} if self.api_key else {}
        request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers)
        try:
            with WITHOUT_PROXY.open(request, timeout=timeout_s) as response:
                return str(response.read().decode(errors="replace"))
        except urllib.error.HTTPError as error:
            with error:
                said = repr(error.read(300).decode(errors="replace"))
            advice = "Give the engines' key with --api-key-file." if error.code in (401, 403) else said
            raise BenchmarkError(f"{url} responded with status {error.code}. {advice}") from error
        except (OSError, http.client.HTTPException) as error:
            raise BenchmarkError(f"cannot reach {url}: {error!r}. Check the URL, and that the engine runs.") from error

    def _models(self, url: str) -> dict[str, dict[str, Any]]:
        try:
            return {model["id"]: model for model in json.loads(self._ask(f"{url}/v1/models"))["data"]}
        except (ValueError, KeyError, TypeError) as error:
            raise BenchmarkError(f"{url}/v1/models is not a list of models. Is this an engine's URL?") from error

    def find_model(self, wanted: str) -> tuple[str, str]:
        """The model that all engines serve, and where they loaded it from, which is also its tokenizer."""
        lists = {url: self._models(url) for url in self.urls}
        first = lists[self.urls[0]]
        common = [name for name in first if all(name in models for models in lists.values())]
        common = [name for name in common if name == wanted or not (wanted or first[name].get("parent"))]
        if len(common) != 1:
            served = "; ".join(f"{url} serves {list(models)}" for url, models in lists.items())
            raise BenchmarkError(f"name a model that all engines serve with --model: {served}")
        return common[0], str(first[common[0]].get("root") or common[0])

    def _sizes(self, binaries: Path) -> tuple[int, int]:
        """The smallest KV cache and context, as a node reads them from each kind of engine. 0 is unknown."""
        with processes() as group:
            group.environment |= self.node_variables
            node = start_node(group, "--worker-urls", *self.urls, binary=binaries / "grapevine")

            def least(name: str) -> int:
                return min((int(worker.get(name) or 0) for worker in node.workers()), default=0)

            with contextlib.suppress(NotReadyError):
                node.program.wait_until(lambda: least("capacity_tokens"), CAPACITY_PATIENCE_S)
            return least("capacity_tokens"), least("context_tokens")

    def _probe(self, prompt_tokens: int, output_tokens: int, counted: str) -> float:
        """The best rate of a few new prompts on the first engine. `counted` is a field of the response's usage."""
        rates: list[float] = []
        last_at = time.monotonic() + PROBES_S
        while len(rates) < PROBE_COUNT and (began := time.monotonic()) < last_at:
            prompt = " ".join(secrets.choice(WORDS) for _ in range(prompt_tokens))
            body = {"model": self.model, "prompt": prompt, "max_tokens": output_tokens, "ignore_eos": True}
            response = self._ask(f"{self.urls[0]}/v1/completions", body, PROBE_TIMEOUT_S)
            usage = re.search(rf'"{counted}":\s*([1-9]\d*)', response)
            rates.append((int(usage[1]) if usage else max(prompt_tokens, output_tokens)) / (time.monotonic() - began))
        return float(f"{max(rates):.2g}")

    def output_token_s(self) -> float:
        return 1 / self._probe(1, PROBE_OUTPUT_TOKENS, "completion_tokens")

    def scale(self, shrink: int, kv_tokens: int, prefill_tps: float, binaries: Path | None) -> Scale:
        """Figures that are given are not measured. Without a grapevine to read it, the cache size is assumed."""
        if binaries:
            told_tokens, context_tokens = self._sizes(binaries)
        else:
            told_tokens = PUBLISHED_KV_TOKENS
            context_tokens = min(int(self._models(url)[self.model].get("max_model_len") or 0) for url in self.urls)
        kv_tokens = kv_tokens or told_tokens
        if not kv_tokens:
            raise BenchmarkError("the engines do not report the size of their KV cache. Give it with --kv-tokens.")
        context_tokens = context_tokens or kv_tokens
        probe_tokens = min(PROBE_TOKENS // shrink, min(context_tokens, kv_tokens) // 2)
        prefill_tps = prefill_tps or self._probe(probe_tokens, 1, "prompt_tokens")
        return Scale(len(self.urls), kv_tokens, prefill_tps, context_tokens, shrink, shrink)

    def cache_counters(self) -> tuple[float, float]:
        """The cached and all prompt tokens so far. Engines without these metrics add nothing."""
        totals = [0.0, 0.0]
        for url in self.urls:
            with contextlib.suppress(BenchmarkError):
                text = self._ask(f"{url}/metrics")
                names = next((pair for pair in CACHE_COUNTERS if f"\n{pair[0]}" in text), CACHE_COUNTERS[-1])
                for at, name in enumerate(names):
                    totals[at] += _sum_of(name, text)
        return totals[0], totals[1]

    def is_idle(self) -> bool:
        """Whether vLLM neither runs nor queues a request."""
        return not any(
            _sum_of("vllm:num_requests_(?:running|waiting)", self._ask(f"{url}/metrics")) for url in self.urls
        )
