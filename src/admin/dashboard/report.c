/*
 * report.c - GET /grapevine/v1/report: this node's part of the overview.
 */
#include "admin/api/providers_api.h"
#include "admin/api/queue_state.h"
#include "admin/dashboard/dashboard.h"
#include "admin/dashboard/overflow.h"
#include "admin/dashboard/recorder.h"
#include "admin/dashboard/spending.h"
#include "admin/dashboard/window.h"
#include "admin/observers/observers.h"
#include "admin/sessions/session_counts.h"

#include "admin/prefill/prefill_report.h"
#include "grapevine/base/metric.h"
#include "grapevine/http/form.h"
#include "grapevine/mesh/view.h"
#include "grapevine/proxy/readiness.h"
#include "grapevine/proxy/recent.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/health/panic.h"
#include "grapevine/routing/workers/loopback.h"

#include <string.h>

#define REPORT_FORMAT 1

static struct gv_report_request describe_request(struct gv_report_memory *memory,
                                                 const struct gv_recent_request *recent,
                                                 uint64_t now_ms)
{
    const struct gv_decision *decision = &recent->decision;
    const char *separator = strstr(recent->key, "::");
    struct gv_report_request request = {
        .age_ms = now_ms > recent->ended_at_ms ? now_ms - recent->ended_at_ms : 0,
        .request_id = gv_report_text(memory, recent->request_id),
        .model = gv_report_text(memory, separator != nullptr ? separator + 2 : ""),
        .worker = gv_report_text(memory, recent->worker),
        .prefill = gv_report_text(memory, recent->prefill),
        .status = recent->status,
        .outcome = recent->outcome,
        .retries = recent->retry_count,
        .total_ms = (double)recent->total_us / 1000,
        .first_token_ms = {(double)recent->first_byte_us / 1000, recent->first_byte_us > 0}};
    if (recent->queue_reason != nullptr) {
        request.class = recent->priority;
        request.queue_reason = recent->queue_reason;
        request.queue_ms = gv_known_number((double)recent->queue_us / 1000);
    }
    if (decision->rule != GV_RULE_NONE) {
        request.rule = gv_rule_name(decision->rule);
        request.why = gv_rule_meaning(decision->rule);
        request.depth = gv_known_count(decision->depth);
        request.blocks = gv_known_count(decision->block_count);
        request.load = gv_known_count(gv_decision_worker_load(decision));
        request.eligible = gv_known_count(decision->eligible_count);
    }
    return request;
}

static void add_requests(struct gv_report_memory *memory, struct gv_report_part *report,
                         struct gv_recent *recent, uint64_t now_ms)
{
    uint32_t count;
    struct gv_recent_request *requests = gv_recent_copy(recent, &count);
    for (uint32_t i = 0; i < count; i++) {
        struct gv_report_request request = describe_request(memory, &requests[i], now_ms);
        GV_REPORT_APPEND(memory, requests[i].has_failed ? &report->failures : &report->decisions,
                         &request);
    }
    gv_mem_free(GV_MEM_GENERAL, requests);
}

static void add_cell(void *sum, const char *const *values, const struct gv_metric *cell)
{
    (void)values;
    *(double *)sum += gv_metric_value(cell);
}

static uint64_t gauge(const char *name)
{
    double sum = 0;
    gv_metric_each(name, add_cell, &sum);
    return sum > 0 ? (uint64_t)sum : 0;
}

static void add_alarm(struct gv_report_memory *memory, struct gv_report_alarm_list *alarms,
                      const char *level, const char *text)
{
    const struct gv_report_alarm alarm = {level, text};
    GV_REPORT_APPEND(memory, alarms, &alarm);
}

