"""Probes, metrics, the dashboard and its data."""

from . import sessions
from .notation import (
    Answer,
    Json,
    Maybe,
    Members,
    Operation,
    Refusal,
    array,
    flag,
    foreign,
    integer,
    mapping,
    number,
    ok,
    record,
    ref,
    text,
    word,
)
from .prefill import PREFILL, PREFILL_QUERY
from .requests import KEY, LIMIT, SPENDING
from .workers import NODE, POOL, URL, WORKING_SET

TRAFFIC: Members = {
    "requests_per_s": number(),
    "input_tokens_per_s": number(),
    "output_tokens_per_s": number(),
    "failed_share": Maybe(
        number(
            "Requests with a 5xx status, an incomplete response or an engine's 401. Of a worker, also the "
            "attempts that a retry has hidden from the client."
        )
    ),
    "unanswered": Maybe(integer("Requests without a first token for a second or more. They count in its percentiles.")),
    "longest_wait_ms": Maybe(integer("Of the oldest of them.")),
    "hit_rate": Maybe(number("The share of prompt tokens that were cached. Absent if no response reported it.")),
    "estimated": Maybe(mapping(number(), "For each figure that includes estimates, the share of unreported tokens.")),
    "predicted_hit_rate": Maybe(number("The share of prompt blocks that routing expected to be cached.")),
    "first_token_p50_ms": Maybe(number()),
    "first_token_p95_ms": Maybe(number()),
    "between_tokens_p50_ms": Maybe(number("Not for single workers.")),
    "between_tokens_p95_ms": Maybe(number("Not for single workers.")),
}
LEVELS: Members = {name: Maybe(number()) for name in ("in_flight", "waiting", "engine_waiting", "kv_usage")}
SINCE = Maybe(integer("For how long it has not been ready, if the responding node knows that."))
LEVEL = word("critical, warning, notice")
ALARMS = array(record(level=LEVEL, text=text()))
ATTAINMENT: Members = {
    "target_ms": Maybe(integer("The operator's present target, if these requests have the same one.")),
    "requests": integer(),
    "missed": integer(),
    "unknown": integer("Requests without streaming that were sent to a worker in time, and ended after the target."),
    "share": number("The share of requests that have not missed the target; an upper bound if some are unknown."),
    "late": Maybe(
        record(
            "The misses, without those that failed before their deadline.",
            requests=integer(),
            by_queueing=integer("Those that would have been in time without their queue time in the node."),
            mean_ms=integer("Their mean wait for a first token, as far as it is known."),
            mean_queue_ms=integer(),
            longest_ms=integer(),
        )
    ),
}
FINDING = record(
    "Something that is wrong, who causes it, and what to do.",
    level=LEVEL,
    kind=word(
        "alone, assumed, clock, discovery, engine_flag, failures, frozen_rank, frozen_worker, incomplete, lost_rank, "
        "misses, model, node, node_alarm, options, partition, provider, ranks, rejections, report, saturation, "
        "slow_worker, stalled_worker, state, ttft_target, unserved, version, waits, waste, worker, worker_errors"
    ),
    title=text(),
    evidence=Maybe(text()),
    culprit=Maybe(text()),
    remedy=Maybe(text()),
    text=text("The finding in one line."),
    count=integer("How many like it there are; the texts are those of the first."),
    since_ms=Maybe(integer("For how long a model has been saturated.")),
)
COUNTS = mapping(integer(), "Counts within the window, by name; those of 0 are left out.")
BUCKETS = foreign("Histograms of TTFT and inter-token latency.")
PANIC = Maybe(flag("Present while requests are tried on workers that are not ready."))

