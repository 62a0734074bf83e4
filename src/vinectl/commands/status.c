/*
 * status.c - vinectl status: the whole cluster on one screen, and a verdict.
 */
#include "vinectl/commands/diff.h"
#include "vinectl/commands/differences.h"
#include "vinectl/overview.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define NAMES_SHOWN 5

struct summary {
    struct overview overview;
    size_t nodes; /* members that have not left */
    struct gv_report_finding_list findings;
    bool agree; /* in state, options and keys */
    uint64_t workers;
    uint64_t workers_ready;
    uint64_t workers_failing; /* ready at the endpoint, but not at every node */
    uint64_t in_flight;
};

/* The connections of clients: "12, 3 by HTTP/2"; "" from a node that does not say it. */
static void add_clients(struct table *table, const json_t *clients)
{
    char text[64] = "";
    if (clients != NULL) {
        snprintf(text, sizeof text, "%" PRIu64 ", %" PRIu64 " by HTTP/2",
                 number_of(clients, "connections"), number_of(clients, "http2"));
    }
    table_text(table, text);
}

static void add_node(struct table *table, const struct answer *answer, struct summary *summary)
{
    const json_t *json = answer->json;
    const json_t *tries = json_object_get(json, "forest");
    bool ready = flag_of(json, "ready");
    summary->nodes += 1;
    summary->in_flight += number_of(json, "in_flight");
    table_text(table, answer->node);
    table_text(table, answer->status);
    table_text(table, json == NULL ? "?" : ready ? "yes" : "no");
    if (json == NULL) {
        for (int i = 0; i < 5; i++) {
            table_text(table, "");
        }
        table_text(table, answer->url);
        table_text(table, "");
        return;
    }
    char digest[16];
    const char *whole = text_of(json_object_get(json, "mesh"), "digest");
    size_t len = strlen(whole); /* one half is of the operations, one of records and watermarks */
    snprintf(digest, sizeof digest, "%.5s..%s", whole, whole + (len < 5 ? 0 : len - 5));
    table_age(table, number_of(json, "uptime_s"));
    table_number(table, number_of(json, "in_flight"));
    table_number(table, number_of(tries, "entries"));
    table_bytes(table, number_of(tries, "bytes"));
    table_text(table, digest);
    table_text(table, ready ? text_of(json, "http_url") : text_of(json, "reason"));
    add_clients(table, json_object_get(json, "clients"));
}

static void add_pools(const json_t *workers, struct table *table, struct summary *summary)
{
    const char *pool;
    json_t *counts;
    json_object_foreach((json_t *)(uintptr_t)workers, pool, counts)
    {
        uint64_t total = number_of(counts, "total");
        if (total == 0) {
            continue;
        }
        table_text(table, pool);
        table_number(table, total);
        table_number(table, number_of(counts, "ready"));
        summary->workers += total - number_of(counts, "draining"); /* which is no fault */
        summary->workers_ready += number_of(counts, "ready");
        summary->workers_failing += number_of(counts, "failing");
    }
}

static void count_one(json_t *counts, const char *name)
{
    json_object_set_new(counts, name, json_integer((json_int_t)number_of(counts, name) + 1));
}

/* The workers of each pool by state, as a new reference. The table of models comes from the
 * overview, which is newer than the endpoint's status and has all nodes' opinions. So the other
 * counts on the screen must come from there too. */
static json_t *count_workers(const json_t *status, const struct overview *overview)
{
    if (overview->json == nullptr) {
        return json_incref(json_object_get(status, "workers"));
    }
    json_t *pools = json_pack("{s:{}, s:{}, s:{}}", "regular", "prefill", "decode");
    GV_EACH (group, overview->report.groups) {
        json_t *counts = gv_json_child(pools, group->pool);
        GV_EACH (worker, group->workers) {
            count_one(counts, "total");
            count_one(counts, worker->state);
        }
    }
    return pools;
}

/* Ask the nodes, and judge them. Returns whether they hold one state. The answers are then their
 * statuses. */
