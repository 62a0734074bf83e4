"""The tokens in the access log against the engines' own counters, and what asking for them changes for a client."""

from __future__ import annotations

import contextlib
import functools
import json
import random
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness import client, fleets
from harness.case import Case, Group, chat, expect, words
from harness.cases_doctor import without
from harness.cases_vllm import pair
from harness.engines import MODEL, Setup, vllm
from harness.fleet import Fleet, mesh
from launcher.process import wait_for

KEY = "key-of-a-tenant"
CHAT, COMPLETIONS = "/v1/chat/completions", "/v1/completions"
UNASKED: list[dict[str, Any]] = [
    {},
    {"stream_options": None},
    {"stream_options": {"include_usage": False}},
    {"stream_options": {"include_usage": False, "continuous_usage_stats": True}},
]
CACHED = {"vllm": "vllm:prefix_cache_hits_total", "sglang": "sglang:cached_tokens_total"}
# They differ between any two answers.
VARYING = ("id", "created", "timings", "prompt_tokens_details")


@dataclass
class Billing:
    """A router with a tenant and an access log."""

    port: int
    log: Path
    count: int = 0

    def ask(self, path: str, body: dict[str, Any]) -> client.Answer:
        answer = client.ask(self.port, path, body, key=KEY)
        expect(answer.status == 200, f"{path}: status {answer.status}: {answer.body[:200]!r}")
        self.count += 1
        return answer

    def logged(self) -> list[dict[str, Any]]:
        """The lines of tenants."""
        return [line for line in map(json.loads, self.log.read_text().split("\n")[:-1]) if line.get("tenant")]

    def written(self) -> list[dict[str, Any]]:
        return [line for line in self.logged() if line["method"] == "POST"]

    def has_written(self, count: int) -> bool:
        return len(self.written()) >= count

    def lines(self) -> list[dict[str, Any]]:
        """Those of all requests so far, none of which may have an estimate."""
        wait_for("the access lines", lambda: len(self.written()) == self.count, 30)
        estimated = [(number, line["path"]) for number, line in enumerate(self.written()) if line.get("estimated")]
        expect(not estimated, f"estimated: {estimated}")
        return self.written()


@contextlib.contextmanager
def billing(fleet: Fleet, *more: str) -> Iterator[Billing]:
    log = fleet.setup.logs / f"{fleet.name}-{random.getrandbits(32):x}.access"
    options = ["--tenant-api-keys", f"acme:{KEY}", "--log-json", "--access-log", str(log), *more]
    with mesh(fleet.setup, fleet.options(fleet.engines) + options) as routers:
        yield Billing(routers[0].port, log)


def requests(source: random.Random) -> Iterator[tuple[str, dict[str, Any]]]:
    """Each API, streamed or not, with and without asking. All prompts begin alike, so that some tokens are cached."""
    opening = words(70, source)
    asked = {"stream_options": {"include_usage": True}}
    for path in (CHAT, COMPLETIONS, "/v1/messages", "/v1/responses"):
        options = [*UNASKED, asked] if path in (CHAT, COMPLETIONS) else [{}]
        for more in [{}, *({"stream": True} | one for one in options)]:
            text, tokens = f"{opening} {words(source.randint(1, 80), source)}", source.randint(2, 12)
            messages = [{"role": "user", "content": text}]
            bodies: dict[str, dict[str, Any]] = {
                CHAT: chat(messages, tokens),
                COMPLETIONS: {"prompt": text, "max_tokens": tokens},
                "/v1/messages": {"messages": messages, "max_tokens": tokens},
                "/v1/responses": {"input": text, "max_output_tokens": tokens + 16, "store": False},
            }
            yield path, {"model": MODEL} | bodies[path] | more
    # vLLM reports the cached tokens of only one prompt of a batch, so these have none.
    batch = [words(70, source), words(9, source)]
    yield COMPLETIONS, {"model": MODEL, "prompt": batch, "max_tokens": 5, "stream": True}


