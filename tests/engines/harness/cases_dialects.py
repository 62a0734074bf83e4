"""What works against one engine works through a cluster: hybrid ranks, LoRA resolvers, aliases, Ollama's API."""

from __future__ import annotations

import collections
import contextlib
import http.client
import itertools
import json
import random
import shutil

from harness import client
from harness.case import Case, Group, chat, expect, words
from harness.cases_events import EVENTS
from harness.engines import MODEL, Setup, llama, ollama, vllm, with_ranks
from harness.fleet import Fleet, as_workers, mesh
from launcher.loopback import free_port
from launcher.process import wait_for

CHAT = "/v1/chat/completions"
ADAPTERS = [f"tuned-{number}" for number in range(4)]


def question(seed: int) -> list[dict[str, str]]:
    return [{"role": "user", "content": words(80, random.Random(seed))}]


# ---- vLLM ----


def hybrid_hosts(setup: Setup) -> Fleet:
    """One engine of four ranks, as two hosts with an API server each."""
    shared = (
        *("--data-parallel-size-local", "2", "--data-parallel-hybrid-lb"),
        *("--data-parallel-address", "127.0.0.1", "--data-parallel-rpc-port", str(free_port())),
        *("--kv-events-config", json.dumps(EVENTS)),
    )
    hosts = [vllm(setup, f"vllm-from-{rank}", *shared, "--data-parallel-start-rank", str(rank)) for rank in (0, 2)]
    hosts = [with_ranks(host, 4) for host in hosts]
    return Fleet(setup, "hybrid", hosts, lambda engines: ["--dp-aware", *as_workers(engines)], nodes=2)


def ranks_of_all_hosts_are_workers(fleet: Fleet) -> str:
    """Each rank computes exactly the requests that the nodes have sent to its worker."""
    ranks = {f"{engine.url}@{place}": engine for engine in fleet.engines for place in (0, 1)}

    def are_ready() -> bool:
        return all({one["url"] for one in node.workers() if one["is_healthy"]} == set(ranks) for node in fleet.routers)

    def computed() -> list[float]:
        name = "vllm:request_success_total"
        return [client.metric(host.port, name, engine=str(rank)) for rank, host in enumerate(ranks.values())]

    wait_for("each rank is a worker", are_ready, 60)
    bodies = [chat(question(number), 1) for number in range(48)]
    sent = collections.Counter(client.ask(fleet.routers[i % 2].port, CHAT, one).worker for i, one in enumerate(bodies))
    expect(set(sent) == set(ranks), f"some ranks got nothing: {sent}")
    wait_for(f"the ranks have counted {sent}", lambda: computed() == [sent[url] for url in ranks], 30)
    return f"requests by rank: {computed()}"


def resolving_engines(setup: Setup) -> Fleet:
    folder = setup.logs / "resolved-adapters"
    for name in (*ADAPTERS, "../outside"):
        shutil.copytree(setup.models / "adapter", folder / name)
        config = folder / name / "adapter_config.json"
        base = {"base_model_name_or_path": str(setup.models / "llama")}
        config.write_text(json.dumps(json.loads(config.read_text(encoding="utf-8")) | base), encoding="utf-8")
    environment = {"VLLM_PLUGINS": "lora_filesystem_resolver", "VLLM_LORA_RESOLVER_CACHE_DIR": str(folder)}
    options = ("--enable-lora", "--served-model-name", MODEL, str(setup.models / "llama"))
    engines = [vllm(setup, f"vllm-resolving-{i}", *options, environment=environment) for i in (1, 2)]
    return Fleet(setup, "resolving", engines)


def adapters_are_loaded_when_named(fleet: Fleet) -> str:
    def ask(number: int, model: str) -> client.Answer:
        body = chat(question(number), 4, temperature=0, model=model)
        return client.ask(fleet.routers[number % len(fleet.routers)].port, CHAT, body)

    for number, name in enumerate(ADAPTERS):
        response = ask(number, name)
        expect(response.status == 200, f"{name} gets {response.status}")
        expect(response.text() != ask(number, MODEL).text(), f"{name} responds like the base model")
    expect(ask(0, "missing").status == 404, "an adapter that does not exist is served")
    responses = [ask(number, ADAPTERS[0]) for number in range(10, 40)]
    expect(all(response.status == 200 for response in responses), "a request fails while its adapter spreads")
    shares = collections.Counter(response.worker for response in responses)
    lists = [client.ask(engine.port, "/v1/models").body.decode() for engine in fleet.engines]
    expect(all(ADAPTERS[0] in listed for listed in lists), "the adapter has no second engine for failover")
    expect("worker.adapter_loaded" in fleet.log(), "no node has logged a load")
    return f"{len(ADAPTERS)} adapters; requests for the first by engine: {sorted(shares.values())}"


