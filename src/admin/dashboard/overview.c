/* overview.c - see overview.h. */
#include "admin/dashboard/overview.h"

#include "admin/api/providers_api.h"
#include "admin/api/queue_state.h"
#include "admin/api/worker_info.h"
#include "admin/dashboard/overflow.h"
#include "admin/dashboard/pressures.h"
#include "admin/dashboard/recorder.h"
#include "admin/dashboard/spending.h"
#include "admin/dashboard/targets.h"
#include "admin/prefill/prefill_report.h"
#include "admin/sessions/session_counts.h"
#include "grapevine/diagnosis/stalls.h"
#include "grapevine/mesh/model_rules.h"
#include "grapevine/mesh/view.h"
#include "grapevine/routing/workers/loopback.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#define NODES_SHOWN 4

struct gv_overview_worker {
    struct gv_figures per_second;
    struct gv_report_line_list avoiding; /* the names of nodes */
    struct gv_report_named_text_list not_ready_on;
    struct gv_maybe_count not_ready_ms; /* the longest time on those nodes */
    struct gv_maybe_count heard_ms;     /* the shortest time since its last byte, on the others */
    struct gv_report_stall_list stalls;
};

enum gv_err gv_overview_init(struct gv_overview *overview, const struct gv_admin_parts *parts,
                             const struct gv_registry_view *view)
{
    struct gv_report_memory *memory = &overview->memory;
    *overview = (struct gv_overview){.parts = parts, .view = view};
    gv_report_memory_init(memory);
    overview->workers = gv_report_take(memory, view->count * sizeof *overview->workers);
    if (overview->workers == NULL) {
        gv_report_memory_deinit(memory);
        return GV_ENOMEM;
    }
    return GV_OK;
}

void gv_overview_deinit(struct gv_overview *overview)
{
    gv_report_memory_deinit(&overview->memory);
}

/* ---- nodes ---- */

static struct gv_overview_worker *find_worker(const struct gv_overview *overview, const char *url)
{
    const struct gv_worker *worker = gv_registry_find(overview->view, gv_slice_text(url));
    return worker != NULL ? &overview->workers[worker - overview->view->workers] : NULL;
}

static void add_to_workers(struct gv_overview *overview, const char *node,
                           const struct gv_report_part *report)
{
    GV_EACH (reported, report->workers) {
        struct gv_overview_worker *worker = find_worker(overview, reported->url);
        if (worker != NULL) {
            struct gv_figures counts = gv_figures_of(&reported->counts);
            gv_figures_add(&worker->per_second, &counts, gv_figures_per_window(report->window_ms));
        }
    }
    GV_EACH (avoided, report->avoided) {
        struct gv_overview_worker *worker = find_worker(overview, avoided->text);
        if (worker != NULL) {
            gv_report_add_line(&overview->memory, &worker->avoiding, node);
        }
    }
    GV_EACH (not_ready, report->not_ready) {
        struct gv_overview_worker *worker = find_worker(overview, not_ready->name);
        const struct gv_report_named_text reason = {node, not_ready->text};
        if (worker != NULL) {
            GV_REPORT_APPEND(&overview->memory, &worker->not_ready_on, &reason);
        }
    }
}

static void add_contacts(struct gv_overview *overview, const struct gv_report_part *report)
{
    overview->lacks_contacts = overview->lacks_contacts || !report->heard_ms.is_known;
    GV_EACH (age, report->not_ready_ms) {
        struct gv_overview_worker *worker = find_worker(overview, age->name);
        if (worker != nullptr && age->count >= worker->not_ready_ms.value) {
            worker->not_ready_ms = gv_known_count(age->count);
        }
    }
    GV_EACH (age, report->heard_ms) {
        struct gv_overview_worker *worker = find_worker(overview, age->name);
        if (worker != nullptr &&
            (!worker->heard_ms.is_known || age->count < worker->heard_ms.value)) {
            worker->heard_ms = gv_known_count(age->count);
        }
    }
    GV_EACH (stall, report->stalls) {
        struct gv_overview_worker *worker = find_worker(overview, stall->url);
        if (worker != nullptr) {
            GV_REPORT_APPEND(&overview->memory, &worker->stalls, stall);
        }
    }
}