def the_log_sums_up_to_the_counters(kind: str, fleet: Fleet) -> str:
    names = [f"{kind}:prompt_tokens_total", f"{kind}:generation_tokens_total", CACHED[kind]]

    def counted() -> list[int]:
        return [round(client.metric(fleet.engines[0].port, name)) for name in names]

    # SGLang generates a token for a health check.
    with billing(fleet, "--health-check-interval-secs", "3600") as router:
        before = counted()
        for path, body in requests(random.Random(1)):
            router.ask(path, body)
        lines = router.lines()
        fields = ("prompt_tokens", "output_tokens", "prompt_cached_tokens")
        sums = [sum(max(line[field], 0) for line in lines) for field in fields]
        wait_for("the engine has counted", lambda: counted()[1] - before[1] >= sums[1], 30)
        grown = [now - then for now, then in zip(counted(), before, strict=True)]
    expect(sums == grown, f"the log has {sums} prompt, output and cached tokens, and the engine {grown}")
    return f"{len(lines)} requests: {sums[0]} prompt, {sums[1]} output and {sums[2]} cached tokens in both"


def the_hit_rate_is_that_of_the_counters(fleet: Fleet) -> str:
    source = random.Random(3)
    with billing(fleet, "--dashboard-window-secs", "3600", "--control-plane-api-keys", "1:a:user:operator") as router:
        for _ in range(2):
            messages, text = [{"role": "user", "content": words(400, source)}], words(300, source)
            for _ in range(7):
                router.ask(CHAT, {"model": MODEL, "messages": messages, "max_tokens": 1})
                router.ask("/v1/responses", {"model": MODEL, "input": text, "max_output_tokens": 16, "store": False})
        router.lines()
        traffic = json.loads(client.ask(router.port, "/grapevine/v1/overview", key="operator").body)["traffic"]
    port = fleet.engines[0].port
    due = client.metric(port, CACHED["vllm"]) / client.metric(port, "vllm:prefix_cache_queries_total")
    said = f"{traffic['hit_rate']:.1%} in top, {due:.1%} by the engine's counters"
    expect(abs(traffic["hit_rate"] - due) < 0.05, said)
    expect("hit_rate" in traffic["estimated"], f"it is not marked as an estimate: {traffic}")
    return said


def comparable(value: Any) -> Any:
    if isinstance(value, dict):
        # A node puts the fingerprint back at the end of its chunk, where vLLM 0.36 has another member behind it.
        members = sorted(value.items(), key=lambda member: member[0] == "system_fingerprint")
        return [(name, None if name in VARYING else comparable(one)) for name, one in members]
    return [comparable(one) for one in value] if isinstance(value, list) else value


def the_client_gets_the_same_events(fleet: Fleet) -> str:
    text = words(20, random.Random(2))
    prompts: dict[str, dict[str, Any]] = {
        CHAT: {"messages": [{"role": "user", "content": text}]},
        COMPLETIONS: {"prompt": text},
    }
    with billing(fleet) as asking, billing(fleet, "--stream-usage", "off") as plain:
        for path, prompt in prompts.items():
            for more in UNASKED:
                # With more tokens, an engine under load puts two into one chunk.
                body = {"model": MODEL, "max_tokens": 1, "temperature": 0, "stream": True} | prompt | more
                got, wanted = (router.ask(path, body).events() for router in (asking, plain))
                expect(comparable(got) == comparable(wanted), f"{path} {more}: {got} and not {wanted}")
        expect(all(line["output_tokens"] == 1 for line in asking.lines()), "the output is miscounted")
    return f"{asking.count} streams, all counted by the engine"


def forcing_vllm(setup: Setup) -> Fleet:
    return Fleet(setup, "forcing-vllm", [vllm(setup, "forcing-vllm", "--enable-force-include-usage")], nodes=0)


def default_vllm(setup: Setup) -> Fleet:
    """It reports cached tokens only in Responses."""
    engine = without("--enable-prompt-tokens-details", vllm(setup, "default-vllm"))
    return Fleet(setup, "default-vllm", [engine], nodes=0)


def same_events(name: str) -> Case:
    return Case(f"{name}_usage_the_client_gets_the_same_events", the_client_gets_the_same_events)


def same_sums(kind: str) -> Case:
    check = functools.partial(the_log_sums_up_to_the_counters, kind)
    return Case(f"{kind}_usage_the_log_sums_up_to_the_counters", check)


GROUPS = [
    Group([same_sums("vllm"), same_events("vllm")], fleets.one_vllm),
    Group([Case("vllm_usage_the_hit_rate_is_the_engines", the_hit_rate_is_that_of_the_counters)], default_vllm),
    Group([same_sums("sglang"), same_events("sglang")], fleets.one_sglang),
    Group([same_events("llama")], fleets.one_llama),
    Group([same_events("ollama")], fleets.one_ollama),
    Group([same_events("vllm_forcing")], forcing_vllm),
    Group([same_events("sglang_pair")], fleets.sglang_pair),
    Group([same_events("vllm_pair")], pair),
]
