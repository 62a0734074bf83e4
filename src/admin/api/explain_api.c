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

static const char *url_of(const struct gv_explain *explain, uint32_t index)
{
    const struct gv_worker *worker = gv_registry_find_index(explain->view, index);
    return worker != NULL ? worker->url : "?";
}

/* The number of the rank that has this index, if one has. */
static struct gv_maybe_count rank_of(const struct gv_explain *explain, uint32_t index)
{
    const struct gv_worker *rank = gv_registry_find_rank(explain->view, index);
    return rank != nullptr ? gv_known_count(rank->rank) : (struct gv_maybe_count){};
}

static const char *why_passed_over(struct gv_report_memory *memory,
                                   const struct gv_explain_leg *leg,
                                   const struct gv_passed_over *passed)
{
    const struct gv_worker *worker = passed->worker;
    switch (passed->reason) {
    case GV_PASS_STATE:
        return gv_report_print(memory, "%s%s%s", gv_worker_state_name(worker->state),
                               worker->reason[0] != '\0' ? ": " : "", worker->reason);
    case GV_PASS_BREAKER:
        return "its circuit breaker admits no request";
    case GV_PASS_MODEL:
        return "it lists no models, and other workers list this one";
    case GV_PASS_CONTEXT:
        return gv_report_print(memory, "its context has %u tokens, and the request may need %llu",
                               (unsigned)worker->context_tokens,
                               (unsigned long long)leg->context_tokens);
    case GV_PASS_ADAPTER:
        return "it does not list the LoRA adapter";
    case GV_PASS_PARTNER:
        return "KV transfers between it and engines like the pair's other worker fail";
    case GV_PASS_HOLDER:
        return "another engine has the stored response";
    }
    return "";
}

static struct gv_report_candidate describe_candidate(struct gv_report_memory *memory,
                                                     const struct gv_load_table *load,
                                                     const struct gv_explain *explain,
                                                     const struct gv_candidate *candidate,
                                                     uint64_t prompt_bytes)
{
    struct gv_report_candidate out = {.worker = url_of(explain, candidate->worker),
                                      .depth = candidate->depth,
                                      .load = candidate->load,
                                      .score = candidate->score,
                                      .dp_rank = rank_of(explain, candidate->worker)};
    for (uint32_t i = 0; i < candidate->cost_count; i++) {
        const struct gv_report_named_number cost = {gv_cost_name(i), candidate->costs[i]};
        GV_REPORT_APPEND(memory, &out.costs, &cost);
    }
    const struct gv_load_belief belief = gv_load_belief(load, candidate->worker);
    double bytes = (double)prompt_bytes;
    double loaded = (double)candidate->loaded_bytes;
    double computed = fmax(bytes - (double)candidate->held_bytes - loaded, 0);
    out.prefill_ms =
        gv_known_number(gv_service_prefill_ms(&belief.service, computed, bytes - computed));
    out.output_token_ms = gv_known_number(gv_service_token_ms(&belief.service, 0, bytes));
    if (gv_store_of(load, candidate->worker).kind != GV_STORE_NONE) {
        out.loaded_tokens = gv_known_count((uint64_t)llround(loaded / belief.bytes_per_token));
        out.computed_tokens = gv_known_count((uint64_t)llround(computed / belief.bytes_per_token));
    }
    return out;
}

static struct gv_report_leg describe_leg(struct gv_report_memory *memory,
                                         const struct gv_load_table *load,
                                         const struct gv_explain *explain,
                                         const struct gv_explain_leg *leg)
{
    const struct gv_decision *decision = &leg->decision;
    struct gv_report_leg out = {.pool = gv_pool_name(leg->pool),
                                .key = leg->key,
                                .worker = leg->worker,
                                .policy = decision->policy,
                                .rule = gv_rule_name(decision->rule),
                                .why = gv_rule_meaning(decision->rule),
                                .depth = decision->depth,
                                .blocks = decision->block_count,
                                .load = gv_decision_worker_load(decision),
                                .eligible = decision->eligible_count,
                                .panic = leg->panics};
    if (leg->worker[0] != '\0') {
        out.dp_rank = rank_of(explain, decision->worker);
    }
    for (uint32_t i = 0; i < decision->candidate_count; i++) {
        const struct gv_report_candidate candidate =
            describe_candidate(memory, load, explain, &decision->candidates[i], leg->prompt_bytes);
        GV_REPORT_APPEND(memory, &out.candidates, &candidate);
    }
    for (uint32_t i = 0; i < leg->passed_count; i++) {
        const struct gv_report_passed_over passed = {
            .worker = leg->passed[i].worker->url,
            .why = why_passed_over(memory, leg, &leg->passed[i])};
        GV_REPORT_APPEND(memory, &out.passed_over, &passed);
    }
    return out;
}

static struct gv_report_expected_wait describe_wait(const struct gv_explain_wait *wait)
{
    bool waits = wait->reason != NULL;
    return (struct gv_report_expected_wait){.waits = waits,
                                            .reason = wait->reason,
                                            .why = waits ? wait->meaning : "",
                                            .class = gv_priority_name(wait->priority),
                                            .ahead = waits ? wait->ahead_count : 0,
                                            .longest_wait_ms = wait->longest_ms,
                                            .expected_wait_ms = waits ? wait->expected_ms : 0,
                                            .ttft_target_ms = wait->target_ms};
}

static void respond(const struct gv_proxy_shared *shared, const struct gv_explain *explain,
                    struct gv_response *response)
{
    struct gv_report_memory *memory = &response->memory;
    const struct gv_explain_leg *legs = explain->legs;
    char id[GV_SESSION_ID_BYTES];
    const struct gv_report_explained_session session = {
        .id = gv_session_id_format(explain->session.id, id), .turns = explain->session.turns};
    const struct gv_report_resolution resolution = {
        .name = explain->asked_model,
        .preferred = explain->preferred_model,
        .fallback = explain->is_fallback,
        .reason = gv_fallback_reason_name(explain->fallback_reason),
        .why = gv_fallback_reason_meaning(explain->fallback_reason)};
    const struct gv_report_chosen_side side = {.name = legs[0].pool == GV_POOL_REGULAR ? "regular"
                                                                                       : "paired",
                                               .reason = gv_side_reason_name(explain->side_reason),
                                               .why = gv_side_reason_meaning(explain->side_reason)};
    bool good = explain->problem == GV_PROBLEM_NONE;
    struct gv_report_explanation out = {
        .node = shared->node_name,
        .model = explain->model,
        .problem = good ? "" : gv_problem_code(explain->problem),
        .detail = good ? "" : explain->detail,
        .prefill_skipped = gv_skip_name(explain->skip),
        .queue = describe_wait(&explain->wait),
        .resolution = explain->asked_model[0] != '\0' ? &resolution : nullptr,
        .session = explain->session.id != 0 ? &session : nullptr,
        .side = explain->side_reason != GV_SIDE_NONE ? &side : nullptr};
    for (uint32_t i = 0; i < explain->leg_count; i++) {
        const struct gv_report_leg leg = describe_leg(memory, shared->load, explain, &legs[i]);
        GV_REPORT_APPEND(memory, &out.legs, &leg);
        out.worker =
            i == 0 ? leg.worker : gv_report_print(memory, "%s + %s", out.worker, leg.worker);
    }
    GV_RESPOND(response, 200, explanation, &out);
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
    respond(parts->shared, &explain, response);
    gv_explain_deinit(&explain);
}
