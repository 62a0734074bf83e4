/* overview.c - see overview.h. */
#include "admin/dashboard/overview.h"

#include "admin/api/providers_api.h"
#include "admin/api/queue_state.h"
#include "admin/dashboard/alarms.h"
#include "admin/dashboard/dashboard.h"
#include "admin/dashboard/overflow.h"
#include "admin/dashboard/pressures.h"
#include "admin/dashboard/recorder.h"
#include "admin/dashboard/spending.h"
#include "admin/dashboard/targets.h"
#include "admin/dashboard/waiting_tenants.h"
#include "admin/prefill/prefill_report.h"
#include "admin/sessions/session_counts.h"
#include "admin/verdict/findings.h"
#include "grapevine/mesh/model_rules.h"
#include "grapevine/mesh/view.h"
#include "grapevine/routing/workers/loopback.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#define WINDOW_MS_MIN 1000.0 /* the first request of a new node is no rate of hundreds */
#define NODES_SHOWN   4

/* These members of a report are for the judge, and too long for viewers. */
static const char *const compared[] = {"status", "config", "keys"};

struct gv_overview_worker {
    struct gv_figures per_second;
    json_t *avoiding;     /* owned, as the next one; the names of nodes, or NULL for none */
    json_t *not_ready_on; /* the reason of each such node, or NULL for none */
};

enum gv_err gv_overview_init(struct gv_overview *overview, const struct gv_admin_parts *parts,
                             const struct gv_registry_view *view)
{
    *overview = (struct gv_overview){.parts = parts, .view = view};
    overview->workers = gv_mem_new(GV_MEM_GENERAL, (view->count + 1) * sizeof *overview->workers);
    if (overview->workers == NULL) {
        return GV_ENOMEM;
    }
    gv_symptoms_init(&overview->symptoms);
    overview->nodes = json_array();
    overview->histories = json_array();
    overview->overflow = json_object();
    overview->targets = json_object();
    overview->spending = json_object();
    overview->prefills = json_array();
    overview->sessions = json_array();
    overview->model_times = json_array();
    overview->failed_rates = json_object();
    overview->decisions = json_array();
    overview->failures = json_array();
    overview->tenants = json_object();
    return GV_OK;
}

void gv_overview_deinit(struct gv_overview *overview)
{
    json_decref(overview->tenants);
    json_decref(overview->failures);
    json_decref(overview->decisions);
    json_decref(overview->sessions);
    json_decref(overview->prefills);
    json_decref(overview->overflow);
    json_decref(overview->targets);
    json_decref(overview->spending);
    json_decref(overview->model_times);
    json_decref(overview->failed_rates);
    json_decref(overview->histories);
    json_decref(overview->nodes);
    gv_symptoms_deinit(&overview->symptoms);
    for (uint32_t i = 0; i < overview->view->count; i++) {
        json_decref(overview->workers[i].avoiding);
        json_decref(overview->workers[i].not_ready_on);
    }
    gv_mem_free(GV_MEM_GENERAL, overview->workers);
}

/* ---- nodes ---- */

static struct gv_overview_worker *find_worker(const struct gv_overview *overview, const char *url)
{
    const struct gv_worker *worker =
        url != NULL ? gv_registry_find(overview->view, gv_slice_text(url)) : NULL;
    return worker != NULL ? &overview->workers[worker - overview->view->workers] : NULL;
}

static void add_to_workers(struct gv_overview *overview, const char *node, json_t *report,
                           double per_window)
{
    const char *url;
    size_t at;
    json_t *value;
    json_object_foreach(json_object_get(report, "workers"), url, value)
    {
        struct gv_overview_worker *worker = find_worker(overview, url);
        if (worker != NULL) {
            struct gv_figures counts = gv_figures_decode(value);
            gv_figures_add(&worker->per_second, &counts, per_window);
        }
    }
    json_array_foreach(json_object_get(report, "avoided"), at, value)
    {
        struct gv_overview_worker *worker = find_worker(overview, json_string_value(value));
        if (worker != NULL) {
            worker->avoiding = worker->avoiding != NULL ? worker->avoiding : json_array();
            json_array_append_new(worker->avoiding, gv_dashboard_text(node));
        }
    }
    json_object_foreach(json_object_get(report, "not_ready"), url, value)
    {
        struct gv_overview_worker *worker = find_worker(overview, url);
        if (worker != NULL && json_is_string(value)) {
            worker->not_ready_on =
                worker->not_ready_on != NULL ? worker->not_ready_on : json_object();
            json_object_set(worker->not_ready_on, node, value);
        }
    }
}