static bool is_newer(const void *first, const void *second)
{
    const struct gv_report_request *a = first;
    const struct gv_report_request *b = second;
    return a->age_ms < b->age_ms;
}

static void keep_newest(struct gv_overview *overview, struct gv_report_request_list *newest,
                        const struct gv_report_request_list *more, const char *node)
{
    GV_EACH (reported, *more) {
        struct gv_report_request request = *reported;
        request.node = node;
        GV_REPORT_INSERT(&overview->memory, newest, &request, is_newer,
                         overview->parts->shared->config->dashboard_decisions);
    }
}

static int by_model(const void *first, const void *second)
{
    const struct gv_report_model_token_times *a = first;
    const struct gv_report_model_token_times *b = second;
    return strcmp(a->model, b->model);
}

static void add_report(struct gv_overview *overview, struct gv_report_node *node,
                       const struct gv_report_part *report)
{
    struct gv_report_memory *memory = &overview->memory;
    double per_window = gv_figures_per_window(report->window_ms);
    struct gv_figures counts = gv_figures_of(&report->counts);
    struct gv_figures per_second = {};
    struct gv_token_times times = {};
    gv_figures_add(&per_second, &counts, per_window);
    gv_figures_add(&overview->per_second, &per_second, 1);
    gv_token_times_add_reported(&times, &report->token_times, per_window);
    gv_token_times_add(&overview->token_times, &times, 1);
    struct gv_report_traffic traffic = gv_figures_describe(memory, &per_second);
    gv_token_times_describe(&times, &traffic);
    node->traffic = GV_REPORT_COPY(memory, &traffic);
    node->reason = report->reason;
    node->uptime_s = gv_known_count(report->uptime_s);
    node->in_flight = gv_known_count(report->in_flight);
    node->waiting = gv_known_count(report->waiting);
    node->queued = gv_known_count(report->admission.waiting_here);
    node->alarms = report->alarms;
    node->alarms.is_known = true;
    node->dashboard_url = report->dashboard_url;
    add_to_workers(overview, node->name, report);
    add_contacts(overview, report);
    keep_newest(overview, &overview->decisions, &report->decisions, node->name);
    keep_newest(overview, &overview->failures, &report->failures, node->name);
    GV_REPORT_SORT(&report->model_token_times, by_model); /* Each group looks for its own. */
    GV_REPORT_APPEND(memory, &overview->reports, report);
}

void gv_overview_add(struct gv_overview *overview, const struct gv_member *member,
                     const struct gv_report_part *report, const char *why_none)
{
    struct gv_report_memory *memory = &overview->memory;
    bool is_ready = report != nullptr ? report->ready : member->ready;
    struct gv_report_node node = {.name = gv_report_text(memory, member->name),
                                  .state = member->status == GV_MEMBER_DEAD      ? "dead"
                                           : member->status == GV_MEMBER_SUSPECT ? "suspect"
                                           : is_ready                            ? "ready"
                                                                                 : "not_ready",
                                  .version = gv_report_text(memory, member->version),
                                  .url = gv_report_text(memory, member->http_url)};
    if (report != nullptr) {
        add_report(overview, &node, report);
    } else if (why_none[0] != '\0') {
        node.no_report = gv_report_text(memory, why_none);
    }
    GV_REPORT_APPEND(memory, &overview->nodes, &node);
    struct gv_report_surveyed_node surveyed = {.node = node};
    if (report != nullptr) {
        surveyed.survey = report->survey;
    }
    GV_REPORT_APPEND(memory, &overview->surveyed_nodes, &surveyed);
}

