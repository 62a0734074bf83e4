/* recorder.c - see recorder.h. */
#include "admin/dashboard/recorder.h"

#include "admin/dashboard/dashboard.h"
#include "admin/dashboard/pressures.h"
#include "admin/dashboard/targets.h"
#include "admin/prefill/prefill_report.h"
#include "admin/verdict/findings.h"
#include "grapevine/diagnosis/links.h"
#include "grapevine/mesh/view.h"

#include <string.h>

#define JUDGE_MS  5000 /* a report reads the metrics of all workers, so not every tick makes one */
#define LINGER_MS 30000

/* ---- events ---- */

struct condition {
    const char *noun;
    const char *name; /* any bytes, as `detail` */
    const char *state;
    const char *level; /* NULL: too usual for an event */
    const char *detail;
};

static void add_condition(json_t *conditions, struct condition of)
{
    json_t *name = gv_dashboard_text(of.name);
    json_t *detail = gv_dashboard_text(of.detail);
    json_t *subject = json_sprintf("%s %s", of.noun, name != NULL ? json_string_value(name) : "");
    if (subject != NULL && detail != NULL) {
        const char *who = json_string_value(subject);
        json_object_set_new(
            conditions, who,
            json_pack("{s:o, s:s*, s:o, s:o}", "kind", json_sprintf("%s %s", of.noun, of.state),
                      "level", of.level, "text",
                      json_sprintf("%s is %s%s%s", who, of.state, of.detail[0] != '\0' ? ": " : "",
                                   json_string_value(detail)),
                      "end", json_sprintf("%s is no longer listed as %s", who, of.state)));
    }
    json_decref(subject);
    json_decref(detail);
    json_decref(name);
}

static void add_workers(json_t *conditions, const struct gv_registry_view *view)
{
    static const char *const states[GV_WORKER_STATE_COUNT] = {[GV_WORKER_PENDING] = "pending",
                                                              [GV_WORKER_NOT_READY] = "not ready",
                                                              [GV_WORKER_DRAINING] = "draining",
                                                              [GV_WORKER_REFUSED] = "failed"};
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        const char *level = worker->state == GV_WORKER_PENDING    ? NULL
                            : worker->state == GV_WORKER_DRAINING ? "notice"
                                                                  : "warning";
        if (states[worker->state] != NULL) {
            add_condition(conditions,
                          (struct condition){"Worker", worker->url, states[worker->state], level,
                                             worker->reason});
        }
    }
}

static void add_nodes(json_t *conditions, const struct gv_mesh_view *view)
{
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct gv_member *member = &view->members[i];
        if (member->status == GV_MEMBER_DEAD) {
            add_condition(conditions,
                          (struct condition){"Node", member->name, "dead", "warning", ""});
        } else if (member->status == GV_MEMBER_SUSPECT || !member->ready) {
            add_condition(conditions,
                          (struct condition){"Node", member->name, "not ready", NULL, ""});
        }
    }
}

/* A condition that follows the traffic, and so comes and goes. `text` and `end` are moved. */
static json_t *lingering(const char *subject, json_t *text, json_t *end)
{
    return json_pack("{s:s, s:s, s:o, s:o, s:i}", "kind", subject, "level", "warning", "text", text,
                     "end", end, "linger_ms", LINGER_MS);
}

static void add_models(json_t *conditions, const struct gv_report_saturation_list *saturated)
{
    GV_EACH (model, *saturated) {
        const char *name = strncmp(model->key, "regular::", 9) == 0 ? model->key + 9 : model->key;
        json_t *condition =
            lingering(model->key, json_sprintf("Model %s is saturated: %s", name, model->evidence),
                      json_sprintf("Model %s is no longer listed as saturated", name));
        json_object_set_new(condition, "cause", json_string(model->summary));
        json_object_set_new(conditions, model->key, condition);
    }
}

static void judge_own_links(struct gv_findings *findings, const struct gv_admin_parts *parts)
{
    struct gv_report_surveyed_node own = {.node.name = parts->shared->node_name,
                                          .survey.status =
                                              gv_cluster_api_membership(findings->memory, parts)};
    gv_links_judge(findings, &(struct gv_report_surveyed_node_list){.items = &own, .count = 1});
}

/* They follow from this node's own traffic and links, since nodes exchange no reports while nobody
 * looks. */
