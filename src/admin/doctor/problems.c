/* problems.c - see problems.h. */
#include "admin/doctor/problems.h"

#define WITHOUT_EVENTS                                                                             \
    "Usually little, and no request fails. Nodes infer evictions, and notice unexpected ones "     \
    "later."

static const struct row {
    const char *check;
    const char *problem;
    const char *lost;
    const char *remedy;    /* it follows the sentence with the engine's flag, if there is one */
    const char *node_flag; /* the option of the nodes that mends it, or NULL */
    const char *level;     /* NULL: "finding" */
} rows[GV_DOCTOR_PROBLEM_COUNT] = {
    [GV_DOCTOR_KEY] =
        {.check = "key",
         .problem = "The engine wants an API key that the node does not have.",
         .lost = "It answers no request that lacks this key.",
         .remedy =
             "Put the engine's key into --worker-api-key-file on every node, and run `vinectl "
             "reload --all-nodes`. For a worker that was added with its own key, add it again.",
         .node_flag = "--worker-api-key-file"},
    [GV_DOCTOR_NOT_READY] = {.check = "ready",
                             .problem = "The worker is not ready.",
                             .lost = "It gets no requests from these nodes.",
                             .remedy = "Start or repair its engine, and let every node reach it. "
                                       "If it is gone for good, run `vinectl workers remove URL`."},
    [GV_DOCTOR_NO_WORKERS] =
        {.check = "ready",
         .problem = "There are no workers.",
         .lost = "Requests get 503.",
         .remedy = "Start the nodes with --worker-urls, or run `vinectl workers add URL`.",
         .node_flag = "--worker-urls"},
    [GV_DOCTOR_PROVIDER] = {.check = "provider",
                            .problem = "A provider has refused recent requests of clients.",
                            .lost = "Its model gets no requests for now.",
                            .remedy =
                                "Check the account, --provider-api-key-file and --provider-model."},
    [GV_DOCTOR_FAILS] =
        {.check = "answer",
         .problem = "The engine passes its health checks, but fails simple requests.",
         .lost = "Requests that are sent to it fail, or have to be retried.",
         .remedy = "Read the engine's log. Run `vinectl workers drain URL` while you repair it."},
    [GV_DOCTOR_NO_CACHE] = {.check = "prefix_cache",
                            .problem = "Prefix caching is off.",
                            .lost =
                                "Every turn of a conversation computes its whole prompt again."},
    [GV_DOCTOR_NO_CACHED_TOKENS] =
        {.check = "cached_tokens",
         .problem = "Answers do not say how many tokens were cached.",
         .lost = "Nodes cannot learn from answers what the cache holds. The hits that they show "
                 "are predictions, and bills have no cached tokens."},
    [GV_DOCTOR_NO_SIZE] =
        {.check = "size",
         .problem = "The engine does not report the size of its KV cache.",
         .lost = "Routing and admission assume --max-tree-size until answers show the real size."},
    [GV_DOCTOR_NO_LOAD] =
        {.check = "load",
         .problem = "The engine does not report its load.",
         .lost = "Nodes see neither its queue nor the requests that reach it by other ways."},
    [GV_DOCTOR_NO_METRICS] = {.check = "load",
                              .problem = "The engine's metrics cannot be reached.",
                              .lost = "Nodes know neither its load nor the size of its KV cache.",
                              .remedy = "Let the proxy in front of the engine pass /metrics."},
    [GV_DOCTOR_RANKS] =
        {.check = "ranks",
         .problem = "The engine has data-parallel ranks, but is used as one worker.",
         .lost = "Each rank has its own cache, so a turn misses it when it reaches another rank.",
         .remedy = "Start every node with --dp-aware.",
         .node_flag = "--dp-aware"},
    [GV_DOCTOR_NO_EVENTS] =
        {.check = "events",
         .problem = "The engine announces no KV cache events.",
         .lost = WITHOUT_EVENTS,
         .remedy = "Open these ports to nodes only. If it has that flag, start the nodes with "
                   "--kv-events PORT. To do without events, start them with --kv-events off."},
    [GV_DOCTOR_SILENT_EVENTS] =
        {.check = "events",
         .problem = "The engine's KV cache events do not arrive.",
         .lost = WITHOUT_EVENTS,
         .remedy = "Let every node reach the ports in the engine's --kv-events-config. If a "
                   "container maps them, start the nodes with --kv-events PORT/REPLAY_PORT.",
         .node_flag = "--kv-events"},
    [GV_DOCTOR_IGNORES_IDS] = {.check = "continuation",
                               .problem = "The engine ignores a prompt of token ids.",
                               .lost =
                                   "When another engine fails, this one cannot continue streams of "
                                   "the Messages API, nor many that broke in reasoning or behind a "
                                   "tool call. They are cut unless their temperature is 0."},
    [GV_DOCTOR_NO_TOKENIZER] =
        {.check = "continuation",
         .problem = "A path that continuation needs is missing.",
         .lost = "When another engine fails, this one cannot continue reasoning or tool calls.",
         .remedy = "Let a proxy in front of the engine pass /tokenize and /detokenize, or upgrade "
                   "the engine."},
    [GV_DOCTOR_NO_PARTNER] = {.check = "handover",
                              .problem =
                                  "The other pool has no ready worker for this engine's model.",
                              .lost = "Requests that need a pair get 503.",
                              .remedy = "Give the model both a --prefill and a --decode worker."},
    [GV_DOCTOR_HANDOVER_FAILS] =
        {.check = "handover",
         .problem = "The handover from prefill to decode fails.",
         .lost = "Requests to this pair fail, or have to be retried.",
         .remedy = "Check that decode engines reach the bootstrap port in --prefill URL PORT, and "
                   "that --pd-protocol fits the engines."},
    [GV_DOCTOR_NO_HANDOVER] =
        {.check = "handover",
         .problem = "Prefill hands no KV cache over.",
         .lost = "Decode may compute every prompt again.",
         .remedy = "Start both engines with a --kv-transfer-config, and the nodes with the "
                   "--pd-protocol for its connector: vllm for NixlConnector, vllm-mooncake for "
                   "MooncakeConnector, or vllm-store for a store that both share.",
         .node_flag = "--pd-protocol"},
    [GV_DOCTOR_LIMIT_WITHOUT_TENANT] =
        {.check = "limits",
         .problem = "A limit is for a tenant that no caller can be.",
         .lost = "It limits nobody. Callers with an --api-key, or without a key, are no tenants.",
         .remedy = "Correct the name, or give the tenant a key with --tenant-api-keys NAME:KEY.",
         .node_flag = "--tenant-api-keys"},
    [GV_DOCTOR_LIMIT_WITHOUT_MODEL] =
        {.check = "limits",
         .problem = "A limit is for a model that nothing serves.",
         .lost = "It limits nobody.",
         .remedy = "In --tenant-token-limit or the file of limits, name the model that serves the "
                   "requests, not an alias. `vinectl models` lists both.",
         .node_flag = "--tenant-token-limit"},
    [GV_DOCTOR_NOT_CONTINUED] = {.check = "continuation",
                                 .problem = "The engine did not continue a broken answer.",
                                 .lost = "Such streams may be cut when another engine fails.",
                                 .remedy =
                                     "No flag is known for this; the chat template is the usual "
                                     "cause. Drain a worker before you stop its engine.",
                                 .level = "note"},
    [GV_DOCTOR_UNCERTAIN] = {.check = "engine",
                             .problem = "The engine's answers do not show whether a feature works.",
                             .level = "note"},
    [GV_DOCTOR_LEFT_OUT] = {.check = "engine",
                            .problem = "The checks that generate text were left out.",
                            .level = "note"},
    [GV_DOCTOR_UNTRIED] =
        {.check = "engine",
         .problem = "The engine is busy or does not answer, so not everything could be tried.",
         .remedy = "This says nothing about its flags. Try again with `vinectl doctor URL`, or "
                   "with a longer --timeout.",
         .level = "untried"},
};

