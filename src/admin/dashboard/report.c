/*
 * report.c - GET /grapevine/v1/report: this node's part of the overview.
 *
 * Nodes of other versions read it: fields are added, never renamed. Times are ages, because clocks
 * differ.
 */
#include "admin/api/queue_state.h"
#include "admin/dashboard/dashboard.h"
#include "admin/dashboard/overflow.h"
#include "admin/dashboard/recorder.h"
#include "admin/dashboard/spending.h"
#include "admin/dashboard/window.h"
#include "admin/sessions/session_counts.h"
#include "admin/verdict/findings.h"

#include "admin/prefill/prefill_report.h"
#include "grapevine/base/metric.h"
#include "grapevine/http/form.h"
#include "grapevine/mesh/view.h"
#include "grapevine/proxy/readiness.h"
#include "grapevine/proxy/recent.h"
#include "grapevine/routing/health/panic.h"
#include "grapevine/routing/workers/loopback.h"

#include <string.h>

#define REPORT_FORMAT 1

static json_t *request_json(const struct gv_recent_request *request, uint64_t now_ms)
{
    const struct gv_decision *decision = &request->decision;
    const char *separator = strstr(request->key, "::");
    uint64_t age_ms = now_ms > request->ended_at_ms ? now_ms - request->ended_at_ms : 0;
    json_t *json = json_object();
    json_object_set_new(json, "age_ms", json_integer((json_int_t)age_ms));
    json_object_set_new(json, "request_id", gv_dashboard_text(request->request_id));
    json_object_set_new(json, "model", gv_dashboard_text(separator != NULL ? separator + 2 : ""));
    json_object_set_new(json, "worker", gv_dashboard_text(request->worker));
    json_object_set_new(json, "prefill", gv_dashboard_text(request->prefill));
    json_object_set_new(json, "status", json_integer(request->status));
    json_object_set_new(json, "outcome", json_string(request->outcome));
    json_object_set_new(json, "retries", json_integer(request->retry_count));
    json_object_set_new(json, "total_ms", json_real((double)request->total_us / 1000));
    if (request->queue_reason != NULL) {
        json_object_set_new(json, "class", json_string(request->priority));
        json_object_set_new(json, "queue_reason", json_string(request->queue_reason));
        json_object_set_new(json, "queue_ms", json_real((double)request->queue_us / 1000));
    }
    if (request->first_byte_us > 0) {
        json_object_set_new(json, "first_token_ms",
                            json_real((double)request->first_byte_us / 1000));
    }
    if (decision->rule != GV_RULE_NONE) {
        json_object_set_new(json, "rule", json_string(gv_rule_name(decision->rule)));
        json_object_set_new(json, "why", json_string(gv_rule_meaning(decision->rule)));
        json_object_set_new(json, "depth", json_integer(decision->depth));
        json_object_set_new(json, "blocks", json_integer(decision->block_count));
        json_object_set_new(json, "load", json_integer(gv_decision_worker_load(decision)));
        json_object_set_new(json, "eligible", json_integer(decision->eligible_count));
    }
    return json;
}

static void set_requests(json_t *report, struct gv_recent *recent, uint64_t now_ms)
{
    uint32_t count;
    struct gv_recent_request *requests = gv_recent_copy(recent, &count);
    json_t *good = json_array();
    json_t *failed = json_array();
    for (uint32_t i = 0; i < count; i++) {
        json_array_append_new(requests[i].has_failed ? failed : good,
                              request_json(&requests[i], now_ms));
    }
    gv_mem_free(GV_MEM_GENERAL, requests);
    json_object_set_new(report, "decisions", good);
    json_object_set_new(report, "failures", failed);
}

static void add_cell(void *sum, const char *const *values, const struct gv_metric *cell)
{
    (void)values;
    *(double *)sum += gv_metric_value(cell);
}

static json_int_t gauge(const char *name)
{
    double sum = 0;
    gv_metric_each(name, add_cell, &sum);
    return (json_int_t)sum;
}

static void add_alarm(json_t *alarms, const char *level, const char *text)
{
    json_array_append_new(alarms, json_pack("{s:s, s:s}", "level", level, "text", text));
}

static json_t *alarms_json(const struct gv_admin_parts *parts, json_t *findings, uint64_t now_ms)
{
    json_t *alarms = json_array();
    struct gv_mesh_view view;
    if (parts->shared->panic != NULL && gv_panic_stats(parts->shared->panic, now_ms).is_on) {
        add_alarm(alarms, "critical",
                  "some requests find no healthy worker, so unhealthy ones are tried");
    }
    if (gauge("gv_tls_files_bad") > 0) {
        add_alarm(alarms, "warning", "renewed certificate files cannot be used; the log says why");
    }
    if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        return alarms;
    }
    for (enum gv_alarm alarm = 0; alarm < GV_ALARM_COUNT; alarm++) {
        if (view.alarms[alarm] && alarm != GV_ALARM_ALONE && alarm != GV_ALARM_LINK_FAILING) {
            add_alarm(alarms, alarm == GV_ALARM_CLOCKS_DIFFER ? "warning" : "notice",
                      gv_alarm_text(alarm));
        }
    }
    gv_findings_of_mesh(findings, parts->shared->config, &view);
    gv_findings_of_partition(findings, parts->shared, &view, now_ms);
    gv_mesh_view_deinit(&view);
    return alarms;
}

