/* recorder.c - see recorder.h. */
#include "admin/dashboard/recorder.h"

#include "admin/dashboard/dashboard.h"
#include "admin/dashboard/pressures.h"
#include "admin/dashboard/targets.h"
#include "admin/prefill/prefill_report.h"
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

static void add_condition(struct gv_report_memory *memory, struct gv_condition_list *conditions,
                          struct condition of)
{
    const char *who = gv_report_print(memory, "%s %s", of.noun, gv_report_text(memory, of.name));
    const struct gv_condition condition = {
        .subject = who,
        .kind = gv_report_print(memory, "%s %s", of.noun, of.state),
        .level = of.level,
        .text =
            gv_report_print(memory, "%s is %s%s%s", who, of.state, of.detail[0] != '\0' ? ": " : "",
                            gv_report_text(memory, of.detail)),
        .end = gv_report_print(memory, "%s is no longer listed as %s", who, of.state)};
    GV_REPORT_APPEND(memory, conditions, &condition);
}

static void add_workers(struct gv_report_memory *memory, struct gv_condition_list *conditions,
                        const struct gv_registry_view *view)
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
            add_condition(memory, conditions,
                          (struct condition){"Worker", worker->url, states[worker->state], level,
                                             worker->reason});
        }
    }
}

static void add_nodes(struct gv_report_memory *memory, struct gv_condition_list *conditions,
                      const struct gv_mesh_view *view)
{
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct gv_member *member = &view->members[i];
        if (member->status == GV_MEMBER_DEAD) {
            add_condition(memory, conditions,
                          (struct condition){"Node", member->name, "dead", "warning", ""});
        } else if (member->status == GV_MEMBER_LEFT) {
            /* A node that was never in contact may have left long before this one started. */
            if (member->last_contact_ms != 0) {
                add_condition(memory, conditions,
                              (struct condition){"Node", member->name, "gone", "notice",
                                                 "it has left the cluster"});
            }
        } else if (member->status == GV_MEMBER_SUSPECT || !member->ready) {
            add_condition(memory, conditions,
                          (struct condition){"Node", member->name, "not ready", NULL, ""});
        }
    }
}

/* A condition that follows the traffic, and so comes and goes. */
static void add_lingering(struct gv_report_memory *memory, struct gv_condition_list *conditions,
                          struct gv_condition condition)
{
    condition.kind = condition.subject;
    condition.level = "warning";
    condition.linger_ms = LINGER_MS;
    GV_REPORT_APPEND(memory, conditions, &condition);
}

static void add_models(struct gv_report_memory *memory, struct gv_condition_list *conditions,
                       const struct gv_report_saturation_list *saturated)
{
    GV_EACH (model, *saturated) {
        const char *name = strncmp(model->key, "regular::", 9) == 0 ? model->key + 9 : model->key;
        add_lingering(
            memory, conditions,
            (struct gv_condition){
                .subject = model->key,
                .text = gv_report_print(memory, "Model %s is saturated: %s", name, model->evidence),
                .end = gv_report_print(memory, "Model %s is no longer listed as saturated", name),
                .cause = model->summary});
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
static void add_findings(struct gv_report_memory *memory, struct gv_condition_list *conditions,
                         const struct gv_admin_parts *parts, uint32_t node_count, bool is_saturated)
{
    struct gv_report_part report = gv_dashboard_own_report(memory, parts);
    struct gv_figures counts = gv_figures_of(&report.counts);
    struct gv_symptoms symptoms = gv_figures_symptoms(
        memory, &(struct gv_report_part_list){.items = &report, .count = 1}, &counts);
    struct gv_findings *findings = &(struct gv_findings){.memory = memory};
    gv_findings_merge(findings, &report.findings);
    (void)gv_findings_of_failures(findings, &symptoms);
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
            add_lingering(memory, conditions,
                          (struct gv_condition){
                              .subject = named->subject,
                              .text = gv_report_print(memory, "%s. %s", finding->title,
                                                      gv_or_empty(finding->culprit)),
                              .end = gv_report_print(memory, "No longer: %s", named->subject)});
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
                                     .counts = gv_figures_of(&report.counts),
                                     .levels = gv_pressures_levels(parts->pressures)};
    point.levels.waiting =
        gv_known_number((double)(report.waiting + report.admission.waiting_here));
    point.levels.in_flight = gv_known_number(0);
    gv_token_times_add_reported(&point.token_times, &report.token_times, 1);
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
    struct gv_condition_list conditions = {};
    add_nodes(&memory, &conditions, &mesh);
    add_workers(&memory, &conditions, view);
    add_models(&memory, &conditions, &saturated);
    if (now_ms >= recorder->judged_at_ms + JUDGE_MS) {
        recorder->judged_at_ms = now_ms;
        add_findings(&memory, &conditions, parts, mesh.status_count[GV_MEMBER_ALIVE],
                     saturated.count > 0);
    }
    gv_events_step(&recorder->events, &conditions, now_ms);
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

struct gv_maybe_count gv_recorder_worker_since_ms(struct gv_report_memory *memory,
                                                  const struct gv_recorder *recorder,
                                                  const char *url)
{
    return since_ms(memory, &recorder->events, "Worker", url, "not_ready");
}

void gv_recorder_describe(struct gv_report_memory *memory, const struct gv_recorder *recorder,
                          struct gv_report_overview *overview)
{
    const struct gv_events *events = &recorder->events;
    overview->events = gv_events_report(memory, events, gv_clock_us() / 1000);
    GV_EACH (node, overview->nodes) {
        node->since_ms = since_ms(memory, events, "Node", node->name, node->state);
    }
    GV_EACH (node, overview->left_nodes) {
        node->since_ms = since_ms(memory, events, "Node", node->name, "left");
    }
    GV_EACH (group, overview->groups) {
        GV_EACH (worker, group->workers) {
            worker->since_ms = since_ms(memory, events, "Worker", worker->url, worker->state);
        }
    }
}
