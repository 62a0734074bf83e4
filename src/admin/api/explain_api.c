/*
 * explain_api.c - POST /grapevine/v1/explain: where would this request go, and why?
 *
 * The body is the body of the request. The parameter `endpoint` is the path that the request would
 * be sent to, /v1/chat/completions when absent; `routing_key`, `target_worker` and `priority` stand
 * for the X-SMG- headers of these names, `slo_ttft_ms` for x-llm-d-slo-ttft-ms, `dp_rank` for
 * X-Data-Parallel-Rank, and `tenant` for a tenant's key. Nothing is sent to a worker and no state
 * changes.
 */
#include "admin/admin_internal.h"
#include "grapevine/api/billing_line.h"
#include "grapevine/base/session_id.h"
#include "grapevine/proxy/explain.h"
#include "grapevine/proxy/sender.h"

#include <stdio.h>

static const char *url_of(const struct gv_explain *explain, uint32_t index)
{
    const struct gv_worker *worker = gv_registry_find_index(explain->view, index);
    return worker != NULL ? worker->url : "?";
}

/* Add the number of the rank that has this index, if one has. */
static void add_rank(json_t *json, const struct gv_explain *explain, uint32_t index)
{
    const struct gv_worker *rank = gv_registry_find_rank(explain->view, index);
    if (rank != NULL) {
        json_object_set_new(json, "dp_rank", json_integer(rank->rank));
    }
}

static json_t *why_json(const struct gv_explain_leg *leg, const struct gv_passed_over *passed)
{
    const struct gv_worker *worker = passed->worker;
    switch (passed->reason) {
    case GV_PASS_STATE:
        return json_sprintf("%s%s%s", gv_worker_state_name(worker->state),
                            worker->reason[0] != '\0' ? ": " : "", worker->reason);
    case GV_PASS_BREAKER:
        return json_string("its circuit breaker admits no request");
    case GV_PASS_MODEL:
        return json_string("it lists no models, and other workers list this one");
    case GV_PASS_CONTEXT:
        return json_sprintf("its context has %u tokens, and the request may need %llu",
                            (unsigned)worker->context_tokens,
                            (unsigned long long)leg->context_tokens);
    case GV_PASS_ADAPTER:
        return json_string("it does not list the LoRA adapter");
    case GV_PASS_PARTNER:
        return json_string("KV transfers between it and engines like the pair's other worker fail");
    case GV_PASS_HOLDER:
        return json_string("another engine has the stored response");
    }
    return NULL;
}

static json_t *passed_over_json(const struct gv_explain_leg *leg)
{
    json_t *all = json_array();
    for (uint32_t i = 0; i < leg->passed_count; i++) {
        json_array_append_new(all, json_pack("{s:s, s:o}", "worker", leg->passed[i].worker->url,
                                             "why", why_json(leg, &leg->passed[i])));
    }
    return all;
}

static void add_tokens(json_t *json, const struct gv_load_table *load,
                       const struct gv_candidate *candidate, uint64_t prompt_bytes)
{
    if (gv_store_of(load, candidate->worker).kind == GV_STORE_NONE) {
        return;
    }
    double token_bytes = gv_load_belief(load, candidate->worker).bytes_per_token;
    double loaded = (double)candidate->loaded_bytes;
    double computed = fmax((double)prompt_bytes - (double)candidate->held_bytes - loaded, 0);
    json_object_set_new(json, "loaded_tokens", json_integer(llround(loaded / token_bytes)));
    json_object_set_new(json, "computed_tokens", json_integer(llround(computed / token_bytes)));
}

static json_t *leg_json(const struct gv_admin_parts *parts, const struct gv_explain *explain,
                        const struct gv_explain_leg *leg)
{
    const struct gv_decision *decision = &leg->decision;
    json_t *candidates = json_array();
    for (uint32_t i = 0; i < decision->candidate_count; i++) {
        const struct gv_candidate *candidate = &decision->candidates[i];
        json_t *costs = json_object();
        for (uint32_t cost = 0; cost < candidate->cost_count; cost++) {
            json_object_set_new(costs, gv_cost_name(cost), json_real(candidate->costs[cost]));
        }
        json_array_append_new(candidates,
                              json_pack("{s:s, s:i, s:i, s:f, s:o}", "worker",
                                        url_of(explain, candidate->worker), "depth",
                                        (int)candidate->depth, "load", (int)candidate->load,
                                        "score", candidate->score, "costs", costs));
        add_tokens(json_array_get(candidates, i), parts->shared->load, candidate,
                   leg->prompt_bytes);
        add_rank(json_array_get(candidates, i), explain, candidate->worker);
    }
    json_t *json = json_pack(
        "{s:s, s:s, s:s, s:s, s:s, s:s, s:i, s:i, s:i, s:i, s:b, s:o, s:o}", "pool",
        gv_pool_name(leg->pool), "key", leg->key, "worker", leg->worker, "policy",
        decision->policy != NULL ? decision->policy : "", "rule", gv_rule_name(decision->rule),
        "why", gv_rule_meaning(decision->rule), "depth", (int)decision->depth, "blocks",
        (int)decision->block_count, "load", (int)gv_decision_worker_load(decision), "eligible",
        (int)decision->eligible_count, "panic", leg->panics, "candidates", candidates,
        "passed_over", passed_over_json(leg));
    if (leg->worker[0] != '\0') {
        add_rank(json, explain, decision->worker);
    }
    return json;
}

