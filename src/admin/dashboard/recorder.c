/* recorder.c - see recorder.h. */
#include "admin/dashboard/recorder.h"

#include "admin/dashboard/dashboard.h"
#include "admin/dashboard/pressures.h"
#include "admin/dashboard/targets.h"
#include "admin/prefill/prefill_report.h"
#include "admin/verdict/findings.h"
#include "grapevine/mesh/view.h"
#include "grapevine/verdict/links.h"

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

static void add_models(json_t *conditions, const struct gv_pressures *pressures)
{
    json_t *saturated = gv_pressures_saturated(pressures);
    for (size_t i = 0; i < json_array_size(saturated); i++) {
        const json_t *model = json_array_get(saturated, i);
        const char *key = gv_json_text(model, "key");
        const char *name = strncmp(key, "regular::", 9) == 0 ? key + 9 : key;
        json_t *condition = lingering(
            key, json_sprintf("Model %s is saturated: %s", name, gv_json_text(model, "evidence")),
            json_sprintf("Model %s is no longer listed as saturated", name));
        json_object_set(condition, "cause", json_object_get(model, "summary"));
        json_object_set_new(conditions, key, condition);
    }
    json_decref(saturated);
}

static void judge_own_links(json_t *findings, const struct gv_admin_parts *parts)
{
    json_t *nodes = json_pack("[{s:s, s:o*}]", "name", parts->shared->node_name, "status",
                              gv_cluster_api_membership(parts));
    json_t *observations = json_array();
    gv_links_judge(findings, observations, nodes);
    json_decref(observations);
    json_decref(nodes);
}

/* They follow from this node's own traffic and links, since nodes exchange no reports while nobody
 * looks. */
static void add_findings(json_t *conditions, const struct gv_admin_parts *parts,
                         uint32_t node_count)
{
    json_t *report = gv_dashboard_report_json(parts, false);
    json_t *findings = json_object_get(report, "findings");
    json_t *saturated = gv_pressures_saturated(parts->pressures);
    const json_t *counts = json_object_get(report, "counts");
    double requests = gv_tally_get(counts, "requests");
    (void)gv_findings_of_failures(findings, json_object_get(report, "causes"), requests,
                                  requests > 0 ? gv_tally_get(counts, "failed") / requests : 0);
    json_t *prefill = gv_prefill_local(gv_clock_us() / 1000);
    gv_findings_extrapolate_prefill(prefill, node_count);
    gv_findings_of_prefill(findings, prefill);
    json_decref(prefill);
    json_t *attainment = gv_targets_describe(json_object_get(report, "attainment"),
                                             parts->shared->config, parts->demand);
    gv_findings_of_targets(findings, attainment);
    json_decref(attainment);
    judge_own_links(findings, parts);
    const char *subject;
    json_t *finding;
    json_object_foreach(findings, subject, finding)
    {
        /* The refusals and evictions of an overload belong to its event. */
        const char *kind = gv_json_text(finding, "kind");
        bool is_overload = json_array_size(saturated) > 0 &&
                           (strcmp(kind, "unserved") == 0 || strcmp(kind, "misses") == 0);
        if (gv_severity_of(finding) != GV_SEVERITY_NOTICE && !is_overload) {
            json_t *text = json_sprintf("%s. %s", gv_json_text(finding, "title"),
                                        gv_json_text(finding, "culprit"));
            json_object_set_new(conditions, subject,
                                lingering(subject, text, json_sprintf("No longer: %s", subject)));
        }
    }
    json_decref(saturated);
    json_decref(report);
}

/* ---- the history ---- */

static double number(const json_t *json, const char *name)
{
    return json_number_value(json_object_get(json, name));
}

static void add_point(struct gv_history *history, const struct gv_admin_parts *parts,
                      const struct gv_registry_view *view, uint64_t now_ms)
{
    json_t *report = gv_dashboard_report_json(parts, false);
    struct gv_history_point point = {.at_ms = now_ms,
                                     .window_ms = (uint64_t)number(report, "window_ms"),
                                     .counts =
                                         gv_figures_decode(json_object_get(report, "counts"))};
    point.levels[GV_LEVEL_WAITING] =
        number(report, "waiting") + number(json_object_get(report, "admission"), "waiting_here");
    gv_token_times_add_encoded(&point.token_times, json_object_get(report, "token_times"), 1);
    json_decref(report);
    for (uint32_t i = 0; i < view->count; i++) {
        /* A request at a prefill worker is at a decode worker, too. */
        if (view->workers[i].pool != GV_POOL_PREFILL) {
            struct gv_load load = gv_load_get(parts->shared->load, view->workers[i].index);
            point.levels[GV_LEVEL_IN_FLIGHT] += (double)load.own_count + load.remote_count;
        }
    }
    gv_pressures_totals(parts->pressures, &point.levels[GV_LEVEL_ENGINE_WAITING],
                        &point.levels[GV_LEVEL_KV_USAGE]);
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
    json_t *conditions = json_object();
    add_nodes(conditions, &mesh);
    add_workers(conditions, view);
    add_models(conditions, parts->pressures);
    if (now_ms >= recorder->judged_at_ms + JUDGE_MS) {
        recorder->judged_at_ms = now_ms;
        add_findings(conditions, parts, mesh.status_count[GV_MEMBER_ALIVE]);
    }
    gv_events_step(&recorder->events, conditions, now_ms);
    if (gv_history_is_due(&recorder->history, step_ms, now_ms)) {
        add_point(&recorder->history, parts, view, now_ms);
    }
    gv_registry_release(shared->registry, view);
    gv_mesh_view_deinit(&mesh);
}

/* Set "since_ms" of the `items` that are not ready. `member` holds their names. */
static void set_ages(const struct gv_events *events, const json_t *items, const char *noun,
                     const char *member)
{
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        if (strcmp(gv_json_text(item, "state"), "ready") == 0) {
            continue;
        }
        json_t *subject = json_sprintf("%s %s", noun, gv_json_text(item, member));
        int64_t age_ms = gv_events_age_ms(events, json_string_value(subject), gv_clock_us() / 1000);
        if (age_ms >= 0) {
            json_object_set_new(item, "since_ms", json_integer(age_ms));
        }
        json_decref(subject);
    }
}

void gv_recorder_describe(const struct gv_admin_parts *parts, const json_t *histories,
                          json_t *overview)
{
    uint64_t step_ms = gv_history_step_ms(parts->shared->config->dashboard_window_ms);
    json_object_set_new(overview, "events",
                        gv_events_json(&parts->recorder->events, gv_clock_us() / 1000));
    const json_t *groups = json_object_get(overview, "groups");
    set_ages(&parts->recorder->events, json_object_get(overview, "nodes"), "Node", "name");
    for (size_t i = 0; i < json_array_size(groups); i++) {
        set_ages(&parts->recorder->events, json_object_get(json_array_get(groups, i), "workers"),
                 "Worker", "url");
    }
    if (json_array_size(histories) > 0) {
        json_object_set_new(overview, "history", gv_history_merge(histories, step_ms));
    }
}
