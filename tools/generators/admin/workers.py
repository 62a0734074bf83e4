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
SOURCE = word("default, peers, operator, engine, measured, events", "Where the estimate comes from.")
URL = text("The URL of the worker.")

HEALTH = {
    "timeout_secs": "How long a health check may take.",
    "check_interval_secs": "The time between two health checks.",
    "success_threshold": "The successful checks in a row that make the worker ready.",
    "failure_threshold": "The failed checks in a row that make it not ready.",
    "drain_settle_secs": "The least time for which the worker stays `draining` after its removal.",
}

WORKER: Members = {
    "id": text("A UUID that is derived from the URL, and so is the same on all nodes."),
    "url": URL,
    "model_id": text("The first of its models."),
    "models": array(record(id=text()), "The models that it serves."),
    "worker_type": POOL,
    "connection_mode": word("http"),
    "runtime_type": text("The kind of its engine, or `unspecified`."),
    "priority": integer("As it was given; it has no effect."),
    "cost": number("As it was given; it has no effect."),
    "is_healthy": flag("Whether `status` is `ready`."),
    "status": word("pending, ready, not_ready, draining, failed", "A drained or removed worker is `draining`."),
    "reason": text("What keeps the worker from being ready, or limits it."),
    "load": integer("The requests of all nodes that are in flight at the worker."),
    "context_tokens": integer(
        """Its context length; 0 is unknown. It is the longest `max_model_len` or `context_window` in the engine's
        `/v1/models`; for llama.cpp that of a slot, for SGLang at most what the KV cache allows. Ollama reports none."""
    ),
    "labels": mapping(
        text(),
        """Discovery sets `grapevine/discovery` (the source), `grapevine/owner` (a node that lists the worker),
        `grapevine/host` (its DNS name) and `grapevine/unready` (its pod is not ready).""",
    ),
    "health": record(
        "The health checks in force.",
        **{name: integer(what) for name, what in HEALTH.items()},
        disable_health_check=flag(),
    ),
    "listed_by": array(text(), "The first 32 nodes that list the worker."),
    "listed_by_count": integer("The number of nodes that list it."),
    "added_by_operator": flag("It was added or replaced through this API, and needs no node that lists it."),
    "bootstrap_port": Maybe(nullable(integer("Of a prefill worker: the port that was given."))),
    "engine_bootstrap_port": Maybe(nullable(integer("Of a prefill worker: the port that its engine reports."))),
    "local_url": Maybe(text("The loopback URL at which this node reaches a worker that is named by its host.")),
    "dp_base_url": Maybe(text("Of a data-parallel rank: the URL of its engine.")),
    "dp_rank": Maybe(integer("Of a data-parallel rank: its number.")),
    "dp_size": Maybe(integer("Of an engine that was asked for by its own id: the number of its ranks.")),
    "job_status": Maybe(
        record(
            "While the worker is being added or removed, or has been refused.",
            job_type=word("AddWorker, RemoveWorker"),
            worker_url=URL,
            status=word("pending, processing, failed"),
            message=text(),
            timestamp=integer("Unix time."),
        )
    ),
}

WORKING_SET = reports.members("working_set")

