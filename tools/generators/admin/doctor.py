"""The routes behind `vinectl doctor`."""

from .notation import (
    Maybe,
    Operation,
    Refusal,
    array,
    flag,
    integer,
    mapping,
    nullable,
    number,
    ok,
    record,
    ref,
    text,
    word,
)
from .workers import NODE

ENGINE = record(
    url=text(),
    kind=text(),
    pool=word("regular, prefill, decode"),
    model=nullable(text()),
    checks=mapping(
        flag(),
        """Whether `key`, `prefix_cache`, `cached_tokens`, `size`, `load`, `events`, `handover`, `store` and
        `store_isolation` work. What was not tried is absent.""",
    ),
    store=Maybe(
        record(
            source=text("The member of its KV store that has computed the test prompt first."),
            loaded_tokens=integer(),
            computed_tokens=integer(),
        )
    ),
    continues=mapping(
        flag(), "For each API that the engine streams, whether it has passed the test of mid-stream failover."
    ),
)

DOCTOR = {
    "GET /grapevine/v1/doctor": Operation(
        "checkNode",
        "List the workers that this node cannot use, and its limits that apply to nobody",
        ok(record(node=NODE, findings=array(ref("Finding")))),
    ),
    "POST /grapevine/v1/doctor": Operation(
        "tryEngines",
        "Test every ready engine for what nodes rely on",
        ok(
            record(
                node=NODE,
                selected=integer("Workers that were asked for, also those that are not ready."),
                engines=array(ENGINE),
                findings=array(ref("Finding")),
            )
        ),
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
