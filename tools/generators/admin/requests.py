"""The routes that tell what happens to requests: models and their names, routing, queues and usage."""

from .notation import (
    Json,
    Maybe,
    Members,
    Operation,
    Refusal,
    anything,
    array,
    flag,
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
from .workers import NODE, POOL, URL

CLASS = word("system, interactive, default, bulk", "The priority class.")
KEY = text("`POOL::MODEL`")

ADMISSION: Members = {
    "state": word(
        "on, off, unsized",
        """`on`: requests are queued when engines are at capacity. `off`: this node has `--admission off`.
        `unsized`: no ready worker has a cache of known size, so a size is assumed.""",
    ),
    "note": text("A sentence, if admission control has no effect or only some."),
    "waiting": integer("The queued requests of the cluster. Counts of other nodes are up to 250 ms old."),
    "waiting_here": integer("Those at this node."),
    "queues": array(
        record(
            key=KEY,
            waiting=integer(),
            waiting_here=integer(),
            classes=mapping(integer(), "The queued requests by priority class."),
            longest_wait_ms=integer(),
            reason=word("none, memory, prefill, slots, turn", "Why the first request is queued."),
            why=text("The same in words."),
            tenants=array(
                record(
                    tenant=text(),
                    class_=CLASS,
                    weight=number(),
                    waiting=integer(),
                    longest_wait_ms=integer(),
                    served_tokens=integer("What it was served lately, which decides the order."),
                ),
                "The 16 pairs of tenant and class with the most requests at this node; in the overview, at all nodes.",
            ),
        ),
        "One for each key with queued requests.",
    ),
}

SPENDING: Members = {
    "requests": integer(),
    "limited": integer("Requests that a limit of the tenant has refused."),
    "prompt_tokens": integer(),
    "cached_tokens": integer("A part of `prompt_tokens`."),
    "output_tokens": integer(),
    "estimated_tokens": integer("The part of the tokens that no engine reported."),
    "unreported_tokens": integer("Prompt tokens whose cached part no engine reported."),
    "tokens_per_min": integer("Of the requests that ended in about the last minute."),
}
LIMIT: Members = {
    "token_limit": Maybe(integer("The tenant's limit of tokens a minute, over all models.")),
    "tokens_left": Maybe(integer("What remains of it now.")),
}
IDLE = integer("The time since the last request.")

SCHEMAS: dict[str, Json] = {
    "Admission": record("The state of admission control, and the requests that are queued in the nodes.", **ADMISSION),
    "Model": {
        **record("A model, with any further fields that its engine lists.", id=text()),
        "additionalProperties": True,
    },
    "Rule": record(
        "The rule for a model name.",
        name=text(),
        targets=array(record(model=text(), weight=integer())),
        fallbacks=array(text()),
        fallback_wait_ms=integer(),
        source=word("option, setting"),
        origin=Maybe(text("The node at which it was set.")),
        version_ms=Maybe(integer("When, in Unix time.")),
        fault=Maybe(text("What is wrong with the rule, such as a cycle.")),
        unknown_target=Maybe(text("A target that is neither a known model nor a name.")),
    ),
    "Explanation": record(
        "Where a request would go now, and why.",
        node=NODE,
        model=text(),
        worker=text("The worker that it would get; `PREFILL + DECODE` with PD disaggregation."),
        problem=text("The error code with which it would be refused, as the log has it; else empty."),
        detail=text("More about that error."),
        prefill_skipped=text("Why it would get no prefill worker."),
        legs=array(
            record(
                pool=POOL,
                key=KEY,
                worker=URL,
                dp_rank=Maybe(integer("The chosen data-parallel rank of the worker; the figures below are its own.")),
                policy=text(),
                rule=text("The rule of the policy that decided."),
                why=text("That rule in words."),
                depth=integer("The blocks of the prompt that the worker holds."),
                blocks=integer("All blocks of the prompt."),
                load=integer(),
                eligible=integer("The number of workers, or of their ranks, that could take the request."),
                panic=flag("No worker is healthy, so an unhealthy one would be tried."),
                candidates=array(
                    record(
                        worker=URL,
                        dp_rank=Maybe(integer("Each data-parallel rank that the node chooses from is a candidate.")),
                        depth=integer(),
                        load=integer(),
                        loaded_tokens=Maybe(integer("With a shared KV store: the tokens that it would load.")),
                        computed_tokens=Maybe(integer("With such a store: the tokens that it would compute.")),
                        score=number(),
                        costs=mapping(number(), "The parts of a score of `prefix_cost`, in weighted milliseconds."),
                    )
                ),
                passed_over=array(record(worker=URL, why=text()), "Up to 64 workers that are not eligible."),
            ),
            "One decision, or two with PD disaggregation.",
        ),
        queue=record(
            waits=flag("Whether the request would be queued first."),
            reason=text("Why it would be queued."),
            why=text("The same in words."),
            class_=CLASS,
            ahead=integer("The queued requests of this class and of higher ones, at all nodes."),
            longest_wait_ms=integer(),
            expected_wait_ms=integer(
                "The requests ahead of it over the rate at which all nodes have lately released them; without such a "
                "rate, `longest_wait_ms`. 0 if it would not be queued, or nothing is known yet."
            ),
            ttft_target_ms=integer("The request's TTFT target; 0 if it has none."),
        ),
        session=Maybe(
            record(
                "If the request belongs to a session. A dry run knows no session headers.",
                id=text("As `session` in the access log."),
                turns=integer("The earlier turns that the cluster knows of."),
            )
        ),
        side=Maybe(
            record(
                "If both regular workers and pairs of the model can serve such a request.",
                name=text("`regular` or `paired`."),
                reason=text("The rule that has chosen the side, such as `session` or `load`."),
                why=text("The reason as a sentence."),
            )
        ),
        resolution=Maybe(
            record(
                "If the model's name has a rule.",
                name=text("The name that was asked for."),
                preferred=text("The model that the rule prefers."),
                fallback=flag("Whether `model` is a fallback."),
                reason=text("As `fallback_reason` in the access log; may be empty."),
                why=text("The reason as a sentence."),
            )
        ),
    ),
}

MODELS = {
    "GET /v1/models": Operation(
        "listModels",
        "List the models, as OpenAI's API does",
        ok(record(object=word("list"), data=array(ref("Model")))),
        """The list has the models of all workers, those of `--known-model`, and each name that has a rule. The
        `max_model_len` of such a name is the shortest known context of the models to which it can lead.""",
        refusals=(Refusal(503, "no_models_available", "No model is known yet."),),
    ),
    "GET /v1/models/{path}": Operation(
        "getModel",
        "Show one model",
        ok(ref("Model")),
        segment=text("The name of the model. It may have slashes.", examples=["mock-model"]),
        refusals=(Refusal(404, "model_not_found", "The list has no such model."),),
    ),
    "GET /grapevine/v1/models": Operation(
        "listRules",
        "List the models and the rules for their names",
        ok(
            record(
                node=NODE,
                models=mapping(
                    record(
                        workers=integer(),
                        ready=integer(),
                        engines_needed=Maybe(integer("By the demand of the whole cluster, summed over the pools.")),
                        ttft_estimate=Maybe(ref("TtftEstimate")),
                    ),
                    "By the name of the model.",
                ),
                rules=array(ref("Rule")),
            )
        ),
    ),
    "POST /grapevine/v1/models": Operation(
        "editRule",
        "Set or unset the rule for a model name",
        ok(
            record(
                name=text(),
                status=word("set, unset"),
                version_ms=integer("The version that `GET` shows on each node once it has the change."),
                warning=Maybe(text("For example, that this node cannot save the rule.")),
            )
        ),
        """Only the members that the body names are changed. The rule replaces the options for that name on all nodes
        until it is unset. With `unset`, the members of the rule are not read.""",
        body={
            **record(
                name=text("Up to 255 bytes."),
                targets=Maybe(
                    array(
                        record(model=text(), weight=Maybe(integer("1 if absent.", minimum=0, maximum=1000000))),
                        "The models that the name means, and their shares.",
                        maxItems=8,
                    )
                ),
                fallbacks=Maybe(array(text(), "The models to try next, in order.", maxItems=4)),
                fallback_wait_ms=Maybe(integer("The queue time that triggers a fallback.", minimum=0, maximum=3600000)),
                force=Maybe(flag("Allow a target that has no worker yet.")),
                revoke=Maybe(flag("Allow a tenant to lose a name, or its fallback.")),
                unset=Maybe(flag("Remove the rule that was set.")),
            ),
            "additionalProperties": False,
        },
        example={"name": "coder", "targets": [{"model": "qwen-32b", "weight": 90}], "force": True},
        refusals=(
            Refusal(
                400, "invalid_type", "The body is not a JSON object, has an unknown member, or a switch in quotes."
            ),
            plain(400, "rule_refused", "A wrong value, a cycle, an unknown target, or a name that another rule needs."),
            plain(400, "tenant_locked_out", "A tenant with an allowlist would lose a name, or its fallback."),
        ),
    ),
}

PROVIDER = record(
    name=text(),
    url=text("The base URL."),
    is_peer=flag("It is another Grapevine cluster."),
    has_key=flag(),
    proxy=nullable(text("Host and port of the forward proxy.")),
    models=array(
        record(
            name=text(),
            remote_name=text("Its name at the provider."),
            state=text("`ready`, `rejecting`, `throttled`, `no_credit`, `refused`, `failing`, `silent` or `shadowed`."),
            advice=text("What the state means and what to do; empty while it is ready."),
            resumes_in_secs=number("The rest of a pause, or 0."),
            expected_wait_secs=nullable(number("The queue time that another cluster has reported.")),
            in_flight=integer("Requests of all nodes."),
            kind=text("Whose rules for paths and fields apply, as in `--provider-kind`."),
            rejections=nullable(
                record(
                    "What it has lately rejected at this node.",
                    count=integer(),
                    requests=integer("The latest requests, among which these are counted."),
                    status=integer("Of the last rejection, as the next three."),
                    code=text("The error's code, or else its type; may be empty."),
                    param=text("The field that it names; may be empty."),
                    age_secs=number(),
                    summary=text("The same in words."),
                )
            ),
        )
    ),
)

REQUESTS = {
    "POST /grapevine/v1/explain": Operation(
        "explain",
        "Ask where a request would go, and why",
        ok(ref("Explanation"), "Also for a request that would be refused: see `problem`."),
        "Nothing is sent to a worker, and no state changes.",
        query={
            "endpoint": text("The path of the request; `/v1/chat/completions` if absent.", examples=["/v1/messages"]),
            "routing_key": text("Stands for the header `X-SMG-Routing-Key`."),
            "target_worker": text("Stands for the header `X-SMG-Target-Worker`."),
            "priority": text("Stands for the header `X-SMG-Priority`."),
            "slo_ttft_ms": text("Stands for the header `x-llm-d-slo-ttft-ms`."),
            "dp_rank": text("Stands for the header `X-Data-Parallel-Rank`."),
            "tenant": text("Stands for the key of this tenant."),
        },
        body=anything("The body of the request."),
        example={"model": "mock-model", "messages": [{"role": "user", "content": "Hello"}]},
        refusals=(Refusal(400, "bad_target", "No engine is known to serve `endpoint`."),),
    ),
    "GET /grapevine/v1/queues": Operation(
        "listQueues",
        "Show the queued requests",
        ok(record(node=NODE, **ADMISSION)),
        "The same is `admission` in the status and in the overview.",
    ),
    "GET /grapevine/v1/providers": Operation(
        "listProviders",
        "Show the providers and the states of their models at this node",
        ok(record(providers=array(PROVIDER))),
    ),
    "GET /grapevine/v1/tenants": Operation(
        "listUsage",
        "Show what tenants have used at this node",
        ok(
            record(
                node=NODE,
                models=array(
                    record(tenant=text(), model=text(), provider=Maybe(text()), idle_s=IDLE, **SPENDING, **LIMIT),
                    "By tenant and model.",
                ),
                providers=array(
                    record(
                        provider=text(),
                        tokens_today=integer("Used or reserved since 00:00 UTC."),
                        daily_token_limit=Maybe(integer("The limit of these.")),
                        token_limit=Maybe(integer("The provider's limit of tokens a minute.")),
                        tokens_left=LIMIT["tokens_left"],
                    ),
                    "These counts are of all callers at all nodes.",
                ),
                keys=array(
                    record(tenant=text(), key=text("The name of the key."), idle_s=IDLE, **SPENDING),
                    "By key; empty without `tenant`.",
                ),
            )
        ),
        "A node counts from its start, so use the access log for billing. The key of a tenant is not accepted.",
        query={"tenant": text("Only this tenant.", examples=["acme"])},
    ),
}