static json_t *remedy_of(const struct row *row, const struct gv_engine_flag *flag)
{
    const char *more = row->remedy != NULL ? row->remedy : "";
    if (flag == NULL) {
        return json_string(more);
    }
    if (flag->name == NULL) {
        return json_string("No flag is known for this at this kind of engine.");
    }
    return json_sprintf("Start the engine %s %s%s%s.%s%s",
                        flag->must_be_absent ? "without" : "with", flag->name,
                        flag->value != NULL ? " " : "", flag->value != NULL ? flag->value : "",
                        more[0] != '\0' ? " " : "", more);
}

/* One name that is not UTF-8 must not make a finding disappear. */
static json_t *string_of(const char *text)
{
    json_t *json = json_string(text);
    return json != NULL ? json : json_string("(not UTF-8)");
}

json_t *gv_doctor_describe(enum gv_doctor_problem problem, const struct gv_engine_flag *flag,
                           const char *subject, const char *detail)
{
    const struct row *row = &rows[problem];
    const char *level = row->level != NULL ? row->level : "finding";
    return json_pack("{s:s, s:s, s:s, s:s, s:o, s:s?, s:o, s:o}", "level",
                     flag != NULL && flag->name == NULL ? "note" : level, "check", row->check,
                     "problem", row->problem, "lost", row->lost != NULL ? row->lost : "", "remedy",
                     remedy_of(row, flag), "flag", flag != NULL ? flag->name : row->node_flag,
                     "subject", string_of(subject), "detail", string_of(detail));
}