static void add_to_failed_rates(json_t *rates, const json_t *report, double per_window)
{
    const char *cause;
    const char *model;
    json_t *tally;
    json_t *count;
    json_t *causes = json_object_get(report, "causes");
    json_object_foreach(json_object_get(causes, gv_fault_name(GV_FAULT_SERVICE)), cause, tally)
    {
        json_object_foreach(json_object_get(tally, "models"), model, count)
        {
            double rate = gv_tally_get(rates, model) + per_window * json_number_value(count);
            json_object_set_new(rates, model, json_real(rate));
        }
    }
}

static json_int_t age_of(const json_t *request)
{
    return json_integer_value(json_object_get(request, "age_ms"));
}

/* Both lists have the newest request first. `merged` keeps the newest `room`. */
static void merge_requests(json_t *merged, json_t *more, const char *node, size_t room)
{
    size_t place = 0;
    for (size_t i = 0; json_is_object(json_array_get(more, i)) && place < room; i++) {
        json_t *request = json_array_get(more, i);
        while (place < json_array_size(merged) &&
               age_of(json_array_get(merged, place)) <= age_of(request)) {
            place += 1;
        }
        json_object_set_new(request, "node", gv_dashboard_text(node));
        json_array_insert(merged, place++, request);
        json_array_remove(merged, room);
    }
}

static void add_report(struct gv_overview *overview, json_t *node, const char *name, json_t *report)
{
    static const char *const copied[] = {"reason", "uptime_s", "in_flight", "waiting", "alarms"};
    size_t room = overview->parts->shared->config->dashboard_decisions;
    double window_ms = json_number_value(json_object_get(report, "window_ms"));
    double per_window = 1000 / (window_ms > WINDOW_MS_MIN ? window_ms : WINDOW_MS_MIN);
    struct gv_figures counts = gv_figures_decode(json_object_get(report, "counts"));
    struct gv_figures per_second = {{0}};
    gv_figures_add(&per_second, &counts, per_window);
    gv_figures_add(&overview->per_second, &per_second, 1);
    json_object_set_new(node, "traffic", gv_figures_describe(&per_second));
    const json_t *encoded = json_object_get(report, "token_times");
    struct gv_token_times times = {{{0}}};
    gv_token_times_add_encoded(&times, encoded, per_window);
    gv_token_times_describe(&times, json_object_get(node, "traffic"));
    gv_token_times_add(&overview->token_times, &times, 1);
    json_array_append_new(
        overview->model_times,
        json_pack("[O?, f]", json_object_get(report, "model_token_times"), per_window));
    for (size_t i = 0; i < sizeof copied / sizeof copied[0]; i++) {
        json_object_set(node, copied[i], json_object_get(report, copied[i]));
    }
    for (size_t i = 0; i < sizeof compared / sizeof compared[0]; i++) {
        json_object_set(node, compared[i], json_object_get(report, compared[i]));
    }
    const json_t *admission = json_object_get(report, "admission");
    json_object_set(node, "queued", json_object_get(admission, "waiting_here"));
    gv_waiting_tenants_add(overview->tenants, admission);
    gv_symptoms_add(&overview->symptoms, report);
    add_to_workers(overview, name, report, per_window);
    add_to_failed_rates(overview->failed_rates, report, per_window);
    merge_requests(overview->decisions, json_object_get(report, "decisions"), name, room);
    merge_requests(overview->failures, json_object_get(report, "failures"), name, room);
    json_array_append(overview->histories, json_object_get(report, "history"));
    json_array_append(overview->prefills, json_object_get(report, "prefill"));
    json_array_append(overview->sessions, json_object_get(report, "sessions"));
    gv_overflow_add(overview->overflow, json_object_get(report, "overflow"));
    gv_tally_add(overview->targets, json_object_get(report, "attainment"));
    gv_spending_add(overview->spending, json_object_get(report, "tenants"));
    overview->report_count += 1;
}

