"""The requests of documented.py get responses of the same status and shape through a node as directly."""

from __future__ import annotations

import contextlib
import functools
import http.client
import json
from collections.abc import Callable, Iterator
from typing import Any

from harness import client, documented, fleets
from harness.case import Case, Group, expect
from harness.documented import Request
from harness.engines import MODEL, Engine, Setup, llama, sglang, vllm
from harness.fleet import Fleet, mesh
from launcher.cluster import start_engines, worker_flags
from launcher.process import Processes

TENANT_KEY = "the-key-of-a-tenant"
# These are the intended differences, which docs/serve/requests.md lists.
CLOSED = {"/slots", "/resume", "/api/delete"}
BROADCAST = {"/v1/unload_lora_adapter", "/reset_prefix_cache", "/flush_cache", "/abort_request"}
ONLY_POST = {"/generate", "/flush_cache"}
FOR_OPERATORS = BROADCAST | {"/metrics"}
NOT_FOR_TENANTS = {"/load", "/v1/loads", "/api/ps", "/docs", "/openapi.json"}
OWN_BODY = BROADCAST | {"/health", "/health_generate"}
# Which of these SGLang reports in `meta_info` depends on its timing, its cache and its role.
UNSTEADY_FIELDS = {
    *("after_prefill", "before_queue", "other_queue", "prefill_finished_time", "prefill_latency"),
    *("storage_prefetch_wait", "storage_staging_wait", "decode_prebuilt_finish_time", "cached_tokens_details"),
}


def send(port: int, request: Request, key: str = "") -> client.Answer:
    headers = {"authorization": f"Bearer {key}"} if key else {}
    body = None if request.body is None else json.dumps(request.body, indent=1)
    headers |= {"content-type": request.content_type} if body else {}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=client.TIMEOUT_S)) as connection:
        connection.request(request.method, request.path, body, headers)
        response = connection.getresponse()
        return client.Answer(
            response.status, {name.lower(): value for name, value in response.getheaders()}, response.read()
        )


def fields(value: Any, path: str) -> Iterator[str]:
    """The path and type of each value inside `value`."""
    yield f"{path}: {'number' if type(value) in (int, float) else type(value).__name__}"
    if isinstance(value, dict):
        for name in value.keys() - UNSTEADY_FIELDS:
            yield from fields(value[name], f"{path}.{name}")
    elif isinstance(value, list):
        for inner in value:
            yield from fields(inner, f"{path}[]")


def shape(response: client.Answer) -> set[str]:
    """A stream has the fields of all its events, since a busy engine puts several tokens into one."""
    media_type = response.headers.get("content-type", "").partition(";")[0]
    found = {f"status {response.status}", f"type {media_type}"}
    values = []
    if media_type == "text/event-stream":
        found |= {line for line in response.body.decode().splitlines() if line.startswith("event:")}
        values = response.events()
    elif media_type == "application/x-ndjson":
        values = [json.loads(line) for line in response.body.splitlines()]
    elif media_type == "application/json" and response.body:
        values = [response.json()]
    return found | {field for value in values for field in fields(value, "")}


def refusal(request: Request, *, is_tenant: bool) -> int | None:
    """The status with which a node is meant to refuse the request."""
    if request.path in ONLY_POST and request.method != "POST":
        return 405
    if request.path in CLOSED or (is_tenant and request.path in NOT_FOR_TENANTS):
        return 403
    if request in documented.OTHER_NAMES:
        return 404
    return 401 if is_tenant and request.path in FOR_OPERATORS else None


def difference(kind: str, request: Request, own: client.Answer, routed: client.Answer, key: str) -> str:
    if own.status != request.status:
        return f"the engine itself responds {own.status}: {own.body[:200]!r}"
    status = refusal(request, is_tenant=bool(key)) or own.status
    if routed.status != status:
        return f"status {routed.status}, not {status}: {routed.body[:200]!r}"
    if status != own.status or request.path in OWN_BODY:
        return ""
    wanted, got = shape(own), shape(routed)
    if (kind, request.path) == ("llama", "/v1/models"):
        wanted = {field for field in wanted if not field.startswith(".models")}
    elif (kind, request.path) == ("sglang", "/v1/rerank"):
        wanted, got = set(fields(own.json(), "")), set(fields(routed.json()["results"], ""))
        got.discard("[].document: NoneType")
    return "" if wanted == got else f"lacks {sorted(wanted - got)[:8]}, adds {sorted(got - wanted)[:8]}"