static json_t *wait_json(const struct gv_explain_wait *wait)
{
    bool waits = wait->reason != NULL;
    return json_pack(
        "{s:b, s:s, s:s, s:s, s:I, s:I, s:I, s:I}", "waits", waits, "reason",
        waits ? wait->reason : "", "why", waits ? wait->meaning : "", "class",
        gv_priority_name(wait->priority), "ahead", (json_int_t)(waits ? wait->ahead_count : 0),
        "longest_wait_ms", (json_int_t)wait->longest_ms, "expected_wait_ms",
        (json_int_t)(waits ? wait->expected_ms : 0), "ttft_target_ms", (json_int_t)wait->target_ms);
}

/* NULL unless the model has both regular workers and pairs. */
static json_t *side_json(const struct gv_explain *explain)
{
    if (explain->side_reason == GV_SIDE_NONE) {
        return NULL;
    }
    return json_pack("{s:s, s:s, s:s}", "name",
                     explain->legs[0].pool == GV_POOL_REGULAR ? "regular" : "paired", "reason",
                     gv_side_reason_name(explain->side_reason), "why",
                     gv_side_reason_meaning(explain->side_reason));
}

static json_t *explain_json(const struct gv_admin_parts *parts, const struct gv_explain *explain)
{
    json_t *legs = json_array();
    char worker[2 * GV_WORKER_URL_MAX + 4] = "";
    for (uint32_t i = 0; i < explain->leg_count; i++) {
        json_array_append_new(legs, leg_json(parts, explain, &explain->legs[i]));
    }
    if (explain->leg_count == 1) {
        snprintf(worker, sizeof worker, "%s", explain->legs[0].worker);
    } else if (explain->leg_count == 2) {
        snprintf(worker, sizeof worker, "%s + %s", explain->legs[0].worker,
                 explain->legs[1].worker);
    }
    bool good = explain->problem == GV_PROBLEM_NONE;
    json_t *resolution =
        explain->asked_model[0] == '\0'
            ? NULL
            : json_pack("{s:s, s:s, s:b, s:s, s:s}", "name", explain->asked_model, "preferred",
                        explain->preferred_model, "fallback", explain->is_fallback, "reason",
                        gv_fallback_reason_name(explain->fallback_reason), "why",
                        gv_fallback_reason_meaning(explain->fallback_reason));
    char id[GV_SESSION_ID_BYTES];
    json_t *session =
        explain->session.id == 0
            ? NULL
            : json_pack("{s:s, s:I}", "id", gv_session_id_format(explain->session.id, id), "turns",
                        (json_int_t)explain->session.turns);
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:o, s:o, s:o*, s:o*, s:o*}", "node",
                     parts->shared->node_name, "model", explain->model, "worker", worker, "problem",
                     good ? "" : gv_problem_code(explain->problem), "detail",
                     good ? "" : explain->detail, "prefill_skipped", gv_skip_name(explain->skip),
                     "legs", legs, "queue", wait_json(&explain->wait), "resolution", resolution,
                     "session", session, "side", side_json(explain));
}

void gv_explain_api_run(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    char path[128];
    char routing_key[256] = "";
    char target[GV_WORKER_URL_MAX] = "";
    char priority[32] = "";
    char slo_ttft_ms[32] = "";
    char rank[32] = "";
    char tenant[256] = "";
    (void)gv_slice_copy_text(gv_slice_text(gv_api_default_path()), path, sizeof path);
    (void)gv_request_parameter(request, "endpoint", path, sizeof path);
    (void)gv_request_parameter(request, "routing_key", routing_key, sizeof routing_key);
    (void)gv_request_parameter(request, "target_worker", target, sizeof target);
    (void)gv_request_parameter(request, "priority", priority, sizeof priority);
    (void)gv_request_parameter(request, "slo_ttft_ms", slo_ttft_ms, sizeof slo_ttft_ms);
    (void)gv_request_parameter(request, "dp_rank", rank, sizeof rank);
    (void)gv_request_parameter(request, "tenant", tenant, sizeof tenant);
    enum gv_api endpoint;
    if (!gv_api_find(gv_slice_text(path), &endpoint)) {
        gv_response_problem(response, GV_PROBLEM_BAD_TARGET,
                            "endpoint '%s' is not routed; try endpoint=%s", path,
                            gv_api_default_path());
        return;
    }
    struct gv_explain explain;
    struct gv_explain_headers headers = {.path = gv_slice_text(path),
                                         .routing_key = gv_slice_text(routing_key),
                                         .target = gv_slice_text(target),
                                         .priority = gv_slice_text(priority),
                                         .slo_ttft_ms = gv_slice_text(slo_ttft_ms),
                                         .rank = gv_slice_text(rank),
                                         .tenant = gv_slice_text(tenant)};
    struct gv_buf body; /* as a worker would get it */
    gv_buf_init(&body, GV_MEM_BUFFER, SIZE_MAX / 2);
    enum gv_err err = gv_buf_append(&body, request->body);
    if (gv_billing_line_concerns(gv_slice_text(path))) {
        gv_billing_line_remove(&body);
    }
    if (err == GV_OK) {
        const struct gv_api_path *route = gv_route_of(GV_METHOD_POST, headers.path);
        err = gv_isolation_apply(gv_sender_isolation(parts->shared->config, headers.tenant, route),
                                 &body);
        err = err == GV_EINVAL ? GV_OK : err; /* the explanation says what is wrong with the body */
    }
    if (err == GV_OK) {
        err = gv_explain_init(&explain, parts->shared, endpoint, gv_buf_slice(&body), headers);
    }
    gv_buf_deinit(&body);
    if (err != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    gv_response_json(response, 200, explain_json(parts, &explain));
    gv_explain_deinit(&explain);
}