void gv_overview_add(struct gv_overview *overview, const struct gv_member *member, json_t *report,
                     const char *why_none)
{
    bool is_ready = report != NULL ? json_is_true(json_object_get(report, "ready")) : member->ready;
    const char *state = member->status == GV_MEMBER_DEAD      ? "dead"
                        : member->status == GV_MEMBER_SUSPECT ? "suspect"
                        : is_ready                            ? "ready"
                                                              : "not_ready";
    json_t *node = json_pack("{s:o, s:s, s:o, s:o}", "name", gv_dashboard_text(member->name),
                             "state", state, "version", gv_dashboard_text(member->version), "url",
                             gv_dashboard_text(member->http_url));
    if (report != NULL) {
        add_report(overview, node, member->name, report);
    } else if (why_none[0] != '\0') {
        json_object_set_new(node, "no_report", gv_dashboard_text(why_none));
    }
    json_decref(report);
    json_array_append_new(overview->nodes, node);
}

/* ---- workers ---- */

static const struct gv_overview_worker *sums_of(const struct gv_overview *overview,
                                                const struct gv_worker *worker)
{
    return &overview->workers[worker - overview->view->workers];
}

/* "a and 2 more", for a worker that depends on some of the nodes; else "". */
static json_t *listers_json(const struct gv_overview *overview, const struct gv_worker *worker)
{
    char first[1][GV_NODE_NAME_MAX];
    uint32_t count = gv_mesh_listers(overview->parts->mesh, worker->url, first, 1);
    if (worker->by_operator || count == 0 || count >= overview->report_count) {
        return json_string("");
    }
    return count == 1 ? json_string(first[0]) : json_sprintf("%s and %u more", first[0], count - 1);
}

/* Why a worker that is ready here does not serve. A new reference; NULL: it does. Errors that
 * retries hide, or that hardly any client gets, must not degrade the cluster. */
static json_t *why_failing(const struct gv_overview *overview, const struct gv_worker *worker)
{
    const struct gv_overview_worker *sums = sums_of(overview, worker);
    const double *of = sums->per_second.of;
    if (sums->avoiding != NULL) {
        return json_sprintf("requests or health checks fail on %zu of %u nodes (%s)",
                            json_array_size(sums->avoiding), overview->report_count,
                            gv_json_join(sums->avoiding, NODES_SHOWN).text);
    }
    double unhidden =
        gv_findings_count_failures(overview->symptoms.causes, GV_FAULT_SERVICE, worker->url);
    if (unhidden >= GV_FINDINGS_REQUESTS_MIN &&
        unhidden >= GV_FINDINGS_FAILED_SHARE * overview->symptoms.request_count &&
        2 * of[GV_FIGURE_FAILED] > of[GV_FIGURE_REQUESTS]) {
        return json_string("most of its requests fail");
    }
    return NULL;
}