def no_path_leads_to_another_tenants_adapter(fleet: Fleet) -> str:
    own, foreign = ADAPTERS[:2]
    path = f"{own}/../{foreign}"
    tenancy = ["--tenant-api-keys", "acme:key-of-acme", "--tenant-models", f"acme={MODEL},{own}*"]
    with mesh(fleet.setup, [*as_workers(fleet.engines), *tenancy], 1) as (router,):

        def status_of(model: str) -> int:
            return client.ask(router.port, CHAT, chat(question(0), 4, model=model), key="key-of-acme").status

        expect(status_of(own) == 200, "the tenant does not get its own adapter")
        expect(status_of(path) == 404, f"the tenant gets {path}")
        lists = [client.ask(engine.port, "/v1/models").body.decode() for engine in fleet.engines]
        expect(all(path not in listed for listed in lists), f"an engine has loaded {path}")
        direct = client.ask(fleet.engines[0].port, CHAT, chat(question(0), 4, model=path)).status
    return f"404 for {path}, which vLLM itself answers with {direct}"


def no_name_leaves_the_resolvers_folder(fleet: Fleet) -> str:
    """The callers have no allowlist. vLLM itself takes each of these requests, and then lists the name."""
    names = ["../outside", str(fleet.setup.logs / "outside"), f"{ADAPTERS[0]}/../../outside", f"./{ADAPTERS[0]}"]
    header = {"X-Amzn-SageMaker-Adapter-Identifier": "./../outside"}
    invalid = '{"b": NaN, "model": "../outside/", "prompt": "a"}'

    def post(port: int, path: str, body: str, headers: dict[str, str]) -> int:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=client.TIMEOUT_S)) as connection:
            connection.request("POST", path, body, {"Content-Type": "application/json"} | headers)
            return connection.getresponse().status

    def statuses(port: int) -> list[int]:
        bodies = [json.dumps(chat(question(0), 4, model=name)) for name in names]
        named = [post(port, path, body, {}) for path in (CHAT, "/tokenize") for body in bodies]
        invocation = post(port, "/invocations", json.dumps(chat(question(0), 4)), header)
        return [*named, invocation, post(port, "/tokenize", invalid, {})]

    def lists() -> list[set[str]]:
        return [{one["id"] for one in client.ask(e.port, "/v1/models").json()["data"]} for e in fleet.engines]

    before = lists()
    routed = statuses(fleet.routers[0].port)
    expect(set(routed) == {404}, f"through a node: {routed}")
    expect(lists() == before, f"the engines have loaded something: {lists()}")
    for router in fleet.routers:
        response = client.ask(router.port, CHAT, chat(question(0), 4, model=str(fleet.setup.models / "llama")))
        expect(response.status == 200, f"the absolute path that the engines list gets {response.status}")
    direct = statuses(fleet.engines[0].port)
    expect(set(direct) == {200} and lists()[0] >= {*names, *header.values()}, f"directly: {direct}, {lists()[0]}")
    return f"404 for {len(routed)} requests that vLLM itself answers with 200; its listed path is served"


# ---- llama.cpp ----


def two_models(setup: Setup) -> Fleet:
    """Both servers also have the name of every model here, which is the last in the alphabet and so not their id."""
    ranking = llama(setup, "llama-ranking", "--alias", "ranker", "--reranking")
    return Fleet(setup, "llama-models", [llama(setup, "llama-aliased", "--alias", "qwen,gpt-4o-mini"), ranking])