static bool is_out(const struct gv_worker *worker)
{
    return worker->state == GV_WORKER_NOT_READY && !gv_worker_is_loopback_only(worker);
}

/* Each node has its own health checks and circuit breakers. */
static json_t *avoided_json(const struct gv_proxy_shared *shared,
                            const struct gv_registry_view *view)
{
    json_t *urls = json_array();
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (is_out(worker) ||
            gv_breakers_state(shared->breakers, worker->index) != GV_BREAKER_CLOSED) {
            json_array_append_new(urls, json_string(worker->url));
        }
    }
    return urls;
}

/* A circuit breaker opens only at nodes that have sent requests, whereas all check the health. So
 * only this shows that nodes differ in what they reach. */
static json_t *not_ready_json(const struct gv_registry_view *view)
{
    json_t *reasons = json_object();
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (is_out(worker)) {
            json_object_set_new(reasons, worker->url, gv_dashboard_text(worker->reason));
        }
    }
    return reasons;
}

json_t *gv_dashboard_report_json(const struct gv_admin_parts *parts, bool with_history)
{
    const struct gv_proxy_shared *shared = parts->shared;
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    uint64_t now_ms = gv_clock_us() / 1000;
    char reason[GV_PROXY_REASON_BYTES] = "";
    const char *why_not = !shared->events->is_ready(shared->owner, reason) ? reason
                          : !gv_readiness_takes_requests(shared->config, shared->load, view)
                              ? "too few workers are ready"
                              : NULL;
    json_t *json = gv_window_json(parts->window, now_ms);
    json_object_set_new(json, "format", json_integer(REPORT_FORMAT));
    json_object_set_new(json, "node", json_string(shared->node_name));
    json_object_set_new(json, "ready", json_boolean(why_not == NULL));
    json_object_set_new(json, "reason", json_string(why_not != NULL ? why_not : ""));
    json_object_set_new(json, "uptime_s",
                        json_integer((json_int_t)(now_ms - parts->started_at_ms) / 1000));
    json_object_set_new(json, "in_flight",
                        json_integer((json_int_t)gv_load_own_total(shared->load)));
    json_object_set_new(json, "waiting", json_integer(gauge("gv_admission_waiting")));
    json_object_set_new(json, "admission", gv_queue_state_json(shared));
    json_t *findings = json_object();
    json_object_set_new(json, "alarms", alarms_json(parts, findings, now_ms));
    gv_findings_of_providers(findings, shared);
    gv_findings_of_setup(findings, parts, view);
    gv_findings_of_engines(findings, parts, view, json);
    json_object_set_new(json, "findings", findings);
    json_object_set_new(json, "avoided", avoided_json(shared, view));
    json_object_set_new(json, "not_ready", not_ready_json(view));
    json_object_set_new(json, "tenants", gv_spending_report(now_ms));
    json_object_set_new(json, "overflow", gv_overflow_report());
    if (with_history) {
        json_object_set_new(json, "history", gv_history_encode(&parts->recorder->history, now_ms));
    }
    set_requests(json, shared->recent, now_ms);
    gv_registry_release(shared->registry, view);
    return json;
}

bool gv_dashboard_wants_history(const struct gv_admin_request *request)
{
    char value[2];
    return gv_request_parameter(request, "history", value, sizeof value) && value[0] == '1';
}

json_t *gv_dashboard_with_details(const struct gv_admin_parts *parts, json_t *report,
                                  const struct gv_prefill_query *query)
{
    if (parts->shared->config->prefill_history_bytes > 0) {
        json_object_set_new(report, "prefill", gv_prefill_report(query, gv_clock_us() / 1000));
    }
    json_object_set_new(report, "sessions",
                        gv_session_counts_report(parts->shared->turn_log, gv_session_clock_now()));
    json_t *status = gv_cluster_api_membership(parts);
    if (json_array_size(json_object_get(status, "members")) > 1) {
        json_object_set_new(report, "config", gv_config_api_json(parts, true));
        json_object_set_new(report, "keys", gv_keys_api_json(parts));
    }
    json_object_set_new(report, "status", status);
    return report;
}

bool gv_dashboard_prefill_query(const struct gv_admin_request *request,
                                struct gv_prefill_query *query, struct gv_response *response)
{
    char value[8];
    *query = (struct gv_prefill_query){.window_s = 0};
    if (gv_request_parameter(request, "prefill_secs", value, sizeof value) &&
        !gv_prefill_parse_window(value, &query->window_s)) {
        gv_response_problem(response, GV_PROBLEM_BAD_VALUE, "prefill_secs must be 60, 600 or 3600");
        return false;
    }
    if (gv_request_parameter(request, "prefill_sender", value, sizeof value) &&
        !gv_query_find(gv_slice_text(request->query), "prefill_sender", query->sender,
                       sizeof query->sender)) {
        gv_response_problem(response, GV_PROBLEM_BAD_VALUE,
                            "prefill_sender must be a percent-encoded pattern of up to %u bytes",
                            GV_PREFILL_PATTERN_BYTES);
        return false;
    }
    return true;
}

void gv_dashboard_report(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                         struct gv_response *response)
{
    struct gv_prefill_query query;
    if (gv_dashboard_prefill_query(request, &query, response)) {
        json_t *report = gv_dashboard_report_json(parts, gv_dashboard_wants_history(request));
        gv_response_json(response, 200, gv_dashboard_with_details(parts, report, &query));
    }
}
