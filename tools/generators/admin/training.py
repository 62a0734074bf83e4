"""The routes that frameworks for reinforcement learning call, in the forms of other routers."""

from dataclasses import replace

from . import reports
from .notation import Answer, Maybe, Operation, Refusal, array, foreign, ok, plain, record, text
from .workers import NOT_TAKEN


def rl_error(status: int, code: str, when: str) -> Refusal:
    return Refusal(status, code, when, "RlError")


OFF = Refusal(404, "unknown_url", "The node runs without `--enable-rl`.")
NO_WORKER = rl_error(404, "worker_not_found", "No worker has this id.")
BAD_PATH = rl_error(400, "invalid_engine_path", "The engine's path has an escape or `..`, or is too long.")
BAD_URL = plain(400, "BAD_REQUEST", "The URL is missing or malformed.")
BAD_BODY = Refusal(400, "invalid_type", "The body is not a JSON object, or a field is wrong.")
BY_URL = text("The URL of the worker. It may also be the member `url` of a JSON body.")
DONE = ok(reports.schema("worker_change"), "Accepted.")
ENGINE_BODY = foreign("Passed on to the engine. It may be left out.")
OUTCOMES = reports.schema("rl_outcomes")
FINISHED = reports.schema("finished_session")

CALL_ONE = Operation(
    "readEngine",
    "Call a path of one engine",
    ok(reports.schema("rl_outcome"), "The engine has responded. The status is the engine's."),
    "`path` may have several segments. The query is passed on.",
    refusals=(
        OFF,
        NO_WORKER,
        BAD_PATH,
        rl_error(502, "upstream_unreachable", "The engine has not responded."),
        rl_error(504, "upstream_timeout", "`--rl-control-timeout-secs` have passed."),
    ),
)
CALL_SELECTED = Operation(
    "readEngines",
    "Call a path of the selected engines",
    {200: Answer("All did it.", OUTCOMES), 207: Answer("Some did not.", OUTCOMES)},
    "`path` may have several segments. The rest of the query is passed on.",
    query={
        "selector": text(
            """Required. Terms such as `engine=sglang`, `role!=ref`, `zone in (a,b)` and `zone notin (c)`, separated by
            commas; all must hold. The keys are a worker's labels, and `id`, `url`, `base_url`, `engine`, `model`,
            `worker_type`, `connection_mode` and `health`."""
        )
    },
    refusals=(
        OFF,
        BAD_PATH,
        rl_error(400, "selector_required", "There is no selector."),
        rl_error(400, "invalid_selector", "The selector is malformed."),
        rl_error(400, "no_workers_match", "It matches no engine."),
    ),
)
FINISH = Operation(
    "finishSession",
    "Release a session at all nodes",
    {200: Answer("Done.", FINISHED), 206: Answer("Some nodes did not.", FINISHED)},
    """The policy `manual` no longer counts the session for its worker. Other policies count no sessions. An unknown
    session is no error.""",
    query={"session_id": text("Required: the routing key of the session.")},
    refusals=(plain(400, "invalid_session_id", "`session_id` is missing or too long."),),
)

TRAINING = {
    "POST /add_worker": Operation(
        "addWorkerByUrl",
        "Add a worker, as at sglang-router 0.2",
        DONE,
        "The same as `POST /workers`.",
        query={"url": BY_URL, "api_key": text("The key of the engine.")},
        refusals=(
            BAD_URL,
            plain(409, "WORKER_ALREADY_EXISTS", "A worker has this URL."),
            plain(409, "TOO_MANY_WORKERS", "The node has no place for another worker."),
            NOT_TAKEN,
        ),
    ),
    "POST /remove_worker": Operation(
        "removeWorkerByUrl",
        "Remove a worker, as at sglang-router 0.2",
        DONE,
        "The same as `DELETE /workers/{id}`.",
        query={"url": BY_URL},
        refusals=(BAD_URL, plain(404, "WORKER_NOT_FOUND", "No worker has this URL."), NOT_TAKEN),
    ),
    "GET /list_workers": Operation(
        "listWorkerUrls",
        "List the URLs of the engines",
        ok(reports.schema("worker_urls")),
    ),
    "GET /v1/rl/workers": Operation(
        "listEngines",
        "Describe the engines for a trainer",
        ok(reports.schema("rl_workers")),
        refusals=(OFF,),
    ),
    "GET /v1/rl/workers/{id}": Operation(
        "getEngine", "Describe one engine for a trainer", ok(reports.schema("rl_worker")), refusals=(OFF, NO_WORKER)
    ),
    "GET /v1/rl/workers/{id}/engine/{path}": CALL_ONE,
    "POST /v1/rl/workers/{id}/engine/{path}": replace(CALL_ONE, name="callEngine", body=ENGINE_BODY),
    "GET /v1/rl/engine/{path}": CALL_SELECTED,
    "POST /v1/rl/engine/{path}": replace(CALL_SELECTED, name="callEngines", body=ENGINE_BODY),
    "POST /finish_session": FINISH,
    "POST /grapevine/v1/finish_session": Operation(
        "finishSessionHere",
        "Release a session at this node",
        ok(FINISHED),
        "A node passes `/finish_session` on to the others with this route.",
        body=record(session_id=text("The routing key of the session.", minLength=1)),
        example={"session_id": "rollout-7"},
        refusals=(BAD_BODY,),
    ),
    "POST /grapevine/v1/queues/abort": Operation(
        "abortWaitingRequests",
        "Abort the requests that are queued at this node",
        ok(reports.schema("responder")),
        "A node passes `/abort_request` and `/abort_requests` on to the others with this route. An engine is called "
        "only for a request that the node has sent to it under another id.",
        body=record(
            rid=Maybe(
                {
                    "description": "Only the requests whose `rid` begins with this, or whose whole id is in this list.",
                    "anyOf": [text(minLength=1), array(text(minLength=1), minItems=1)],
                }
            ),
            path=Maybe(text("With a list in `rid`, the path at which engines abort by id.")),
            models=Maybe(array(text(minLength=1), "Only the requests for these models.", minItems=1)),
        ),
        example={"models": ["policy"]},
        refusals=(BAD_BODY,),
    ),
}
