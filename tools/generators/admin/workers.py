"""The routes that list and change workers, and those whose answers come from engines."""

from dataclasses import replace

from . import reports
from .notation import (
    Answer,
    Json,
    Maybe,
    Members,
    Operation,
    Refusal,
    anything,
    array,
    flag,
    foreign,
    integer,
    mapping,
    nullable,
    number,
    ok,
    plain,
    record,
    ref,
    text,
    word,
)

NODE = text("The name of the responding node.")
POOL = word("regular, prefill, decode", "The pool of the worker.")
URL = text("The URL of the worker.")

HEALTH = {
    "timeout_secs": "How long a health check may take.",
    "check_interval_secs": "The time between two health checks.",
    "success_threshold": "The successful checks in a row that make the worker ready.",
    "failure_threshold": "The failed checks in a row that make it not ready.",
    "drain_settle_secs": "The least time for which the worker stays `draining` after its removal.",
}


def optional(schema: Json) -> Maybe:
    """In what describes a worker, null counts as absent."""
    return Maybe(nullable(schema))


CHANGEABLE: Members = {
    "api_key": optional(
        text(
            """The key for the engine: up to 255 bytes of printable ASCII without spaces; an empty string removes it.
            It stays on the node that was asked. The other nodes use their `--worker-api-key`."""
        )
    ),
    "labels": optional(
        mapping(nullable(text()), "511 bytes in all. They are merged with those that the worker has; null removes one.")
    ),
    "health": optional(
        record(
            "Overrides the options for this worker.",
            **{name: optional(integer(what, minimum=1, maximum=86400)) for name, what in HEALTH.items()},
            disable_health_check=optional(flag()),
        )
    ),
    "priority": optional(integer("Stored for clients written for SMG; it has no effect.", minimum=0, maximum=1000)),
    "cost": optional(number("The same.", minimum=0, maximum=1000000)),
}

SCHEMAS: dict[str, Json] = {
    "WorkerSpec": record(
        """What describes a worker. Null counts as absent. Letter case, `_` and `-` in the names of fields mean nothing,
        so `workerType` is `worker_type`. Unknown fields have no effect.""",
        url=text("`http[s]://HOST[:PORT][/PREFIX]`", minLength=1),
        worker_type=optional(word("regular, prefill, decode", "The pool; `regular` if absent.")),
        pool=Maybe(anything("Another name for `worker_type`. A wrong value gets only a warning.")),
        bootstrap_port=optional(integer("Of a prefill worker.", minimum=1, maximum=65535)),
        models=optional(
            array(
                anything(anyOf=[text(minLength=1), record(id=text(minLength=1))]),
                "Names of up to 255 bytes, or objects with such an `id`. Without any, the engine is asked.",
                maxItems=1024,
            )
        ),
        model_id=Maybe(anything("One model; it is read only if `models` names none.")),
        runtime_type=optional(text("The kind of engine, such as `vllm`. Without it, the node finds out.")),
        runtime=Maybe(anything("Another name for `runtime_type`, read only if that is absent.")),
        connection_mode=optional(word("http")),
        **CHANGEABLE,
    ),
    "WorkerPatch": record("The fields of a worker that can be changed in place. Others are refused.", **CHANGEABLE),
}

ID = text(
    "The `id` of a worker, or its URL with escapes. That of an engine stands for all its data-parallel ranks.",
    pattern="^([0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|https?://.+)$",
)
BAD_BODY = plain(400, "BAD_REQUEST", "The body is not a JSON object, or a field is wrong; the message names it.")
BY_ID = (
    plain(400, "BAD_REQUEST", "The id is neither a UUID nor a URL."),
    plain(404, "WORKER_NOT_FOUND", "No worker has this id."),
)
NOT_TAKEN = plain(500, "INTERNAL_SERVER_ERROR", "The change could not be handed to the mesh; try again.")
ACCEPTED = Answer("Accepted.", reports.schema("worker_change"))
LOCATED = replace(ACCEPTED, headers={"Location": "The path of the worker."})
EXAMPLE = {"url": "http://engine-3:8000", "worker_type": "prefill", "bootstrap_port": 8998}

