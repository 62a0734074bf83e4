"""The routes behind `vinectl doctor`."""

from . import reports
from .notation import Maybe, Operation, Refusal, nullable, number, ok, record, text

DOCTOR = {
    "GET /grapevine/v1/doctor": Operation(
        "checkNode",
        "List the workers that this node cannot use, and its limits that apply to nobody",
        ok(reports.schema("node_check")),
    ),
    "POST /grapevine/v1/doctor": Operation(
        "tryEngines",
        "Test every ready engine for what nodes rely on",
        ok(reports.schema("doctor_run")),
        "The node sends tiny requests, which are neither routed nor billed. Providers get none.",
        body=record(
            only=Maybe(nullable(text("The URL of a worker, or a model; by default all engines are tested."))),
            timeout_ms=Maybe(nullable(number("The time for all engines together; by default 50000.", minimum=1))),
        ),
        example={"timeout_ms": 30000},
        refusals=(
            Refusal(400, "invalid_type", "The body is not a JSON object, or a field has another type."),
            Refusal(503, "overloaded", "Too many such requests are in flight at this node."),
        ),
    ),
}
