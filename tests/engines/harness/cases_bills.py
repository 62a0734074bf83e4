"""What a tenant is billed on each path that an engine serves, and what it gets of another tenant's."""

from __future__ import annotations

import functools
import random
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness import client, fleets
from harness.case import Case, Group, expect, words
from harness.cases_usage import KEY, Billing, billing
from harness.engines import MODEL, Setup, sglang, vllm
from harness.fleet import Fleet
from launcher.process import wait_for

Body = dict[str, Any]
OTHER_KEY = "key-of-another-tenant"
TOKENS = 24
# SGLang generates a token for a health check.
QUIET = ("--health-check-interval-secs", "3600")
REFERENCE = Path(__file__).parents[3] / "docs/reference/paths.md"


def paths_that_compute(work: str) -> list[str]:
    """Those of the route table that a tenant reaches, and whose column "computes" matches `work`."""
    return re.findall(rf"^\| `(/[^`]*)` \| \w+ \| POST \| (?:{work}) \|", REFERENCE.read_text(), re.M)


def bodies(path: str, source: random.Random) -> list[Body]:
    """The shapes that engines take at `path`. An engine refuses those that are not its own."""
    text, batch = words(150, source), [words(40, source) for _ in range(4)]
    limit = {"max_tokens": TOKENS, "ignore_eos": True}
    dialog: Body = {"messages": [{"role": "user", "content": text}]}
    sampling = {"sampling_params": {"max_new_tokens": TOKENS, "ignore_eos": True}}
    ollama: Body = {"options": {"num_predict": TOKENS}}
    ranking: Body = {"query": words(20, source), "documents": batch}
    labels: Body = {"query": words(20, source), "items": batch, "label_token_ids": [300, 301]}
    generating: dict[str, list[Body]] = {
        "/v1/chat/completions/batch": [{"messages": [[{"role": "user", "content": one}] for one in batch]} | limit],
        "/generate": [{"text": text} | sampling, {"text": batch} | sampling],
        "/vertex_generate": [{"instances": [{"text": one} for one in batch], "parameters": sampling}],
        "/inference/v1/generate": [{"token_ids": source.choices(range(300, 900), k=150), "sampling_params": limit}],
        "/v1/responses": [{"input": text, "max_output_tokens": TOKENS}],
        "/api/chat": [dialog | ollama],
        "/api/generate": [{"prompt": text} | ollama],
    }
    if re.search("chat|messages|invocations", path):
        generating.setdefault(path, [dialog | limit])
    elif "completion" in path:
        generating[path] = [{"prompt": text} | limit, {"prompt": batch} | limit]
    if path in generating:
        # vLLM cannot stream a batch of chats. It then returns and reports only the last token of each answer.
        streams = [False] if path.endswith("/batch") else [False, True]
        return [body | {"stream": is_stream} for body in generating[path] for is_stream in streams]
    if re.search("rerank|scor", path):
        return [ranking, labels, {"text_1": words(20, source), "text_2": batch}]
    return [{"/v2/embed": {"texts": batch}, "/encode": {"text": batch}}.get(path, {"input": batch})]


def served(router: Billing, path: str, body: Body) -> dict[str, Any] | None:
    """The access line of a request; None if the engine does not serve it."""
    count = len(router.written())
    answer = client.ask(router.port, path, {"model": MODEL} | body, key=KEY)
    wait_for("the access line", lambda: len(router.written()) > count, 30)
    return router.written()[-1] if answer.status == 200 else None


def counted(kind: str, fleet: Fleet) -> int:
    names = [f"{kind}:prompt_tokens_total", f"{kind}:generation_tokens_total"]
    return sum(round(client.metric(fleet.engines[0].port, name)) for name in names)


def bills(kind: str, fleet: Fleet, router: Billing) -> Iterator[tuple[str, int, int, bool]]:
    """For each request that the engine serves: its name, the billed tokens, the counted ones, and the mark."""
    source = random.Random(1)
    # A request for text crashes an SGLang that serves embeddings.
    for path in paths_that_compute("prompt" if fleet.name == "embedding-sglang" else "text|prompt"):
        for number, body in enumerate(bodies(path, source)):
            before = counted(kind, fleet)
            line = served(router, path, body)
            if line is not None:
                billed = line["prompt_tokens"] + line["output_tokens"]
                yield f"{path} ({number})", billed, counted(kind, fleet) - before, bool(line.get("estimated"))


def each_path_is_billed_as_counted(kind: str, fleet: Fleet) -> str:
    with billing(fleet, *QUIET) as router:
        results = list(bills(kind, fleet, router))
    wrong = [one for one in results if abs(one[1] - one[2]) > one[2] * (0.25 if one[3] else 0.02)]
    expect(len(results) >= 2 and not wrong, f"of {len(results)}, these have wrong bills: {wrong}")
    estimates = [f"{name}: {billed} of {tokens}" for name, billed, tokens, is_marked in results if is_marked]
    paths = sorted({name.split()[0] for name, *_ in results})
    return f"{len(results)} requests at {' '.join(paths)}; estimated: {estimates}"