static json_t *worker_json(const struct gv_overview *overview, const struct gv_worker *worker)
{
    static const char *const states[GV_WORKER_STATE_COUNT] = {[GV_WORKER_PENDING] = "pending",
                                                              [GV_WORKER_READY] = "ready",
                                                              [GV_WORKER_NOT_READY] = "not_ready",
                                                              [GV_WORKER_DRAINING] = "draining",
                                                              [GV_WORKER_REFUSED] = "failed"};
    const struct gv_overview_worker *sums = sums_of(overview, worker);
    struct gv_load load = gv_load_get(overview->parts->shared->load, worker->index);
    bool is_ready = worker->state == GV_WORKER_READY;
    json_t *failure = is_ready ? why_failing(overview, worker) : NULL;
    enum gv_worker_state state =
        gv_worker_is_loopback_only(worker) ? GV_WORKER_READY : worker->state;
    json_t *json = json_object();
    json_object_set_new(json, "url", gv_dashboard_text(worker->url));
    json_object_set_new(json, "state", json_string(failure != NULL ? "failing" : states[state]));
    json_object_set_new(json, "reason",
                        failure != NULL ? failure
                                        : gv_dashboard_text(is_ready ? "" : worker->reason));
    if (json_array_size(sums->avoiding) < overview->report_count) {
        json_object_set(json, "not_ready_on", sums->not_ready_on);
    }
    json_object_set_new(json, "listed_only_by", listers_json(overview, worker));
    json_object_set_new(json, "model_count", json_integer(worker->model_count));
    json_object_set_new(json, "in_flight",
                        json_integer((json_int_t)load.own_count + load.remote_count));
    json_object_set_new(json, "engine", gv_engine_report_json(overview->parts, worker));
    json_object_set_new(json, "traffic", gv_figures_describe(&sums->per_second));
    gv_queue_state_add_worker(json, overview->parts->shared, worker);
    return json;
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
static void set_model_times(const struct gv_overview *overview, const char *model, json_t *traffic)
{
    struct gv_token_times times = {{{0}}};
    for (size_t i = 0; i < json_array_size(overview->model_times); i++) {
        const json_t *part = json_array_get(overview->model_times, i);
        const json_t *encoded =
            json_object_get(json_array_get(part, 0), model[0] != '\0' ? model : GV_MODEL_UNKNOWN);
        if (encoded != NULL) {
            gv_token_times_add_encoded(&times, encoded, json_number_value(json_array_get(part, 1)));
        }
    }
    gv_token_times_describe(&times, traffic);
    gv_findings_describe_waits(overview->symptoms.waits,
                               model[0] != '\0' ? model : GV_MODEL_UNKNOWN, traffic);
}

/*
 * The share of a model's requests that have failed, as clients see it; negative without requests.
 * `workers` begins with those of the model, in all pools. Their own figures count attempts, so
 * they include what a retry has hidden, and lack the requests that found no worker.
 */
static double failed_share_of(const struct gv_overview *overview,
                              const struct gv_worker *const *workers, uint32_t count)
{
    const char *model = model_of(workers[0]);
    double failed =
        gv_tally_get(overview->failed_rates, model[0] != '\0' ? model : GV_MODEL_UNKNOWN);
    for (uint32_t i = 1; i < workers[0]->model_count; i++) {
        failed += gv_tally_get(overview->failed_rates, workers[0]->models[i]);
    }
    double all = failed;
    for (uint32_t i = 0; i < count && strcmp(model_of(workers[i]), model) == 0; i++) {
        const double *of = sums_of(overview, workers[i])->per_second.of;
        if (workers[i]->pool != GV_POOL_PREFILL) {
            all += fmax(of[GV_FIGURE_REQUESTS] - of[GV_FIGURE_FAILED], 0);
        }
    }
    return all > 0 ? failed / all : -1;
}

static json_t *group_json(const struct gv_overview *overview,
                          const struct gv_worker *const *workers, uint32_t count,
                          double failed_share)
{
    struct gv_figures per_second = {{0}};
    json_t *list = json_array();
    for (uint32_t i = 0; i < count; i++) {
        gv_figures_add(&per_second, &sums_of(overview, workers[i])->per_second, 1);
        json_array_append_new(list, worker_json(overview, workers[i]));
    }
    json_t *json = json_pack("{s:s, s:o, s:o, s:o}", "pool", gv_pool_name(workers[0]->pool),
                             "model", gv_dashboard_text(model_of(workers[0])), "traffic",
                             gv_figures_describe(&per_second), "workers", list);
    json_t *traffic = json_object_get(json, "traffic");
    set_model_times(overview, model_of(workers[0]), traffic);
    json_object_del(traffic, "failed_share");
    if (failed_share >= 0) {
        json_object_set_new(traffic, "failed_share", json_real(failed_share));
    }
    struct gv_engine_counts engines = gv_pressures_engines(overview->parts, workers[0]);
    gv_pressures_describe(overview->parts->pressures, workers[0], engines, json);
    json_object_set_new(json, "engines_needed", json_integer(engines.needed));
    json_object_set_new(json, "engines_needed_assumed", json_boolean(engines.is_assumed));
    json_object_set_new(json, "active_sessions", json_integer((json_int_t)engines.sessions));
    json_object_set_new(json, "carried_sessions",
                        json_integer((json_int_t)engines.carried_sessions));
    return json;
}

static json_t *groups_json(const struct gv_overview *overview)
{
    uint32_t count = overview->view->count;
    const struct gv_worker **sorted = gv_mem_new(GV_MEM_GENERAL, (count + 1) * sizeof *sorted);
    if (sorted == NULL) {
        return NULL;
    }
    for (uint32_t i = 0; i < count; i++) {
        sorted[i] = &overview->view->workers[i];
    }
    qsort(sorted, count, sizeof *sorted, by_group_and_url);
    json_t *groups = json_array();
    double failed_share = -1;
    for (uint32_t first = 0, end = 1; end <= count; end++) {
        if (end < count && compare_groups(sorted[first], sorted[end]) == 0) {
            continue;
        }
        if (first == 0 || strcmp(model_of(sorted[first - 1]), model_of(sorted[first])) != 0) {
            failed_share = failed_share_of(overview, sorted + first, count - first);
        }
        json_array_append_new(groups,
                              group_json(overview, sorted + first, end - first, failed_share));
        first = end;
    }
    gv_mem_free(GV_MEM_GENERAL, sorted);
    return groups;
}

json_t *gv_overview_json(struct gv_overview *overview)
{
    const struct gv_proxy_shared *shared = overview->parts->shared;
    json_t *json = json_pack(
        "{s:o, s:o, s:f, s:o, s:O, s:o, s:O, s:O}", "node", gv_dashboard_text(shared->node_name),
        "cluster_id", gv_dashboard_text(shared->config->cluster_id), "window_s",
        (double)shared->config->dashboard_window_ms / 1000, "traffic",
        gv_figures_describe(&overview->per_second), "nodes", overview->nodes, "groups",
        groups_json(overview), "decisions", overview->decisions, "failures", overview->failures);
    if (json != NULL) {
        json_t *admission = gv_queue_state_json(shared);
        gv_waiting_tenants_set(admission, overview->tenants);
        json_object_set_new(json, "admission", admission);
        json_object_set_new(json, "names", gv_mesh_model_rules(overview->parts->mesh));
        gv_token_times_describe(&overview->token_times, json_object_get(json, "traffic"));
        gv_findings_describe_waits(overview->symptoms.waits, NULL,
                                   json_object_get(json, "traffic"));
        gv_recorder_describe(overview->parts, overview->histories, json);
        json_object_set_new(json, "prefill",
                            gv_prefill_describe(overview->prefills, &overview->prefill_query));
        json_object_set_new(json, "overflow", gv_overflow_describe(overview->overflow));
        json_object_set_new(
            json, "attainment",
            gv_targets_describe(overview->targets, shared->config, overview->parts->demand));
        json_object_set_new(json, "sessions", gv_session_counts_describe(overview->sessions));
        json_object_update_new(json, gv_providers_state(shared));
        gv_spending_describe(overview->spending, shared, json);
        gv_alarms_summarize(json, &overview->per_second, &overview->symptoms);
        gv_token_times_describe_majority(&overview->token_times, json);
    }
    for (size_t at = 0; at < json_array_size(overview->nodes); at++) {
        for (size_t i = 0; i < sizeof compared / sizeof compared[0]; i++) {
            json_object_del(json_array_get(overview->nodes, at), compared[i]);
        }
    }
    return json;
}