SCHEMAS: dict[str, Json] = {
    "Traffic": record(
        """Rates over the dashboard's window. Percentiles of the cluster, of nodes and of groups are within 10 % of the
        access log's. Those of workers come from coarser buckets.""",
        **TRAFFIC,
    ),
    "Saturation": record(
        "Why the requests of a model queue, and what helps.",
        key=KEY,
        cause=word("queue, kv_memory, cache_misses, slow_worker"),
        summary=text("The cause in a few words."),
        evidence=text(),
        remedy=text(),
        text=text("All of it in sentences."),
        since_ms=integer("For how long the model has been saturated."),
        more_engines=integer("How many engines are missing."),
        worker=Maybe(text("The slow worker.")),
    ),
    "RecentRequest": record(
        "A request that ended lately.",
        age_ms=integer(),
        node=Maybe(text("In the overview: the node that served it.")),
        request_id=text(),
        model=text(),
        worker=text(),
        prefill=text("Its prefill worker, or empty."),
        status=integer(),
        outcome=text(),
        retries=integer(),
        total_ms=number(),
        first_token_ms=Maybe(number()),
        rule=Maybe(text("The rule of the policy that chose the worker.")),
        why=Maybe(text("That rule in words.")),
        depth=Maybe(integer("The blocks of the prompt that the worker held.")),
        blocks=Maybe(integer("All blocks of the prompt.")),
        load=Maybe(integer()),
        eligible=Maybe(integer("The number of workers, or of their ranks, that could take it.")),
        class_=Maybe(text("If it was queued: its priority class.")),
        queue_reason=Maybe(text("If it was queued: the reason.")),
        queue_ms=Maybe(number("If it was queued: its queue time.")),
    ),
    "Group": record(
        "The workers of one pool that have the same first model.",
        pool=POOL,
        model=text(),
        traffic=ref("Traffic"),
        active_sessions=integer("An estimate of those that run, wait or are between two turns; 0 if it is not known."),
        carried_sessions=integer("How many like them the ready engines carry without a queue."),
        engines_needed=integer(),
        engines_needed_assumed=flag("Whether that rests on a default for the prefill speed or the cache's size."),
        engine_waiting=Maybe(integer("Requests that are queued in its engines.")),
        queued=Maybe(integer("Requests that are queued in the nodes.")),
        kv_usage=Maybe(number("The mean KV cache utilization.")),
        saturation=Maybe(ref("Saturation", "While the model is saturated.")),
        workers=array(
            record(
                url=URL,
                state=word(
                    "pending, ready, failing, not_ready, draining, failed",
                    "`failing`: it is ready here, but requests or health checks fail on some node.",
                ),
                reason=text(),
                since_ms=SINCE,
                not_ready_on=Maybe(
                    mapping(text(), "While other nodes use it: the reason of each node on which it is not ready.")
                ),
                listed_only_by=text("The nodes that list it, if not all do; else empty."),
                model_count=integer(),
                in_flight=integer(),
                engine=Maybe(ref("EngineLoad")),
                traffic=ref("Traffic"),
                **WORKING_SET,
            )
        ),
    ),
    "Overview": record(
        "What the dashboard shows. Figures that are not known are absent.",
        node=NODE,
        cluster_id=text(),
        window_s=number("The time over which rates are taken."),
        state=word("healthy, degraded, down"),
        verdict=word(
            "healthy, warning, saturated, degraded, down",
            "As `state`, but a healthy cluster with warnings is `warning` or `saturated`.",
        ),
        failing=flag("Whether at least 5 % of requests, and at least five, fail by the fault of the service."),
        summary=text("The counts of nodes and workers in words."),
        saturated=flag("Whether a model is saturated. That leaves `state` as it is."),
        alarms=array(FINDING, "The most severe first."),
        most_wait=Maybe(
            record(
                "Present while most open requests are queued, and have waited longer than the median TTFT.",
                queued=number("At nodes and engines."),
                open=number("Queued or running."),
                p50_ms=number("The median wait so far of the requests without a first token."),
            )
        ),
        traffic=ref("Traffic"),
        nodes=array(
            record(
                name=text(),
                state=word("ready, not_ready, suspect, dead"),
                version=text(),
                url=text(),
                since_ms=SINCE,
                no_report=Maybe(text("Why the node's report is missing, and with it the following fields.")),
                traffic=Maybe(ref("Traffic")),
                reason=Maybe(text("Why it is not ready.")),
                uptime_s=Maybe(integer()),
                in_flight=Maybe(integer()),
                waiting=Maybe(integer("Requests that are queued at the node's concurrency limit.")),
                queued=Maybe(integer("Requests that admission control has queued there.")),
                alarms=Maybe(ALARMS),
            )
        ),
        groups=array(ref("Group")),
        admission=ref("Admission"),
        names=array(ref("Rule")),
        tenants=array(record(name=text(), **SPENDING, **LIMIT), "The heaviest tenants."),
        has_more_tenants=flag(),
        attainment=array(
            record(
                model=text(),
                source=word("operator, client", "Whether the targets are those of options or of headers."),
                **ATTAINMENT,
                estimate=Maybe(ref("TtftEstimate")),
                tenants=array(
                    record(tenant=text(), **ATTAINMENT), "Those with the most misses; empty without tenants."
                ),
            ),
            "Requests with a TTFT target that have ended within the window.",
        ),
        overflow=array(
            record(
                model=text("The preferred model."),
                served_by=text("Its fallback; the model itself for requests that have stayed or returned."),
                requests=integer(),
                prompt_tokens=integer(),
                cached_tokens=integer(),
                unreported_tokens=integer("Prompt tokens whose cached part was not reported."),
                output_tokens=integer(),
                reasons=array(record(reason=text(), why=text(), requests=integer())),
            ),
            "Requests for which a fallback was due, since each node started.",
        ),
        providers=array(foreign("As in `GET /grapevine/v1/providers`.")),
        decisions=array(ref("RecentRequest"), "Newest first."),
        failures=array(ref("RecentRequest"), "Newest first."),
        events=array(
            record(age_ms=integer(), level=word("warning, notice, over"), text=text(), count=integer()), "Newest first."
        ),
        prefill=ref("Prefill"),
        sessions=sessions.COUNTS,
        history=Maybe(
            record(
                "Only with `?history=1`.",
                step_ms=integer(),
                points=array(
                    record(age_ms=integer(), node_count=integer("The nodes that it comes from."), **TRAFFIC, **LEVELS),
                    "Oldest first.",
                ),
            )
        ),
    ),
    "TtftEstimate": record(
        "What a model's engines can attain. Present while requests with a TTFT target of the operator are queued.",
        pool=text(),
        target_ms=integer(),
        attainable_ms=integer("The lowest target that the ready engines can meet."),
        ready_engines=integer(),
        target_engines=integer("The engines that would meet the target; 0 if a prefill takes longer than it."),
    ),
    "Prefill": PREFILL,
    "Report": record(
        "One node's part of the overview.",
        format=integer(),
        node=NODE,
        ready=flag(),
        reason=text("Why it is not ready."),
        uptime_s=integer(),
        in_flight=integer(),
        waiting=integer("Requests that are queued at the node's concurrency limit."),
        window_ms=integer(),
        counts=COUNTS,
        workers=mapping(mapping(integer()), "The same by the URL of the worker."),
        token_times=BUCKETS,
        model_token_times=foreign("The same by model."),
        admission=ref("Admission"),
        alarms=ALARMS,
        status=Maybe(foreign("`mesh` and `members` of the node's status.")),
        config=Maybe(foreign("Its options in brief, if it knows other nodes.")),
        keys=Maybe(foreign("The ids of its mesh keys, likewise.")),
        findings=mapping(FINDING, "What the node has seen of itself and of engines, by subject."),
        causes=foreign("Counts of failed requests by fault and cause, with their workers, senders and models."),
        attainment=foreign("Counts of requests with a TTFT target, by its source, the model and the tenant."),
        waits=foreign("Counts of requests without a first token, by model and place, with their senders."),
        avoided=array(text(), "Workers whose health checks fail here, or whose circuit breaker is not closed."),
        not_ready=mapping(text(), "The reason of each worker that is not ready here, by URL."),
        prefill=Maybe(foreign("The sums of this node's models and senders, by the cause of prefill.")),
        sessions=Maybe(text("For each session, its id, rank and state in 8, 13 and 1 hexadecimal digits.")),
        overflow=foreign("This node's `gv_fallback_requests_total` and `gv_fallback_tokens_total`."),
        tenants=mapping(mapping(integer()), "The usage of the 200 heaviest tenants."),
        decisions=array(ref("RecentRequest")),
        failures=array(ref("RecentRequest")),
        history=Maybe(
            array(
                record(age_ms=integer(), window_ms=integer(), counts=COUNTS, token_times=BUCKETS, **LEVELS),
                "Only with `?history=1`; newest first.",
            )
        ),
    ),
}