def generation_is_billed_without_estimates(paths: list[str], fleet: Fleet) -> str:
    """For engines that have no counters."""
    with billing(fleet) as router:
        for path in paths:
            for body in bodies(path, random.Random(1)):
                line = served(router, path, body) or {}
                is_exact = line.get("prompt_tokens", 0) >= 150 and not line.get("estimated")
                expect(is_exact and line["output_tokens"] >= TOKENS, f"{path} {list(body)}: {line}")
    return " ".join(paths)


def a_background_response_is_billed_and_hidden(kind: str, fleet: Fleet) -> str:
    body = {"model": MODEL, "input": words(150, random.Random(2)), "max_output_tokens": 200, "background": True}
    with billing(fleet, *QUIET, "--tenant-api-keys", f"other:{OTHER_KEY}") as router:
        before = counted(kind, fleet)
        made = router.ask("/v1/responses", body).json()["id"]
        expect(made.startswith("resp_gv1"), f"the engine has chosen the id {made}")
        wait_for("the bill", lambda: len(router.logged()) == 2, 120)
        line, tokens = router.logged()[1], counted(kind, fleet) - before
        expect(line["prompt_tokens"] + line["output_tokens"] == tokens, f"{tokens} were counted: {line}")
        statuses = [client.ask(router.port, f"/v1/responses/{made}", key=key).status for key in (KEY, OTHER_KEY)]
        expect(statuses == [200, 404], f"its tenant and another get {statuses}")
        router.ask(
            "/v1/responses", {"model": MODEL, "input": "a", "previous_response_id": made, "max_output_tokens": 16}
        )
    return f"{tokens} tokens in the bill and the counters"


def a_salt_keeps_caches_apart(fleet: Fleet) -> str:
    keys = ("--tenant-api-keys", f"other:{OTHER_KEY}")
    paths = ["/v1/chat/completions", "/v1/completions", "/v1/messages", "/v1/responses"]
    source = random.Random(3)
    with billing(fleet, *keys) as router:
        for path in paths:
            body = {"model": MODEL} | bodies(path, source)[0]
            count = len(router.written())
            for key in (KEY, KEY, OTHER_KEY):
                expect(client.ask(router.port, path, body, key=key).status == 200, path)
            wait_for("the access lines", functools.partial(router.has_written, count + 3), 30)
            cached = [line["prompt_cached_tokens"] for line in router.written()[count:]]
            expect([tokens > 100 for tokens in cached] == [False, True, False], f"{path}: {cached} cached tokens")
    return " ".join(paths)


def storing_vllm(setup: Setup) -> Fleet:
    engine = vllm(setup, "storing-vllm", environment={"VLLM_ENABLE_RESPONSES_API_STORE": "1"})
    return Fleet(setup, "storing-vllm", [engine], nodes=0)


def storing_sglang(setup: Setup) -> Fleet:
    return Fleet(setup, "storing-sglang", [sglang(setup, "storing-sglang", "--enable-response-store")], nodes=0)


def embedding_vllm(setup: Setup) -> Fleet:
    engine = vllm(setup, "embedding-vllm", "--runner", "pooling", "--convert", "embed")
    return Fleet(setup, "embedding-vllm", [engine], nodes=0)


def embedding_sglang(setup: Setup) -> Fleet:
    return Fleet(setup, "embedding-sglang", [sglang(setup, "embedding-sglang", "--is-embedding")], nodes=0)


def each_path(name: str, kind: str) -> Case:
    return Case(f"{name}_bills_each_path", functools.partial(each_path_is_billed_as_counted, kind))


def cases(kind: str) -> list[Case]:
    background = functools.partial(a_background_response_is_billed_and_hidden, kind)
    return [
        each_path(kind, kind),
        Case(f"{kind}_bills_a_background_response", background),
        Case(f"{kind}_bills_a_salt_keeps_caches_apart", a_salt_keeps_caches_apart),
    ]


def own_paths(name: str, *paths: str) -> list[Case]:
    return [Case(f"{name}_bills_its_own_paths", functools.partial(generation_is_billed_without_estimates, list(paths)))]


GROUPS = [
    Group(cases("vllm"), storing_vllm),
    Group(cases("sglang"), storing_sglang),
    Group([each_path("vllm_embedding", "vllm")], embedding_vllm),
    Group([each_path("sglang_embedding", "sglang")], embedding_sglang),
    Group(own_paths("llama", "/completion"), fleets.one_llama),
    Group(own_paths("ollama", "/api/chat", "/api/generate"), fleets.one_ollama),
]