static struct gv_report_left_node_list list_left_nodes(struct gv_overview *overview)
{
    struct gv_report_memory *memory = &overview->memory;
    struct gv_report_left_node_list nodes = {};
    struct gv_mesh_view view;
    if (gv_mesh_view_get(overview->parts->mesh, &view) != GV_OK) {
        return nodes;
    }
    for (uint32_t i = 0; i < view.member_count; i++) {
        const struct gv_member *member = &view.members[i];
        const char *name =
            member->status == GV_MEMBER_LEFT ? gv_report_text(memory, member->name) : nullptr;
        /* It is among the others if it was asked before it left, or is this node. */
        if (name != nullptr && GV_REPORT_FIND(overview->nodes, name, name) == nullptr) {
            const struct gv_report_left_node node = {
                .name = name,
                .version = gv_report_text(memory, member->version),
                .url = gv_report_text(memory, member->http_url)};
            GV_REPORT_APPEND(memory, &nodes, &node);
        }
    }
    gv_mesh_view_deinit(&view);
    return nodes;
}

/* ---- workers ---- */

static const struct gv_overview_worker *sums_of(const struct gv_overview *overview,
                                                const struct gv_worker *worker)
{
    return &overview->workers[worker - overview->view->workers];
}

/* "a and 2 more", for a worker that depends on some of the nodes; else "". */
static const char *describe_listers(struct gv_overview *overview, const struct gv_worker *worker)
{
    char first[1][GV_NODE_NAME_MAX];
    uint32_t count = gv_mesh_listers(overview->parts->mesh, worker->url, first, 1);
    if (worker->by_operator || count == 0 || count >= overview->reports.count) {
        return "";
    }
    return count == 1 ? gv_report_string(&overview->memory, first[0])
                      : gv_report_print(&overview->memory, "%s and %u more", first[0], count - 1);
}

/* Why a worker that is ready here does not serve; NULL: it does. Errors that retries hide, or that
 * hardly any client gets, must not degrade the cluster. */
static const char *why_failing(struct gv_overview *overview, const struct gv_worker *worker)
{
    const struct gv_overview_worker *sums = sums_of(overview, worker);
    const double *of = sums->per_second.of;
    if (sums->avoiding.count > 0) {
        return gv_report_print(&overview->memory,
                               "requests or health checks fail on %zu of %zu nodes (%s)",
                               sums->avoiding.count, overview->reports.count,
                               gv_report_join(&overview->memory, &sums->avoiding, NODES_SHOWN));
    }
    double unhidden = gv_failures_of_worker(&overview->symptoms.sum.causes.service, worker->url);
    if (unhidden >= GV_FINDINGS_REQUESTS_MIN &&
        unhidden >= GV_FINDINGS_FAILED_SHARE * overview->symptoms.request_count &&
        2 * of[GV_FIGURE_FAILED] > of[GV_FIGURE_REQUESTS]) {
        return "most of its requests fail";
    }
    return NULL;
}

static struct gv_report_worker describe_worker(struct gv_overview *overview,
                                               const struct gv_worker *worker)
{
    struct gv_report_memory *memory = &overview->memory;
    const struct gv_proxy_shared *shared = overview->parts->shared;
    const struct gv_overview_worker *sums = sums_of(overview, worker);
    struct gv_load load = gv_load_get(shared->load, worker->index);
    bool is_ready = worker->state == GV_WORKER_READY;
    const char *failure = is_ready ? why_failing(overview, worker) : nullptr;
    enum gv_worker_state state =
        gv_worker_is_loopback_only(worker) ? GV_WORKER_READY : worker->state;
    struct gv_report_worker described = {
        .url = gv_report_text(memory, worker->url),
        .state = failure != nullptr ? "failing" : gv_worker_info_status(state),
        .reason = is_ready ? gv_or_empty(failure) : gv_report_text(memory, worker->reason),
        .listed_only_by = describe_listers(overview, worker),
        .model_count = worker->model_count,
        .in_flight = (uint64_t)load.own_count + load.remote_count,
        .traffic = gv_figures_describe(memory, &sums->per_second),
        .working_set = gv_queue_state_working_set(shared, worker)};
    struct gv_report_engine_load engine;
    if (gv_engine_report_find(overview->parts, worker, &engine)) {
        described.engine = GV_REPORT_COPY(memory, &engine);
    }
    if (sums->avoiding.count < overview->reports.count) {
        described.not_ready_on = sums->not_ready_on;
    }
    if (described.not_ready_on.count > 0 && !overview->lacks_contacts) {
        described.heard_elsewhere = gv_known_flag(sums->heard_ms.is_known &&
                                                  sums->heard_ms.value < sums->not_ready_ms.value);
    }
    for (uint32_t i = 0; i < worker->rank_count; i++) {
        load = gv_load_get(shared->load, worker->ranks[i].index);
        const struct gv_report_rank rank = {.dp_rank = worker->ranks[i].rank,
                                            .state = described.state,
                                            .in_flight =
                                                (uint64_t)load.own_count + load.remote_count};
        GV_REPORT_APPEND(memory, &described.ranks, &rank);
    }
    gv_stalls_mark(memory, &described, &sums->stalls);
    return described;
}

