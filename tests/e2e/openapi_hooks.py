"""What test_openapi.py changes in the requests of schemathesis, and notes of the answers.

A node dials the `url` of a worker, in a body or a query, and the ports in its label `kv_events`. No other part
of a request is an address that it dials, and no route adds a peer.
No request is about the first mock, so one worker is always ready.
"""

import json
import os
import re
import uuid
import zlib
from pathlib import Path
from typing import Any

import schemathesis

KNOWN = json.loads(os.environ["KNOWN"])
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.I)


def is_name(given: str, name: str) -> bool:
    """As a node compares the names of fields."""
    return re.sub(r"[_ -]", "", given).lower() == name


def confine(body: Any, url: str) -> Any:
    """`body` with `url` in place of any other address."""
    if isinstance(body, bytes):  # sent as it is, so it may be an object, too
        try:
            parsed = json.loads(body)
        except ValueError:
            return body.replace(b"{", b"(")
        return confine(parsed, url) if isinstance(parsed, dict) else body
    if not isinstance(body, dict):
        return body
    confined = dict(body)
    for name, value in body.items():
        if is_name(name, "url") and isinstance(value, str) and value:
            confined[name] = url
        if is_name(name, "labels") and isinstance(value, dict) and isinstance(value.get("kv_events"), str):
            confined[name] = value | {"kv_events": "off"}
    return confined


def aim_at_engines(case: Any) -> None:
    """A generated path of an engine would get its 404, which the node passes on."""
    parameters = case.path_parameters or {}
    if "id" in parameters and not str(parameters["id"]).endswith("1"):
        parameters["id"] = KNOWN["changed"]["worker_id"]
    if "path" in parameters:
        parameters["path"] = "flush_cache" if case.method.upper() == "POST" else "model_info"
    if "/v1/rl/engine/" in case.operation.path and not case.query:
        case.query = {"selector": "engine=sglang"}


def before_call(context: Any, case: Any, kwargs: Any) -> None:
    """Generated ids would all be unknown. So most of the well-formed ones are replaced by ids that exist."""
    name = case.operation.definition.raw["operationId"]
    worker = KNOWN["removed" if name == "removeWorker" else "changed"]
    given = str((case.path_parameters or {}).get("id", ""))
    if UUID.fullmatch(given):
        case.path_parameters["id"] = str(uuid.UUID(int=0)) if given.endswith("1") else worker["worker_id"]
    if name == "getSession" and re.fullmatch("[0-9a-f]{8}", given):
        case.path_parameters["id"] = KNOWN["session"]
    if name == "useKey" and isinstance(case.body, dict) and re.fullmatch("0[0-9a-f]{15}", str(case.body.get("id"))):
        case.body = case.body | {"id": KNOWN["key"]}
    if "/v1/rl/" in case.operation.path:
        aim_at_engines(case)
    # Each prefix makes another worker at the same mock.
    prefix = zlib.crc32(ascii(case.body).encode()) % 16
    case.body = confine(case.body, f"{KNOWN['spare']}/{prefix}" if name == "addWorker" else worker["url"])
    if name in ("addWorkerByUrl", "removeWorkerByUrl"):
        case.query = {"url": f"{KNOWN['spare']}/by-url"}
    if name == "finishSession" and not case.query:
        case.query = {"session_id": "one"}


def after_call(context: Any, case: Any, response: Any) -> None:
    if response.status_code < 300:
        with Path("succeeded").open("a") as names:
            print(case.operation.definition.raw["operationId"], file=names)


schemathesis.hook(before_call)
schemathesis.hook(after_call)