ROUTING: Members = {
    "source": text("Where the worker comes from: the options, this API, or a kind of discovery."),
    "in_flight": integer("The requests of all nodes at the worker."),
    "in_flight_here": integer("Those of this node."),
    "queued_bytes": integer("Uncached bytes of the prompts that wait there for their first token."),
    "sequences": integer("Of the requests of all nodes; `n` or a batch of prompts makes several of one request."),
    "kv_bytes": integer("What the running requests of all nodes hold; a prefix that they share counts once."),
    "slowness": number("Its time per token over that of its model's workers; 1 is no clear difference."),
    "slow_ratio": number("Its recent time for the same work over that of its peers; 0 unless it is slow."),
    "frozen": flag("Its engine passes probes, but computes nothing."),
    "stalled_s": integer("The length of a stall from which it has recovered in the last ten minutes, or 0."),
    "breaker": text("The state of this node's circuit breaker for the worker."),
    "blocks": integer("The prompt blocks that it is believed to hold."),
    "capacity_tokens": integer("The size of the KV cache that the engine reports for its device."),
    "capacity_blocks": integer("The size of the cache that routing assumes."),
    "trust": number("That size as a multiple of the largest reported tier, or without a report of `--max-tree-size`."),
    "capacity_source": word("told, answers, events", "What the size is known from."),
    "capacity_reason": text("Why, and whether the cache was emptied lately."),
    "prefix_caching": flag("False if the engine caches nothing."),
    "prefill_bytes_per_s": integer("How fast the engine computes a prompt of the usual length."),
    "prefill_speed_assumed": flag("Whether that speed is a default, since no response has shown it yet."),
    "capacity_assumed": flag("Whether the size of its cache is a default: neither reported nor learnt."),
    "estimates": record(
        "The model of the engine that routing uses.",
        cache_size=record(
            tokens=integer("What the prefix cache holds, in all tiers."),
            block_tokens=nullable(integer("The step in which hits grow, if the engine reports it.")),
            source=SOURCE,
        ),
        batch_limit=record(
            requests=nullable(integer("How many run at once, if a limit is known.")),
            source=word(
                "default, peers, operator, engine, measured, events, memory",
                "Where the estimate comes from. With `memory`, so many filled the KV memory, and more may run.",
            ),
        ),
        speed=record(
            prefill_tokens_per_s=integer(),
            output_token_ms=number("The time per output token of a request that runs alone."),
            source=SOURCE,
        ),
    ),
    "cache_tiers": array(
        record(
            tier=word("device, host, disk"),
            size_blocks=integer(),
            load_cost=number("The time to load a prefix from there, as a share of the time to compute it."),
        )
    ),
    "kv_store": nullable(
        record(
            name=nullable(text("The label `kv_store`.")),
            kind=word("presumed, named, peers"),
            cost=number("The time to load another member's prefix, as a share of the time to compute it."),
            measured=flag(),
            works=flag("Routing counts on the store."),
        )
    ),
    "kv_events_state": word(
        "decisive, none, silent, incomplete, partial",
        """Whether KV cache events decide what the worker holds, or why responses do: no port is known, none arrive,
        earlier events are missing, or the engine has a tier that its events leave out.""",
    ),
    "kv_events": Maybe(
        record(
            "Only on the node that listens to the events. Tokens count in their nearest tier.",
            age_ms=integer("The time since the last event."),
            device_tokens=integer(),
            host_tokens=integer(),
            disk_tokens=integer(),
            backlogged=flag(),
            forgets_after_s=Maybe(integer("The age at which the engine drops a prefix.")),
        )
    ),
    **WORKING_SET,
    "engine": Maybe(ref("EngineLoad")),
}

OF_RANK = (
    "in_flight in_flight_here sequences queued_bytes kv_bytes blocks capacity_tokens capacity_blocks trust "
    "kv_events_state kv_events engine"
)

DATA_PARALLEL = record(
    """Of an engine with data-parallel ranks, unless these are workers of their own. The worker's other members
    describe the whole engine.""",
    size=integer("The number of its ranks."),
    routing=word("on, off, policy, cluster, ignored, limit", "Whether this node chooses among them, or why not."),
    reason=text("The same in words."),
    ignored_apis=array(
        word("chat, completions, responses, messages"), "Those in which the engine is known to ignore the choice."
    ),
    ranks=array(
        record(
            dp_rank=integer("Its number."),
            frozen=flag("It computes nothing, so the other ranks get its requests."),
            lost=flag("Its engine refuses requests for it, so the other ranks get them."),
            **{name: ROUTING[name] for name in OF_RANK.split()},
            **WORKING_SET,
        ),
        "The worker's figures for each rank; empty unless `routing` is `on`.",
    ),
)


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

