"""What a tenant reaches at a real engine, and what the client of a pair can set."""

from __future__ import annotations

import contextlib
import functools
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness import client
from harness.case import Case, Group, expect
from harness.cases_continuation import two_llama, two_sglang, two_vllm
from harness.cases_paths import MESSAGE, RESPONSE
from harness.cases_vllm import pair
from harness.fleet import Fleet, mesh

TENANT = "key-of-a-tenant"
ROUTES = Path(__file__).resolve().parents[2] / "integration" / "engine_routes.txt"
# By the kind of engine: a path that it answers but that is not for tenants, and one that describes it.
PATHS = {"vllm": ("/metrics2", "/v1/models"), "sglang": ("/v1/loads", "/server_info"), "llama": ("/slots", "/props")}


@contextlib.contextmanager
def router_with_a_tenant(fleet: Fleet) -> Iterator[int]:
    """The port of another router in front of the first engine."""
    options = ["--worker-urls", fleet.engines[0].url, "--tenant-api-keys", f"acme:{TENANT}"]
    with mesh(fleet.setup, options) as (router,):
        yield router.port


def redacted(own: Any, routed: Any, name: str = "") -> set[str]:
    """The names of the fields that were redacted. All others must be there, with values of the same type."""
    if routed == "<redacted>":
        return {name}
    expect(type(own) is type(routed), f"{name} is {own!r} at the engine and {routed!r} at the router")
    if isinstance(own, dict):
        expect(own.keys() == routed.keys(), f"the fields of {name} differ")
        return {found for key in own for found in redacted(own[key], routed[key], key)}
    pairs = zip(own, routed, strict=True) if isinstance(own, list) else []
    return {found for one, other in pairs for found in redacted(one, other, name)}


def a_tenant_reaches_only_what_is_harmless(kind: str, fleet: Fleet) -> str:
    refused, description = PATHS[kind]
    engine = fleet.engines[0].port
    expect(client.ask(engine, refused).status == 200, f"the engine has no {refused}")
    with router_with_a_tenant(fleet) as port:
        expect(client.ask(port, refused, key=TENANT).status == 403, f"a tenant reaches {refused}")
        expect(client.ask(port, "/v1/messages", MESSAGE, key=TENANT).status == 200, "a tenant gets no message")
        names = redacted(client.ask(engine, description).json(), client.ask(port, description, key=TENANT).json())
    return f"redacted in {description}: {', '.join(sorted(names)) or 'nothing'}"


def its_routes_are_in_the_table(fleet: Fleet) -> str:
    listed = [word for line in ROUTES.read_text().splitlines() if not line.startswith("#") for word in line.split()]
    paths = client.ask(fleet.engines[0].port, "/openapi.json").json()["paths"]
    missing = [
        path for path in paths if not any(re.fullmatch(re.sub(r"\{.*?\}", "[^/]+", path), one) for one in listed)
    ]
    expect(not missing, f"{ROUTES.name} lacks {missing}")
    return f"{len(paths)} paths"


def no_client_steers_a_pair(fleet: Fleet) -> str:
    """vLLM refuses these fields if they are no objects, so an answer shows that it did not get them."""
    forged = {"kv_transfer_params": "forged", "ec_transfer_params": "forged"}
    requests = {
        "/v1/chat/completions": MESSAGE,
        "/v1/responses": RESPONSE,
        "/v1/messages": MESSAGE,
        "/invocations": MESSAGE,
    }
    for path, body in requests.items():
        own = client.ask(fleet.engines[1].port, path, body | forged)
        expect(own.status == 400, f"the engine answers {path} with {own.status}")
        routed = client.ask(fleet.routers[0].port, path, body | forged)
        expect(routed.status == 200, f"{path}: {routed.status} {routed.body[:300]!r}")
    return f"{len(requests)} paths"


def cases(kind: str) -> list[Case]:
    tenant = Case(f"{kind}_path_of_a_tenant", functools.partial(a_tenant_reaches_only_what_is_harmless, kind))
    table = Case(f"{kind}_paths_are_all_in_the_table", its_routes_are_in_the_table)
    return [tenant] if kind == "llama" else [tenant, table]


PAIR = [Case("vllm_pair_is_not_steered_by_its_clients", no_client_steers_a_pair)]
GROUPS = [
    Group(cases("vllm"), two_vllm),
    Group(cases("sglang"), two_sglang),
    Group(cases("llama"), two_llama),
    Group(PAIR, pair),
]