def responses_agree(requests: list[Request], fleet: Fleet) -> str:
    """A node edits a tenant's bodies and streams, and beside another model it must find the one that is named."""
    engine, options, failures = fleet.reference or fleet.engines[0], fleet.options(fleet.engines), []
    with contextlib.ExitStack() as stack:
        mocks = stack.enter_context(Processes(fleet.setup.logs, fleet.setup.programs))
        others = worker_flags(start_engines(mocks, "--model", "other", "--count", 3))
        (keyed,) = stack.enter_context(mesh(fleet.setup, [*options, "--tenant-api-keys", f"acme:{TENANT_KEY}"]))
        (mixed,) = stack.enter_context(mesh(fleet.setup, [*options, *others]))
        mixed.wait_until_knows(1, len(fleet.engines) + 3)
        for request in requests:
            own = send(engine.port, request)
            ways = [("alone", fleet.routers[0], ""), ("as a tenant", keyed, TENANT_KEY)]
            if MODEL in f"{request.path} {request.body}":
                ways.append(("beside another model", mixed, ""))
            for way, router, key in ways:
                if found := difference(engine.kind, request, own, send(router.port, request, key), key):
                    failures.append(f"{request.method} {request.path} {json.dumps(request.body)[-130:]} {way}: {found}")
                    break
    expect(not failures, "\n    ".join([f"{len(failures)} of {len(requests)} differ", *failures]))
    return f"{len(requests)} requests"


def trailing_slashes_stay_at_the_node(fleet: Fleet) -> str:
    """The engine redirects such a path to its own address. A node serves it, or redirects to itself."""
    engine, node = fleet.engines[0].port, fleet.routers[0].port
    chat = Request("POST", "/v1/chat/completions/", {"model": MODEL, "messages": documented.USER, "max_tokens": 2})
    for request in (chat, Request("GET", "/v1/models/")):
        own, routed = send(engine, request), send(node, request)
        expect(own.status == 307, f"the engine responds to {request.path} with {own.status}")
        expect(routed.status == 200, f"the node responds to {request.path} with {routed.status}")
    given, got = (send(port, Request("GET", "/openapi.json/")).headers.get("location", "") for port in (engine, node))
    expect(given.startswith("http://") and got == "/openapi.json", f"{given} became {got}")
    return f"{given} became {got}"


def alone(start: Callable[..., Engine], name: str, options: str, **more: Any) -> Callable[[Setup], Fleet]:
    return lambda setup: Fleet(setup, name, [start(setup, name, *options.split(), **more)], nodes=1)


def group(name: str, requests: list[Request], fleet: Callable[[Setup], Fleet]) -> Group:
    return Group([Case(name, functools.partial(responses_agree, requests))], fleet)


VLLM_ROUTES = "--enable-scale-out --enable-tokenizer-info-endpoint --enable-auto-tool-choice --tool-call-parser hermes"
GROUPS = [
    group(
        "vllm_documented_requests",
        documented.VLLM,
        alone(vllm, "vllm-routes", VLLM_ROUTES, environment={"VLLM_SERVER_DEV_MODE": "1"}),
    ),
    group("vllm_documented_pooling", documented.VLLM_POOLING, alone(vllm, "vllm-pooling", "--runner pooling")),
    Group([Case("vllm_trailing_slashes_stay_at_the_node", trailing_slashes_stay_at_the_node)], fleets.one_vllm),
    group("sglang_documented_requests", documented.SGLANG, fleets.one_sglang),
    group("sglang_pair_documented_requests", documented.SGLANG_PAIR, fleets.sglang_pair),
    group("sglang_documented_pooling", documented.SGLANG_POOLING, alone(sglang, "sglang-pooling", "--is-embedding")),
    group("llama_documented_requests", documented.LLAMA, fleets.one_llama),
    group(
        "llama_documented_pooling",
        documented.LLAMA_POOLING,
        alone(llama, "llama-pooling", "--embeddings --pooling mean"),
    ),
    group("llama_documented_reranking", documented.LLAMA_RERANKING, alone(llama, "llama-reranking", "--reranking")),
    group("ollama_documented_requests", documented.OLLAMA, fleets.one_ollama),
]
