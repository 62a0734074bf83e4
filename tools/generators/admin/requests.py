"""The routes that tell what happens to requests: models and their names, routing, queues and usage."""

from . import reports
from .notation import Json, Maybe, Operation, Refusal, anything, array, flag, integer, ok, plain, record, ref, text

SCHEMAS: dict[str, Json] = {
    "Model": {
        **record("A model, with any further fields that its engine lists.", id=text()),
        "additionalProperties": True,
    },
}

MODELS = {
    "GET /v1/models": Operation(
        "listModels",
        "List the models, as OpenAI's API does",
        ok(reports.schema("model_entries")),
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
        ok(reports.schema("models")),
    ),
    "POST /grapevine/v1/models": Operation(
        "editRule",
        "Set or unset the rule for a model name",
        ok(reports.schema("rule_change")),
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

REQUESTS = {
    "POST /grapevine/v1/explain": Operation(
        "explain",
        "Ask where a request would go, and why",
        ok(reports.schema("explanation"), "Also for a request that would be refused: see `problem`."),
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
        ok(reports.schema("node_admission")),
        "The same is `admission` in the status and in the overview.",
    ),
    "GET /grapevine/v1/providers": Operation(
        "listProviders",
        "Show the providers and the states of their models at this node",
        ok(reports.schema("providers")),
    ),
    "GET /grapevine/v1/tenants": Operation(
        "listUsage",
        "Show what tenants have used at this node",
        ok(reports.schema("usage")),
        "A node counts from its start, so use the access log for billing. The key of a tenant is not accepted.",
        query={"tenant": text("Only this tenant.", examples=["acme"])},
    ),
}