WORKERS = {
    "GET /workers": Operation(
        "listWorkers",
        "List the workers",
        ok(reports.schema("worker_infos")),
        query={"model": text("Only the workers that serve this model.")},
    ),
    "POST /workers": Operation(
        "addWorker",
        "Add a worker",
        {202: LOCATED},
        "All nodes get the worker. It is the operator's: the lists of nodes neither change nor remove it.",
        body=ref("WorkerSpec"),
        example=EXAMPLE,
        refusals=(
            BAD_BODY,
            plain(409, "WORKER_ALREADY_EXISTS", "A worker has this URL."),
            plain(409, "TOO_MANY_WORKERS", "The node has no place for another worker."),
            NOT_TAKEN,
        ),
    ),
    "GET /workers/{id}": Operation(
        "getWorker",
        "Show one worker",
        ok(reports.schema("worker_info")),
        "The engine of a worker with the `status` `draining` and a `load` of 0 may be stopped.",
        segment=ID,
        refusals=BY_ID,
    ),
    "PUT /workers/{id}": Operation(
        "replaceWorker",
        "Replace a worker",
        {202: LOCATED},
        """`url` must stay the same. The worker becomes the operator's, as if it had been added. The ranks of an engine
        cannot be replaced: patch them, or remove the engine and add it again.""",
        segment=ID,
        body=ref("WorkerSpec"),
        example=EXAMPLE,
        refusals=(*BY_ID, BAD_BODY, NOT_TAKEN),
    ),
    "PATCH /workers/{id}": Operation(
        "changeWorker",
        "Change fields of a worker",
        {202: LOCATED},
        "For a worker that nodes list, the change lasts until their lists describe it anew.",
        segment=ID,
        body=ref("WorkerPatch"),
        example={"labels": {"zone": "a"}, "health": {"check_interval_secs": 2}},
        refusals=(*BY_ID, BAD_BODY, NOT_TAKEN),
    ),
    "DELETE /workers/{id}": Operation(
        "removeWorker",
        "Remove a worker",
        {202: ACCEPTED},
        "The worker finishes its requests, gets no new ones, and is then dropped by all nodes.",
        segment=ID,
        refusals=(*BY_ID, NOT_TAKEN),
    ),
    "PUT /grapevine/v1/drained/{id}": Operation(
        "drainWorker",
        "Drain a worker",
        {202: ACCEPTED},
        "The worker finishes its requests and gets no new ones from any node, but stays listed.",
        segment=ID,
        refusals=(*BY_ID, NOT_TAKEN),
    ),
    "DELETE /grapevine/v1/drained/{id}": Operation(
        "undrainWorker",
        "Give a drained worker requests again",
        {202: ACCEPTED},
        "It gets them once it has passed its health checks. Its cache counts as empty.",
        segment=ID,
        refusals=(*BY_ID, NOT_TAKEN),
    ),
    "GET /grapevine/v1/workers": Operation(
        "listWorkerDetails",
        "List the workers with their load and cache",
        ok(reports.schema("worker_listing")),
    ),
}

ASKS_ONE = (
    Refusal(502, "upstream_connect_failed", "The worker cannot be reached."),
    Refusal(502, "upstream_closed", "It closed the connection."),
    Refusal(502, "upstream_bad_response", "Its response is not HTTP."),
    Refusal(503, "no_workers", "No worker is ready."),
    Refusal(504, "upstream_timeout", "The worker did not respond in time."),
)
DESCRIBES = """The first ready worker is asked, with prefill and decode pools a prefill worker. For an engine without
    this path, the node responds with what it knows. An error of the engine is passed on with its status and the code
    `no_description`."""
DESCRIPTION = ok(foreign("The engine's own fields, without its secrets."))
FLUSHED = reports.schema("flushed")

ENGINES = {
    "GET /get_model_info": Operation(
        "getModelInfo", "Ask an engine about its model", DESCRIPTION, DESCRIBES, refusals=ASKS_ONE
    ),
    "GET /get_server_info": Operation(
        "getServerInfo", "Ask an engine about its settings", DESCRIPTION, DESCRIBES, refusals=ASKS_ONE
    ),
    "GET /health_generate": Operation(
        "generateToken",
        "Have an engine generate a token",
        {200: Answer("The engine generates.")},
        "The first ready worker is asked; with prefill and decode pools, one of each.",
        refusals=(
            *ASKS_ONE,
            plain(503, "no_healthy_worker_pair", "One of the two pools has no ready worker."),
            plain(503, "health_generate_failed", "A worker of the pair failed."),
        ),
    ),
    "GET /get_loads": Operation("getLoads", "Ask all engines for their load", ok(reports.schema("loads"))),
    "POST /flush_cache": Operation(
        "flushCaches",
        "Empty the caches of all workers",
        {200: Answer("All did it.", FLUSHED), 206: Answer("Some did not.", FLUSHED)},
        "All nodes forget the prefixes of each worker that did it. The query is passed on to the engines.",
        query={"timeout": text("For how many seconds an engine may wait for its requests to end, up to 3,600.")},
        refusals=(Refusal(414, "uri_too_long", "Path and query have more than 1,023 bytes."),),
    ),
    "GET /engine_metrics": Operation(
        "getEngineMetrics",
        "Get the metrics of all engines on one page",
        {
            200: Answer("Prometheus's text format.", text(), "text/plain"),
            500: Answer("No worker is ready, or none has responded.", text(), "text/plain"),
        },
        """Each sample gets the label `worker_addr`, and colons in names become underscores. TensorRT-LLM is not asked,
        because it hands out each statistic only once. A sleeping llama.cpp is woken.""",
    ),
}