RANK_COUNTS = """dp_rank num_running_reqs num_waiting_reqs num_waiting_uncached_tokens num_total_reqs num_used_tokens
    max_total_num_tokens max_running_requests"""

SCHEMAS: dict[str, Json] = {
    "Worker": record("A worker, with the fields that SMG has and some more.", **WORKER),
    "WorkerDetails": record(
        "A worker, and what routing believes about its load and its cache.",
        **WORKER,
        **ROUTING,
        data_parallel=Maybe(DATA_PARALLEL),
    ),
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
    "Accepted": record(
        "The change is on its way to all nodes. `GET /workers/{id}` shows when it has taken effect.",
        status=word("accepted"),
        worker_id=text(),
        url=URL,
        message=text(),
        location=Maybe(text("The path of the worker, also in the header `Location`.")),
        warnings=Maybe(array(text(), "The first 16 fields that have no effect; logged as `worker.field_ignored`.")),
    ),
    "Loads": record(
        "The load of all engines, by worker and, as SMG 1.13 has it, by rank.",
        workers=array(
            record(
                worker=URL,
                load=integer("The KV tokens in use; -1 is unknown."),
                engine=Maybe(ref("EngineLoad")),
                details=Maybe(anything("The engine's own response, without its secrets.")),
            )
        ),
        timestamp=text(),
        version=text(),
        dp_rank_count=integer(),
        loads=array(
            record(
                worker=URL,
                worker_type=POOL,
                **{name: integer() for name in RANK_COUNTS.split()},
                **{name: number() for name in ("token_usage", "gen_throughput", "cache_hit_rate", "utilization")},
            ),
            "One for each rank, with SGLang's names. A number that the engine does not report is 0.",
        ),
        aggregate=Maybe(
            record(
                "Sums and means over the ranks.",
                **{name: integer() for name in ("total_running_reqs", "total_waiting_reqs", "total_reqs")},
                **{name: number() for name in ("avg_token_usage", "avg_throughput", "avg_utilization")},
            )
        ),
    ),
    "Flushed": record(
        "Which workers have emptied their cache.",
        status=word("success, partial_success"),
        message=text(),
        workers_flushed=integer(),
        total_workers=integer(),
        total_http_workers=integer("The same as `total_workers`."),
        total_grpc_workers=integer("Always 0."),
        total_zmq_workers_skipped=integer("Always 0."),
        successful=Maybe(array(text(), "Only if some failed: the URLs of the others.")),
        failed=Maybe(
            array(
                record(worker=URL, error=text(), answer=Maybe(anything("What the engine said.")), advice=Maybe(text()))
            )
        ),
    ),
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
ACCEPTED = Answer("Accepted.", ref("Accepted"))
LOCATED = replace(ACCEPTED, headers={"Location": "The path of the worker."})
EXAMPLE = {"url": "http://engine-3:8000", "worker_type": "prefill", "bootstrap_port": 8998}

WORKERS = {
    "GET /workers": Operation(
        "listWorkers",
        "List the workers",
        ok(
            record(
                workers=array(ref("Worker")),
                total=integer(),
                stats=record(prefill_count=integer(), decode_count=integer(), regular_count=integer()),
            )
        ),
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
        ok(ref("Worker")),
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
        ok(
            record(
                node=NODE,
                workers=array(ref("WorkerDetails")),
                saves_workers=flag("Whether this node has a `--state-dir`."),
                panic=Maybe(
                    record(
                        "Requests for which no worker was fit.",
                        active=flag("They are being tried on workers that are not."),
                        per_second=integer("The most that are tried in a second."),
                        tried=integer(),
                        refused=integer(),
                    )
                ),
            )
        ),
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
    "GET /get_loads": Operation("getLoads", "Ask all engines for their load", ok(ref("Loads"))),
    "POST /flush_cache": Operation(
        "flushCaches",
        "Empty the caches of all workers",
        {200: Answer("All did it.", ref("Flushed")), 206: Answer("Some did not.", ref("Flushed"))},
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