static struct gv_report_alarm_list list_alarms(struct gv_report_memory *memory,
                                               const struct gv_admin_parts *parts,
                                               struct gv_findings *findings, uint64_t now_ms)
{
    struct gv_report_alarm_list alarms = {};
    struct gv_mesh_view view;
    if (parts->shared->panic != NULL && gv_panic_stats(parts->shared->panic, now_ms).is_on) {
        add_alarm(memory, &alarms, "critical",
                  "some requests find no healthy worker, so unhealthy ones are tried");
    }
    if (gauge("gv_tls_files_bad") > 0) {
        add_alarm(memory, &alarms, "warning",
                  "renewed certificate files cannot be used; the log says why");
    }
    if (gv_mesh_view_get(parts->mesh, &view) != GV_OK) {
        return alarms;
    }
    for (enum gv_alarm alarm = 0; alarm < GV_ALARM_COUNT; alarm++) {
        if (view.alarms[alarm] && alarm != GV_ALARM_ALONE && alarm != GV_ALARM_LINK_FAILING) {
            add_alarm(memory, &alarms, alarm == GV_ALARM_CLOCKS_DIFFER ? "warning" : "notice",
                      gv_alarm_text(alarm));
        }
    }
    gv_findings_of_mesh(findings, parts->shared->config, &view);
    gv_findings_of_partition(findings, parts->shared, &view, now_ms);
    gv_mesh_view_deinit(&view);
    return alarms;
}

/* Each node has its own health checks and circuit breakers. A breaker opens only at nodes that have
 * sent requests, whereas all check the health. So only `not_ready` shows that nodes differ in what
 * they reach. */
static void add_avoided(struct gv_report_memory *memory, struct gv_report_part *report,
                        const struct gv_proxy_shared *shared, const struct gv_registry_view *view)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        bool is_out = worker->state == GV_WORKER_NOT_READY && !gv_worker_is_loopback_only(worker);
        if (!is_out && gv_breakers_state(shared->breakers, worker->index) == GV_BREAKER_CLOSED) {
            continue;
        }
        const struct gv_report_line url = {gv_report_string(memory, worker->url)};
        GV_REPORT_APPEND(memory, &report->avoided, &url);
        if (is_out) {
            const struct gv_report_named_text reason = {url.text,
                                                        gv_report_text(memory, worker->reason)};
            GV_REPORT_APPEND(memory, &report->not_ready, &reason);
        }
    }
}

static void add_stall(struct gv_report_memory *memory, struct gv_report_part *report,
                      struct gv_outlier outlier, const char *url, struct gv_maybe_count dp_rank)
{
    if (outlier.is_frozen || outlier.is_lost) {
        const struct gv_report_stall stall = {gv_report_string(memory, url), dp_rank,
                                              outlier.is_lost};
        GV_REPORT_APPEND(memory, &report->stalls, &stall);
    }
}

/* What this node has seen of each engine. Idle nodes notice a fault later than busy ones, so the
 * overview needs the times to tell a fault of the engine from one of the network. */
static void add_contacts(struct gv_report_memory *memory, struct gv_report_part *report,
                         const struct gv_admin_parts *parts, uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = parts->shared;
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    report->heard_ms.is_known = true;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        uint64_t heard_at_ms =
            gv_activity_last(shared->activity, GV_ACTIVITY_HEARD, worker->engine);
        if (worker->state == GV_WORKER_READY && heard_at_ms > 0) {
            const struct gv_report_named_count age = {gv_report_string(memory, worker->url),
                                                      now_ms > heard_at_ms ? now_ms - heard_at_ms
                                                                           : 0};
            GV_REPORT_APPEND(memory, &report->heard_ms, &age);
        }
        add_stall(memory, report, gv_outlier_get(shared->load, worker->index), worker->url,
                  (struct gv_maybe_count){});
        for (uint32_t rank = 0; rank < worker->rank_count; rank++) {
            add_stall(memory, report, gv_outlier_get(shared->load, worker->ranks[rank].index),
                      worker->url, gv_known_count(worker->ranks[rank].rank));
        }
    }
    gv_registry_release(shared->registry, view);
    GV_EACH (worker, report->not_ready) {
        const struct gv_report_named_count age = {
            worker->name, gv_recorder_worker_since_ms(memory, parts->recorder, worker->name).value};
        GV_REPORT_APPEND(memory, &report->not_ready_ms, &age);
    }
}