/* Further models of a worker are usually LoRA adapters of the first. */
static const char *model_of(const struct gv_worker *worker)
{
    return worker->model_count > 0 ? worker->models[0] : "";
}

static int compare_groups(const struct gv_worker *a, const struct gv_worker *b)
{
    int order = strcmp(model_of(a), model_of(b));
    return order != 0 ? order : (int)a->pool - (int)b->pool;
}

static int by_group_and_url(const void *first, const void *second)
{
    const struct gv_worker *a = *(const struct gv_worker *const *)first;
    const struct gv_worker *b = *(const struct gv_worker *const *)second;
    int order = compare_groups(a, b);
    return order != 0 ? order : strcmp(a->url, b->url);
}

/* As clients see them, so with the wait at nodes, and the same in both pools of a pair. */
static void set_model_times(struct gv_overview *overview, const char *model,
                            struct gv_report_traffic *traffic)
{
    const char *name = model[0] != '\0' ? model : GV_MODEL_UNKNOWN;
    const struct gv_report_model_token_times sought = {.model = name};
    struct gv_token_times times = {};
    GV_EACH (report, overview->reports) {
        const struct gv_report_model_token_times_list *all = &report->model_token_times;
        const struct gv_report_model_token_times *own =
            all->count > 0 ? bsearch(&sought, all->items, all->count, sizeof sought, by_model)
                           : nullptr;
        if (own != nullptr) {
            gv_token_times_add_reported(&times, &own->times,
                                        gv_figures_per_window(report->window_ms));
        }
    }
    gv_token_times_describe(&times, traffic);
    gv_waits_describe(&overview->memory, &overview->symptoms.sum.waits, name, traffic);
}

/* The requests per second for a model that failed for clients, by the fault of the service. */
static double failed_rate_of(const struct gv_overview *overview, const char *model)
{
    double rate = 0;
    GV_EACH (report, overview->reports) {
        GV_EACH (cause, report->causes.service) {
            rate += gv_figures_per_window(report->window_ms) *
                    (double)gv_report_count_of(&cause->failures.models, model);
        }
    }
    return rate;
}

/*
 * The share of a model's requests that have failed, as clients see it; unknown without requests.
 * `workers` begins with those of the model, in all pools. Their own figures count attempts, so
 * they include what a retry has hidden, and lack the requests that found no worker.
 */
static struct gv_maybe_number failed_share_of(const struct gv_overview *overview,
                                              const struct gv_worker *const *workers,
                                              uint32_t count)
{
    const char *model = model_of(workers[0]);
    double failed = failed_rate_of(overview, model[0] != '\0' ? model : GV_MODEL_UNKNOWN);
    for (uint32_t i = 1; i < workers[0]->model_count; i++) {
        failed += failed_rate_of(overview, workers[0]->models[i]);
    }
    double all = failed;
    for (uint32_t i = 0; i < count && strcmp(model_of(workers[i]), model) == 0; i++) {
        const double *of = sums_of(overview, workers[i])->per_second.of;
        if (workers[i]->pool != GV_POOL_PREFILL) {
            all += fmax(of[GV_FIGURE_REQUESTS] - of[GV_FIGURE_FAILED], 0);
        }
    }
    return all > 0 ? gv_known_number(failed / all) : (struct gv_maybe_number){};
}