static void add_findings(struct gv_report_memory *memory, json_t *conditions,
                         const struct gv_admin_parts *parts, uint32_t node_count, bool is_saturated)
{
    struct gv_report_part report = gv_dashboard_own_report(memory, parts);
    struct gv_figures counts = gv_figures_decode(report.counts);
    double requests = counts.of[GV_FIGURE_REQUESTS];
    struct gv_findings *findings = &(struct gv_findings){.memory = memory};
    gv_findings_merge(findings, &report.findings);
    (void)gv_findings_of_failures(findings, report.causes, requests,
                                  requests > 0 ? counts.of[GV_FIGURE_FAILED] / requests : 0);
    struct gv_report_prefill prefill = gv_prefill_local(memory, gv_clock_us() / 1000);
    gv_findings_extrapolate_prefill(&prefill, node_count);
    gv_findings_of_prefill(findings, &prefill);
    struct gv_report_attainment_list attainment =
        gv_targets_describe(memory, &report.attainment, parts->shared->config, parts->demand);
    gv_findings_of_targets(findings, &attainment);
    judge_own_links(findings, parts);
    GV_EACH (named, findings->list) {
        /* The refusals and evictions of an overload belong to its event. */
        const struct gv_report_finding *finding = &named->finding;
        bool is_overload = is_saturated && (strcmp(finding->kind, "unserved") == 0 ||
                                            strcmp(finding->kind, "misses") == 0);
        if (gv_severity_of(finding) != GV_SEVERITY_NOTICE && !is_overload) {
            json_t *text = json_sprintf("%s. %s", finding->title, gv_or_empty(finding->culprit));
            json_object_set_new(
                conditions, named->subject,
                lingering(named->subject, text, json_sprintf("No longer: %s", named->subject)));
        }
    }
}

/* ---- the history ---- */

static void add_point(struct gv_report_memory *memory, struct gv_history *history,
                      const struct gv_admin_parts *parts, const struct gv_registry_view *view,
                      uint64_t now_ms)
{
    struct gv_report_part report = gv_dashboard_own_report(memory, parts);
    struct gv_history_point point = {.at_ms = now_ms,
                                     .window_ms = report.window_ms,
                                     .counts = gv_figures_decode(report.counts),
                                     .levels = gv_pressures_levels(parts->pressures)};
    point.levels.waiting =
        gv_known_number((double)(report.waiting + report.admission.waiting_here));
    point.levels.in_flight = gv_known_number(0);
    gv_token_times_add_encoded(&point.token_times, report.token_times, 1);
    for (uint32_t i = 0; i < view->count; i++) {
        /* A request at a prefill worker is at a decode worker, too. */
        if (view->workers[i].pool != GV_POOL_PREFILL) {
            struct gv_load load = gv_load_get(parts->shared->load, view->workers[i].index);
            point.levels.in_flight.value += (double)load.own_count + load.remote_count;
        }
    }
    gv_history_add(history, &point);
}

bool gv_recorder_is_settled(const struct gv_recorder *recorder, const uint8_t digest[16],
                            uint64_t now_ms)
{
    return memcmp(recorder->digest, digest, sizeof recorder->digest) == 0 &&
           now_ms >= recorder->digest_changed_at_ms + JUDGE_MS;
}

void gv_recorder_tick(struct gv_recorder *recorder, const struct gv_admin_parts *parts)
{
    const struct gv_proxy_shared *shared = parts->shared;
    uint64_t now_ms = gv_clock_us() / 1000;
    uint64_t step_ms = gv_history_step_ms(shared->config->dashboard_window_ms);
    struct gv_mesh_view mesh;
    if (gv_mesh_view_get(parts->mesh, &mesh) != GV_OK) {
        return;
    }
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    if (!mesh.synced || memcmp(recorder->digest, mesh.digest, sizeof mesh.digest) != 0) {
        memcpy(recorder->digest, mesh.digest, sizeof mesh.digest);
        recorder->digest_changed_at_ms = now_ms;
    }
    struct gv_report_memory memory;
    gv_report_memory_init(&memory);
    struct gv_report_saturation_list saturated = gv_pressures_saturated(&memory, parts->pressures);
    json_t *conditions = json_object();
    add_nodes(conditions, &mesh);
    add_workers(conditions, view);
    add_models(conditions, &saturated);
    if (now_ms >= recorder->judged_at_ms + JUDGE_MS) {
        recorder->judged_at_ms = now_ms;
        add_findings(&memory, conditions, parts, mesh.status_count[GV_MEMBER_ALIVE],
                     saturated.count > 0);
    }
    gv_events_step(&recorder->events, conditions, now_ms);
    if (gv_history_is_due(&recorder->history, step_ms, now_ms)) {
        add_point(&memory, &recorder->history, parts, view, now_ms);
    }
    gv_report_memory_deinit(&memory);
    gv_registry_release(shared->registry, view);
    gv_mesh_view_deinit(&mesh);
}

static struct gv_maybe_count since_ms(struct gv_report_memory *memory,
                                      const struct gv_events *events, const char *noun,
                                      const char *name, const char *state)
{
    int64_t age_ms = strcmp(state, "ready") != 0
                         ? gv_events_age_ms(events, gv_report_print(memory, "%s %s", noun, name),
                                            gv_clock_us() / 1000)
                         : -1;
    return age_ms >= 0 ? gv_known_count((uint64_t)age_ms) : (struct gv_maybe_count){};
}

void gv_recorder_describe(struct gv_report_memory *memory, const struct gv_recorder *recorder,
                          struct gv_report_overview *overview)
{
    const struct gv_events *events = &recorder->events;
    overview->events = gv_events_report(memory, events, gv_clock_us() / 1000);
    GV_EACH (node, overview->nodes) {
        node->since_ms = since_ms(memory, events, "Node", node->name, node->state);
    }
    GV_EACH (group, overview->groups) {
        GV_EACH (worker, group->workers) {
            worker->since_ms = since_ms(memory, events, "Worker", worker->url, worker->state);
        }
    }
}