/* The host is the one at which other nodes reach this one. NULL: a link would lead nowhere. */
static const char *dashboard_url(struct gv_report_memory *memory,
                                 const struct gv_admin_parts *parts)
{
    const struct gv_config *config = parts->shared->config;
    struct gv_slice host = gv_url_host(parts->http_url);
    struct gv_slice bound = gv_slice_text(config->prometheus_host);
    struct gv_addr addr;
    bool is_open = !gv_host_is_loopback(bound) ||
                   (gv_addr_parse(bound, 1, &addr) == GV_OK && gv_addr_is_unspecified(&addr));
    if (config->prometheus_port == 0 || !(is_open || gv_host_is_loopback(host))) {
        return nullptr;
    }
    return gv_report_print(memory, "%s://%.*s:%u/", parts->tls != nullptr ? "https" : "http",
                           (int)host.len, (const char *)host.data,
                           (unsigned)config->prometheus_port);
}

struct gv_report_part gv_dashboard_own_report(struct gv_report_memory *memory,
                                              const struct gv_admin_parts *parts)
{
    const struct gv_proxy_shared *shared = parts->shared;
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    uint64_t now_ms = gv_clock_us() / 1000;
    char reason[GV_PROXY_REASON_BYTES] = "";
    const char *why_not = !shared->events->is_ready(shared->owner, reason) ? reason
                          : !gv_readiness_takes_requests(shared->config, shared->load, view)
                              ? "too few workers are ready"
                              : NULL;
    struct gv_report_part report = gv_window_report(memory, parts->window, now_ms);
    report.format = REPORT_FORMAT;
    report.node = shared->node_name;
    report.ready = why_not == nullptr;
    report.reason = gv_report_string(memory, gv_or_empty(why_not));
    report.uptime_s = (now_ms - parts->started_at_ms) / 1000;
    report.in_flight = gv_load_own_total(shared->load);
    report.waiting = gauge("gv_admission_waiting");
    report.admission = gv_queue_state_report(memory, shared);
    struct gv_findings findings = {.memory = memory};
    report.alarms = list_alarms(memory, parts, &findings, now_ms);
    struct gv_report_provider_list providers = gv_providers_state(memory, shared);
    gv_findings_of_providers(&findings, &providers);
    gv_findings_of_setup(&findings, parts, view);
    gv_findings_of_engines(&findings, parts, view, &report);
    report.findings = findings.list;
    add_avoided(memory, &report, shared, view);
    report.tenants = gv_spending_report(memory, now_ms);
    report.overflow = gv_overflow_report(memory);
    add_requests(memory, &report, shared->recent, now_ms);
    gv_registry_release(shared->registry, view);
    return report;
}

bool gv_dashboard_wants_history(const struct gv_admin_request *request)
{
    char value[2];
    return gv_request_parameter(request, "history", value, sizeof value) && value[0] == '1';
}

void gv_dashboard_add_details(struct gv_report_memory *memory, const struct gv_admin_parts *parts,
                              const struct gv_prefill_query *query, bool with_history,
                              struct gv_report_part *report)
{
    uint64_t now_ms = gv_clock_us() / 1000;
    add_contacts(memory, report, parts, now_ms);
    report->dashboard_url = dashboard_url(memory, parts);
    if (with_history) {
        report->history = gv_history_report(memory, &parts->recorder->history, now_ms);
    }
    if (parts->shared->config->prefill_history_bytes > 0) {
        report->prefill = gv_prefill_report(memory, query, now_ms);
    }
    report->sessions =
        gv_session_counts_report(memory, parts->shared->turn_log, gv_session_clock_now());
    struct gv_report_survey *survey = &report->survey;
    survey->status = gv_cluster_api_membership(memory, parts);
    if (survey->status != nullptr && survey->status->members.count > 1) {
        struct gv_report_config config = gv_config_api_report(memory, parts, true);
        struct gv_report_keys keys = gv_keys_api_report(memory, parts);
        survey->config = GV_REPORT_COPY(memory, &config);
        survey->keys = GV_REPORT_COPY(memory, &keys);
    }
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
        struct gv_report_memory memory;
        gv_report_memory_init(&memory);
        struct gv_report_part report = gv_dashboard_own_report(&memory, parts);
        gv_dashboard_add_details(&memory, parts, &query, gv_dashboard_wants_history(request),
                                 &report);
        gv_response_json(response, 200, GV_REPORT_ENCODE(&memory, part, &report));
        gv_report_memory_deinit(&memory);
    }
}
