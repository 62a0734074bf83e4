"""docs/reference/openapi.json, which a node also serves, and admin-api.md, which says the same as a page.

Methods, paths and keys come from the table in src/admin/routes.c; the modules of admin/ describe each route, and
include/grapevine/report/records/ the typed reports. No page is made while a route or a query parameter has no
description. tests/e2e/test_openapi.py holds real answers against it.
"""

import json
import re
from dataclasses import dataclass

from .admin import cluster, configuration, doctor, monitoring, reports, requests, sessions, training, workers
from .admin.notation import JSON, Json, Operation, Refusal, ref, text
from .admin.page import render
from .page import SourceError, Tree

ROUTES = "src/admin/routes.c"

GROUPS = {
    "Workers": workers.WORKERS,
    "Models": requests.MODELS,
    "Routing, queues and usage": requests.REQUESTS,
    "Nodes": cluster.CLUSTER,
    "Configuration": configuration.CONFIGURATION,
    "Cluster keys": configuration.KEYS,
    "Engines": workers.ENGINES,
    "Reinforcement learning": training.TRAINING,
    "Diagnosis": doctor.DOCTOR,
    "Probes": monitoring.PROBES,
    "Sessions": sessions.SESSIONS,
    "Monitoring": monitoring.MONITORING,
}

SCHEMAS = {
    **workers.SCHEMAS,
    **requests.SCHEMAS,
    **reports.SCHEMAS,
}

INTRODUCTION = """\
The admin API lists and changes workers, model names, settings and cluster keys, and shows what a node knows. `vinectl`
and the dashboard use nothing else. Every node serves it on its admin port (`--prometheus-port`), which responds even
while the data port is saturated, and on its data port (`--port`). Workers, model names and settings belong to the whole
cluster, so any node may be asked to change them.

Later versions add fields to responses and never rename one. `HEAD` works wherever `GET` does. Bodies are JSON, of up to
8 MiB on the admin port."""


@dataclass(frozen=True)
class Access:
    """What a value of enum gv_auth_need asks of a caller."""

    name: str
    meaning: str
    security: list[Json]
    refusals: tuple[Refusal, ...]


KEY: Json = {"key": []}
UNAUTHORIZED = Refusal(401, "invalid_api_key", "The key is missing or wrong.")
ACCESS = {
    "NOTHING": Access("none", "No key is read.", [], ()),
    "ANY_KEY": Access(
        "any",
        "Where inference needs a key, that of a client, a tenant or an operator. Otherwise none.",
        [{}, KEY],
        (UNAUTHORIZED,),
    ),
    "METRICS": Access(
        "metrics",
        "As for reading. While no API key is configured, anybody may, unless `--prometheus-require-key` is set.",
        [{}, KEY],
        (UNAUTHORIZED,),
    ),
    "READ": Access(
        "read",
        "An operator's key, in any role. While no API key is configured, a program on loopback needs none. "
        "`--admin-access` changes who else may call it, but never admits a tenant, or a web page without a key.",
        [KEY],
        (UNAUTHORIZED,),
    ),
    "CHANGE": Access(
        "change",
        "As for reading, but an operator needs the role `admin`. Each call is logged as `admin.audit`.",
        [KEY],
        (UNAUTHORIZED, Refusal(403, "forbidden", "The key may only read.")),
    ),
}


@dataclass(frozen=True)
class Rule:
    """A struct gv_route_rule."""

    access: Access
    is_charged: bool


CHARGES = {"FREE": False, "REQUEST": True}
AT_LIMIT = Refusal(
    429, "tenant_rate_limited", "At the data port, the caller is a tenant that has used up its requests."
)

NODE = text("The node for which the request is meant. Any other node answers 421 and changes nothing.")
BOOT_ID = text("The `boot_id` of that node in the list of members. It tells nodes of the same name apart.")
WRONG_NODE = Refusal(421, "WRONG_NODE", "`node` or `boot_id` names another node.", "PlainError")
BAD_TARGET = Refusal(400, "bad_target", "Path or query have a malformed escape, or `%00`.")
TOO_LARGE = Refusal(413, "request_body_too_large", "The body is too large.")


def admin_source(tree: Tree) -> str:
    files = [*sorted((tree.root / "src/admin").rglob("*.[ch]")), tree.root / "include/grapevine/proxy/local.h"]
    return "\n".join(path.read_text(encoding="utf-8") for path in files)


def read_routes(tree: Tree, source: str) -> dict[str, Rule]:
    """Each "METHOD PATH" of the table, with who may call it and what it is charged."""
    rows = tree.read(ROUTES).partition("struct route routes[] = {\n")[2].partition("\n};")[0]
    macros = dict(re.findall(r'#define (\w+) +"(/[^"]*)"', source))
    routes = {}
    for row in re.sub(r"/\*.*?\*/", "", rows, flags=re.S).split("),"):
        found = re.fullmatch(r'\s*\w+\((\w+),\s+(?:"([^"]+)"|(\w+)),\s+(\w+),\s+(\w+),\s+\w+', row)
        if found and (found[2] or found[3] in macros) and found[4] in ACCESS and found[5] in CHARGES:
            routes[f"{found[1]} {found[2] or macros[found[3]]}"] = Rule(ACCESS[found[4]], CHARGES[found[5]])
        elif row.strip():
            raise SourceError(f"{ROUTES}: tools/generators/admin_api.py cannot read the row {row.strip()})")
    return routes