static bool judge_nodes(struct gv_judge *judge, const struct context *context,
                        struct answers *answers)
{
    size_t state_count = diff_ask(context, answers);
    json_t *digests = answers_json(answers);
    json_t *nodes = differences_survey(context, answers, true);
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        json_t *node = gv_json_find(nodes, "name", answer->node);
        /* Digests that were asked for repeatedly need not have rested. */
        json_object_set(node, "digest",
                        json_object_get(gv_json_find(digests, "node", answer->node), "digest"));
        if (member_has_status(answer, "alive") && answer->json == NULL) {
            json_object_set_new(node, "no_report", json_string("it did not respond"));
        } else if (member_has_status(answer, "alive") && !flag_of(answer->json, "ready")) {
            json_object_set_new(node, "state", json_string("not_ready"));
            json_object_set(node, "reason", json_object_get(answer->json, "reason"));
        }
    }
    gv_judge_init(judge, json_object(), nodes);
    json_decref(nodes);
    json_decref(digests);
    return state_count == 1;
}

/* They are about events that the mesh repairs, so they do not change the verdict. */
static void print_mesh_alarms(const struct answers *answers)
{
    json_t *texts = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *mesh = json_object_get(answers->items[i].json, "mesh");
        size_t at;
        json_t *alarm;
        json_array_foreach(json_object_get(mesh, "alarms"), at, alarm)
        {
            json_array_append_new(
                texts, json_sprintf("%s: %s", answers->items[i].node, text_of(alarm, "alarm")));
        }
    }
    if (json_array_size(texts) > 0) {
        print_line(stdout, "alarms: %s", gv_json_join(texts, NAMES_SHOWN).text);
    }
    json_decref(texts);
}

static void print_tables(const struct context *context, const struct answers *answers,
                         const json_t *workers, struct summary *summary)
{
    static const char *const node_names[] = {"NODE",       "STATUS",   "READY",  "#UP",
                                             "#IN-FLIGHT", "#ENTRIES", "#TRIES", "DIGEST",
                                             "HTTP",       "CLIENTS",  NULL};
    static const char *const pool_names[] = {"POOL", "#WORKERS", "#READY", NULL};
    struct table nodes;
    struct table pools;
    table_init(&nodes, node_names);
    static const char *const optional[] = {"CLIENTS", "TRIES", "ENTRIES", "DIGEST", "UP", NULL};
    nodes.optional = optional;
    table_init(&pools, pool_names);
    json_t *left = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        if (member_has_status(&answers->items[i], "left")) {
            json_array_append_new(left, json_string(answers->items[i].node));
        } else {
            add_node(&nodes, &answers->items[i], summary);
        }
    }
    add_pools(workers, &pools, summary);
    if (!context->json) {
        table_print(&nodes, context->headers);
        if (json_array_size(left) > 0) {
            print_line(stdout, "left: %s", gv_json_join(left, NAMES_SHOWN).text);
        }
        putchar('\n');
        table_print(&pools, context->headers);
        putchar('\n');
    }
    json_decref(left);
    table_deinit(&nodes);
    table_deinit(&pools);
}

static void print_status_json(const struct answers *answers, const struct summary *summary,
                              const struct gv_differences *differences, const char *problem)
{
    json_t *nodes = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        json_t *item = json_pack("{s:s, s:s}", "node", answers->items[i].node, "status",
                                 answers->items[i].status);
        json_object_set(item, "answer", answers->items[i].json);
        json_array_append_new(nodes, item);
    }
    json_t *json = json_pack("{s:b, s:s, s:b, s:o}", "healthy", problem[0] == '\0', "complaint",
                             problem, "agree", summary->agree, "nodes", nodes);
    json_object_set(json, "saturation", json_object_get(answers_own(answers), "saturation"));
    json_object_set_new(json, "traffic_checked", json_boolean(summary->overview.json != nullptr));
    json_object_set_new(
        json, "findings",
        GV_REPORT_ENCODE_LIST(&summary->overview.memory, finding, &summary->findings));
    differences_to_json(differences, json);
    print_verdict_json(answers, json);
}