def aliases_are_served(fleet: Fleet) -> str:
    for router, name in itertools.product(fleet.routers, ("qwen", "gpt-4o-mini")):
        response = client.ask(router.port, CHAT, chat(question(0), 4, model=name))
        expect((response.status, response.worker) == (200, fleet.engines[0].url), f"{name} gets {response.status}")
    return "both names at every node"


def scores_keep_their_shape(fleet: Fleet) -> str:
    for path, member in itertools.product(("/rerank", "/v1/rerank"), ("texts", "documents")):
        body = {"model": "ranker", "query": "the node", member: ["a new key"]}
        direct, routed = (client.ask(port, path, body) for port in (fleet.engines[1].port, fleet.routers[0].port))
        expect(direct.status == 200, f"the engine responds {direct.body[:300]!r}")
        expect(isinstance(direct.json(), list) == (member == "texts"), f"the engine has changed: {direct.body!r}")
        expect(routed.json() == direct.json(), f"directly {direct.body!r}, through a node {routed.body!r}")
    return "an array for texts, an object for documents"


# ---- Ollama ----


def three_ollamas(setup: Setup) -> Fleet:
    return Fleet(setup, "ollamas", [ollama(setup, f"ollama-{i}") for i in range(3)])


def conversations_stay_on_their_host(fleet: Fleet) -> str:
    conversations = []
    for number in range(12):
        messages: list[dict[str, str]] = []
        hosts = []
        for turn in range(4):
            messages += question(100 * number + turn)
            body = {"model": MODEL, "messages": messages, "options": {"num_predict": 16}}
            port = fleet.routers[(number + turn) % len(fleet.routers)].port
            response = client.ask(port, "/api/chat", body | ({"stream": False} if number % 2 else {}))
            expect(response.status == 200, f"status {response.status}: {response.body[:300]!r}")
            lines = [json.loads(line) for line in response.body.splitlines()]
            expect(lines[-1]["done"], f"the response is cut: {lines[-1]}")
            messages.append({"role": "assistant", "content": "".join(line["message"]["content"] for line in lines)})
            hosts.append(response.worker)
        conversations.append(hosts)
    moved = sum(a != b for hosts in conversations for a, b in itertools.pairwise(hosts))
    begun = collections.Counter(hosts[0] for hosts in conversations)
    expect(moved == 0, f"{moved} of 36 turns changed their host")
    expect(len(begun) > 1, "one host got all conversations")
    return f"0 of 36 turns moved; begun on {sorted(begun.values())}"


def lists_have_the_models_of_all_hosts(fleet: Fleet) -> str:
    for engine in fleet.engines:
        client.ask(engine.port, "/api/copy", {"source": MODEL, "destination": engine.name})
    for path in ("/api/ps", "/api/tags"):
        direct = [model for engine in fleet.engines for model in client.ask(engine.port, path).json()["models"]]
        for router in fleet.routers:
            routed = client.ask(router.port, path).json()["models"]
            names = sorted(model["name"] for model in routed)
            expect(names == sorted({model["name"] for model in direct}), f"{path} has {names}")
            expect(all(model in direct for model in routed), f"{path} has entries that no host has: {routed}")
    expect(len(names) == len(fleet.engines) + 1, f"the hosts have only {names}")
    return ", ".join(names)


GROUPS = [
    Group([Case("vllm_dialect_ranks_of_all_hosts_are_workers", ranks_of_all_hosts_are_workers)], hybrid_hosts),
    Group(
        [
            Case("vllm_dialect_adapters_are_loaded_when_named", adapters_are_loaded_when_named),
            Case("vllm_dialect_no_path_leads_to_another_tenants_adapter", no_path_leads_to_another_tenants_adapter),
            Case("vllm_dialect_no_name_leaves_the_resolvers_folder", no_name_leaves_the_resolvers_folder),
        ],
        resolving_engines,
    ),
    Group(
        [
            Case("llama_dialect_aliases_are_served", aliases_are_served),
            Case("llama_dialect_scores_keep_their_shape", scores_keep_their_shape),
        ],
        two_models,
    ),
    Group(
        [
            Case("ollama_dialect_conversations_stay_on_their_host", conversations_stay_on_their_host),
            Case("ollama_dialect_lists_have_the_models_of_all_hosts", lists_have_the_models_of_all_hosts),
        ],
        three_ollamas,
    ),
]