def check(routes: dict[str, Rule], source: str) -> None:
    described = {route: operation for group in GROUPS.values() for route, operation in group.items()}
    in_code = set(re.findall(r'gv_request_parameter\(\s*request,\s*"(\w+)"', source))
    in_text = {"node", "boot_id", *(name for operation in described.values() for name in operation.query)}
    faults = [
        *(f"{route} is in {ROUTES}: describe it in tools/generators/admin/" for route in routes.keys() - described),
        *(f"{route} is described, but is not in {ROUTES}" for route in described.keys() - routes),
        *(f"src/admin reads ?{name}=: describe it in tools/generators/admin/" for name in in_code - in_text),
    ]
    if faults:
        raise SourceError(*sorted(faults))


def parameter(name: str, place: str, schema: Json) -> Json:
    rest = {keyword: value for keyword, value in schema.items() if keyword != "description"}
    described = {"description": schema["description"]} if "description" in schema else {}
    return {"name": name, "in": place, "required": place == "path", **described, "schema": rest}


def header(description: str) -> Json:
    return {"description": description, "required": True, "schema": text()}


def refusal_response(refusals: list[Refusal]) -> Json:
    """The response for refusals that have one status."""
    forms = [ref(form) for form in sorted({refusal.form for refusal in refusals})]
    response = {
        "description": "\n\n".join(refusal.sentence() for refusal in refusals),
        "x-error-codes": sorted({refusal.code for refusal in refusals}),
        "content": {JSON: {"schema": forms[0] if len(forms) == 1 else {"anyOf": forms}}},
    }
    challenge = {"headers": {"WWW-Authenticate": header("The scheme, `Bearer`.")}}
    return response | challenge if refusals[0].status == 401 else response


def responses(operation: Operation, refusals: list[Refusal]) -> Json:
    by_status: Json = {}
    for status, answer in operation.answers.items():
        response: Json = {"description": answer.description}
        if answer.schema is not None:
            response["content"] = {answer.media_type: {"schema": answer.schema}}
        if answer.headers:
            response["headers"] = {name: header(meaning) for name, meaning in answer.headers.items()}
        by_status[str(status)] = response
    for status in {refusal.status for refusal in refusals}:
        by_status[str(status)] = refusal_response([refusal for refusal in refusals if refusal.status == status])
    return {**dict(sorted(by_status.items())), "default": {"$ref": "#/components/responses/OtherError"}}


def describe(path: str, group: str, operation: Operation, rule: Rule) -> Json:
    access = rule.access
    parameters = [parameter(name, "path", operation.segment or text()) for name in re.findall(r"\{(\w+)\}", path)]
    parameters += [parameter(name, "query", schema) for name, schema in operation.query.items()]
    refusals = [*operation.refusals, *access.refusals, *([AT_LIMIT] if rule.is_charged else []), BAD_TARGET]
    if path.startswith("/grapevine/"):
        parameters += [{"$ref": f"#/components/parameters/{name}"} for name in ("node", "boot_id")]
        refusals.append(WRONG_NODE)
    described: Json = {"operationId": operation.name, "tags": [group], "summary": operation.summary}
    if operation.description:
        described["description"] = " ".join(operation.description.split())
    described |= {"x-access": access.name, "x-charge": "request" if rule.is_charged else "none"}
    described |= {"security": access.security, "parameters": parameters}
    if operation.body is not None:
        example = {"example": operation.example} if operation.example else {}
        described["requestBody"] = {"required": True, "content": {JSON: {"schema": operation.body, **example}}}
        refusals.append(TOO_LARGE)
    return {**described, "responses": responses(operation, refusals)}


def document(routes: dict[str, Rule]) -> Json:
    paths: Json = {}
    for group, operations in GROUPS.items():
        for route, operation in operations.items():
            method, path = route.split()
            paths.setdefault(path, {})[method.lower()] = describe(path, group, operation, routes[route])
    levels = "\n".join(f"- `{access.name}`: {access.meaning}" for access in ACCESS.values())
    keys = (
        "A key is sent as `Authorization: Bearer KEY` or `x-api-key: KEY`. "
        f"Each route has one of these levels of access:\n\n{levels}"
    )
    other = "Errors that any request can get, such as malformed HTTP or an overloaded node."
    return {
        "openapi": "3.1.0",
        "info": {"title": "Grapevine admin API", "version": "1", "description": INTRODUCTION},
        "tags": [{"name": group} for group in GROUPS],
        "paths": paths,
        "components": {
            "securitySchemes": {"key": {"type": "http", "scheme": "bearer", "description": keys}},
            "parameters": {"node": parameter("node", "query", NODE), "boot_id": parameter("boot_id", "query", BOOT_ID)},
            "responses": {"OtherError": {"description": other, "content": {JSON: {"schema": ref("Error")}}}},
            "schemas": dict(sorted(SCHEMAS.items())),
        },
    }


def pages(tree: Tree) -> dict[str, str]:
    source = admin_source(tree)
    routes = read_routes(tree, source)
    check(routes, source)
    api = document(routes)
    common = [BAD_TARGET, TOO_LARGE, WRONG_NODE, *(one for access in ACCESS.values() for one in access.refusals)]
    page = render(api, {refusal.sentence() for refusal in common})
    return {"docs/reference/openapi.json": json.dumps(api, indent=1), "docs/reference/admin-api.md": page}