/* The endpoint would wait for a silent node again, unless that is dead; the verdict is bad then
 * anyway. A new reference, or NULL. */
static json_t *ask_overview(const struct context *context, const struct answers *answers)
{
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        if (answer->json == NULL && strcmp(answer->status, "dead") != 0 &&
            strcmp(answer->status, "left") != 0) {
            return NULL;
        }
    }
    struct context brief = *context;
    enum outcome ignored = OUTCOME_OK;
    brief.quiet = true;
    return ask_one(&brief, OVERVIEW_PATH, gv_slice_of(NULL, 0), &ignored);
}

static void print_overview(const struct context *context, const struct answers *answers,
                           struct overview *overview, const struct gv_report_finding_list *findings)
{
    if (overview->json == nullptr) {
        const json_t *saturation = json_object_get(answers_own(answers), "saturation");
        for (size_t i = 0; i < json_array_size(saturation); i++) {
            print_line(stdout, "warning: %s", text_of(json_array_get(saturation, i), "text"));
        }
        print_line(stdout, "notice: Failed requests were not checked; try `vinectl top`");
    }
    overview_print_models(context, &overview->report);
    overview_print_tenants(context, &overview->report);
    overview_print_capacity(context, &overview->report);
    overview_print_alarms(context, findings, true);
    overview_print_faults(context, overview);
}

/* Requests that wait are no fault, so this does not change the verdict. */
static void print_admission(const struct gv_report_admission *admission)
{
    if (admission->note[0] != '\0') {
        print_line(stdout, "%s", admission->note);
    }
    GV_EACH (queue, admission->queues) {
        print_line(stdout,
                   "waiting: %" PRIu64
                   " for %s, up to %.1f s; the first waits for %s. `vinectl top` says who",
                   queue->waiting, queue->key, (double)queue->longest_wait_ms / 1000,
                   queue->reason);
    }
}

static void print_verdict(const struct answers *answers, const struct summary *summary,
                          const char *problem)
{
    print_mesh_alarms(answers);
    if (problem[0] != '\0') {
        print_verdict_line(answers, "DEGRADED: %s", problem);
        return;
    }
    /* The findings of this command are newer than those of the overview. */
    struct headline headline =
        overview_headline(&summary->findings, summary->overview.report.saturated);
    bool is_one = summary->nodes == 1;
    print_line(stdout,
               "%s: %s%zu node%s of cluster %s%s, %" PRIu64 " of %" PRIu64
               " workers ready, %" PRIu64 " requests in flight",
               headline.word, headline.text, summary->nodes, is_one ? "" : "s",
               text_of(answers_own(answers), "cluster_id"), is_one ? "" : " agree",
               summary->workers_ready, summary->workers, summary->in_flight);
}

enum outcome status_command(const struct context *context)
{
    struct answers answers;
    struct gv_judge judge;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    bool has_one_state = judge_nodes(&judge, context, &answers);
    struct summary summary = {.agree = has_one_state && judge.differences.fault_count == 0};
    struct overview *overview = &summary.overview;
    overview_init(overview, ask_overview(context, &answers));
    json_t *workers = count_workers(answers_own(&answers), overview);
    print_tables(context, &answers, workers, &summary);
    json_decref(workers);
    summary.findings = gv_judge_list(&overview->memory, &judge, &overview->report);
    const char *problem =
        gv_judge_complaint(&overview->memory, &judge, &overview->report, summary.workers_ready,
                           summary.workers_failing, summary.workers);
    if (context->json) {
        print_status_json(&answers, &summary, &judge.differences, problem);
    } else {
        print_overview(context, &answers, overview, &summary.findings);
        differences_print_lines(&judge.differences);
        print_admission(&GV_REPORT_DECODE(&overview->memory, admission,
                                          json_object_get(answers_own(&answers), "admission")));
        print_verdict(&answers, &summary, problem);
    }
    outcome = answers_outcome(&answers, problem[0] == '\0');
    overview_deinit(overview);
    gv_judge_deinit(&judge);
    answers_deinit(&answers);
    return outcome;
}
