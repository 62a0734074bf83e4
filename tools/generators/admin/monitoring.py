"""Probes, metrics, the dashboard and its data."""

from . import reports
from .notation import Answer, Json, Operation, Refusal, foreign, ok, text, word

ALIVE = {200: Answer("`OK`", text(), "text/plain")}

PROBES = {
    "GET /health": Operation("getHealth", "Liveness probe: whether the process runs", ALIVE),
    "GET /liveness": Operation("getLiveness", "The same as `/health`", ALIVE),
    "GET /readiness": Operation(
        "getReadiness",
        "Readiness probe: whether the node accepts requests",
        {
            200: Answer("A request could be routed now, or may wait for a worker.", reports.schema("probe_passed")),
            503: Answer("The node starts or drains, or too few workers are ready.", reports.schema("probe_failed")),
        },
        "This is the path for load balancers. `--health-check-port` serves the three probes and nothing else.",
    ),
}

BAD_WINDOW = Refusal(400, "unsupported_value", "`prefill_secs` has another value, or `prefill_sender` is too long.")
PREFILL_QUERY = {
    "prefill_secs": word("60, 600, 3600", "The window of `prefill`, which then lists more senders."),
    "prefill_sender": text("A shell pattern. Senders whose name, key, client or model matches it are listed first."),
}
HISTORY = {"history": text("`1` adds `history`.", examples=["1"])}


def page(name: str, summary: str, media_type: str, segment: Json | None = None) -> Operation:
    return Operation(
        name,
        summary,
        {200: Answer("The file.", text(), media_type)},
        segment=segment,
        refusals=(Refusal(404, "unknown_url", "There is no such file, or the data port was asked."),),
    )


MONITORING = {
    "GET /metrics": Operation(
        "getMetrics",
        "Get the metrics of this node",
        {200: Answer("Prometheus's text format, compressed if the client accepts gzip.", text(), "text/plain")},
    ),
    "GET /grapevine/v1/overview": Operation(
        "getOverview",
        "Get what the dashboard shows",
        ok(reports.schema("overview")),
        "The node asks the others for their reports, at their `--advertise-url` and with the caller's key.",
        query=HISTORY | PREFILL_QUERY,
        refusals=(BAD_WINDOW,),
    ),
    "GET /grapevine/v1/report": Operation(
        "getReport",
        "Get this node's part of the overview",
        ok(reports.schema("part")),
        query=HISTORY | PREFILL_QUERY,
        refusals=(BAD_WINDOW,),
    ),
    "GET /grapevine/v1/openapi.json": Operation(
        "getOpenApi", "Get this description as OpenAPI", ok(foreign("An OpenAPI 3.1 document."))
    ),
    "GET /grapevine/dashboard": page("getDashboard", "Open the dashboard; only on the admin port", "text/html"),
    "GET /grapevine/dashboard.css": page("getDashboardStyle", "Get its style sheet", "text/css"),
    "GET /grapevine/dashboard.js": page("getDashboardScript", "Get its main script", "text/javascript"),
    "GET /grapevine/dashboard/{id}": page(
        "getDashboardModule", "Get another of its scripts", "text/javascript", text(examples=["charts.js"])
    ),
}