static struct gv_report_group describe_group(struct gv_overview *overview,
                                             const struct gv_worker *const *workers, uint32_t count,
                                             struct gv_maybe_number failed_share)
{
    struct gv_report_memory *memory = &overview->memory;
    struct gv_figures per_second = {};
    struct gv_report_group group = {.model = gv_report_text(memory, model_of(workers[0])),
                                    .pool = gv_pool_name(workers[0]->pool)};
    for (uint32_t i = 0; i < count; i++) {
        struct gv_report_worker worker = describe_worker(overview, workers[i]);
        GV_REPORT_APPEND(memory, &group.workers, &worker);
        gv_figures_add(&per_second, &sums_of(overview, workers[i])->per_second, 1);
    }
    group.traffic = gv_figures_describe(memory, &per_second);
    group.traffic.failed_share = failed_share;
    set_model_times(overview, model_of(workers[0]), &group.traffic);
    gv_pressures_describe(memory, overview->parts, workers[0], &group);
    return group;
}

static struct gv_report_group_list describe_groups(struct gv_overview *overview)
{
    struct gv_report_group_list groups = {};
    uint32_t count = overview->view->count;
    const struct gv_worker **sorted = gv_report_take(&overview->memory, count * sizeof *sorted);
    if (sorted == NULL) {
        return groups;
    }
    for (uint32_t i = 0; i < count; i++) {
        sorted[i] = &overview->view->workers[i];
    }
    qsort(sorted, count, sizeof *sorted, by_group_and_url);
    struct gv_maybe_number failed_share = {};
    for (uint32_t first = 0, end = 1; end <= count; end++) {
        if (end < count && compare_groups(sorted[first], sorted[end]) == 0) {
            continue;
        }
        if (first == 0 || strcmp(model_of(sorted[first - 1]), model_of(sorted[first])) != 0) {
            failed_share = failed_share_of(overview, sorted + first, count - first);
        }
        struct gv_report_group group =
            describe_group(overview, sorted + first, end - first, failed_share);
        GV_REPORT_APPEND(&overview->memory, &groups, &group);
        first = end;
    }
    return groups;
}

struct gv_report_overview gv_overview_describe(struct gv_overview *overview,
                                               const struct gv_prefill_query *query)
{
    struct gv_report_memory *memory = &overview->memory;
    const struct gv_admin_parts *parts = overview->parts;
    const struct gv_proxy_shared *shared = parts->shared;
    const struct gv_report_part_list *reports = &overview->reports;
    uint64_t window_ms = shared->config->dashboard_window_ms;
    overview->symptoms = gv_figures_symptoms(memory, reports, &overview->per_second);
    const struct gv_report_part *sum = &overview->symptoms.sum;
    struct gv_report_overview result = {
        .node = gv_report_text(memory, shared->node_name),
        .cluster_id = gv_report_text(memory, shared->config->cluster_id),
        .window_s = (double)window_ms / 1000,
        .traffic = gv_figures_describe(memory, &overview->per_second),
        .nodes = overview->nodes,
        .left_nodes = list_left_nodes(overview),
        .groups = describe_groups(overview),
        .decisions = overview->decisions,
        .failures = overview->failures,
        .admission = gv_queue_state_report(memory, shared),
        .names = gv_mesh_model_rules(parts->mesh, memory),
        .history = gv_history_merge(memory, reports, gv_history_step_ms(window_ms)),
        .prefill = gv_prefill_describe(memory, reports, query),
        .overflow = gv_overflow_describe(memory, &sum->overflow),
        .attainment = gv_targets_describe(memory, &sum->attainment, shared->config, parts->demand),
        .sessions = gv_session_counts_describe(memory, reports),
        .providers = gv_providers_state(memory, shared)};
    gv_queue_state_take_tenants(memory, &result.admission, &sum->admission);
    gv_token_times_describe(&overview->token_times, &result.traffic);
    gv_waits_describe(memory, &sum->waits, nullptr, &result.traffic);
    gv_recorder_describe(memory, parts->recorder, &result);
    gv_spending_describe(memory, &sum->tenants, shared, &result);
    gv_alarms_summarize(memory, &result, &overview->surveyed_nodes, &overview->symptoms);
    gv_token_times_describe_majority(memory, &overview->token_times, &result);
    return result;
}