ALIVE = {200: Answer("`OK`", text(), "text/plain")}

PROBES = {
    "GET /health": Operation("getHealth", "Liveness probe: whether the process runs", ALIVE),
    "GET /liveness": Operation("getLiveness", "The same as `/health`", ALIVE),
    "GET /readiness": Operation(
        "getReadiness",
        "Readiness probe: whether the node accepts requests",
        {
            200: Answer(
                "A request could be routed now, or may wait for a worker.",
                record(status=word("ready"), healthy_workers=integer(), total_workers=integer(), panic=PANIC),
            ),
            503: Answer(
                "The node starts or drains, or too few workers are ready.",
                record(status=word("not ready"), reason=text(), panic=PANIC),
            ),
        },
        "This is the path for load balancers. `--health-check-port` serves the three probes and nothing else.",
    ),
}

BAD_WINDOW = Refusal(400, "unsupported_value", "`prefill_secs` has another value, or `prefill_sender` is too long.")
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
        ok(ref("Overview")),
        "The node asks the others for their reports, at their `--advertise-url` and with the caller's key.",
        query=HISTORY | PREFILL_QUERY,
        refusals=(BAD_WINDOW,),
    ),
    "GET /grapevine/v1/report": Operation(
        "getReport",
        "Get this node's part of the overview",
        ok(ref("Report")),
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
