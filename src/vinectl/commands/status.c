/*
 * status.c - vinectl status: the whole cluster on one screen. The verdict comes first for people,
 * and again in the last line, which scripts and --watch rely on.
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
    struct gv_report_status own; /* of the node that has listed the members */
    size_t nodes;                /* members that have not left */
    size_t ready_nodes;
    struct gv_report_named_pool_size_list pools;
    struct gv_report_finding_list findings;
    struct gv_report_differences differences;
    bool agree; /* in state, options and keys */
    struct gv_worker_counts workers;
    uint64_t in_flight;
};

static void add_node(struct table *table, const struct answer *answer)
{
    struct gv_report_status status = DECODE(status, answer->json);
    table_text(table, answer->node);
    table_text(table, answer->status);
    table_text(table, answer->json == NULL ? "?" : status.ready ? "yes" : "no");
    if (answer->json == NULL) {
        for (int i = 0; i < 5; i++) {
            table_text(table, "");
        }
        table_text(table, answer->url);
        table_text(table, "");
        return;
    }
    const char *whole = status.membership.mesh.digest;
    size_t len = strlen(whole); /* one half is of the operations, one of records and watermarks */
    table_age(table, status.uptime_s);
    table_number(table, status.in_flight);
    table_number(table, status.forest.entries);
    table_bytes(table, status.forest.bytes);
    table_text(table, gv_report_print(scratch, "%.5s..%s", whole, whole + (len < 5 ? 0 : len - 5)));
    table_text(table, status.ready ? status.http_url : status.reason);
    table_text(table, gv_report_print(scratch, "%" PRIu64 ", %" PRIu64 " by HTTP/2",
                                      status.clients.connections, status.clients.http2));
}

/* The table of models comes from the overview, which is newer than the endpoint's status and has
 * all nodes' opinions. So the other counts on the screen must come from there too. */
static struct gv_report_named_pool_size_list count_workers(struct summary *summary)
{
    struct gv_report_named_pool_size_list pools = summary->own.workers;
    if (summary->overview.json == nullptr) {
        return pools;
    }
    GV_EACH (pool, pools) {
        pool->size = (struct gv_report_pool_size){};
        GV_EACH (group, summary->overview.report.groups) {
            for (size_t i = 0; gv_text_is(group->pool, pool->pool) && i < group->workers.count;
                 i++) {
                const char *state = group->workers.items[i].state;
                pool->size.total += 1;
                pool->size.ready += gv_text_is(state, "ready");
                pool->size.draining += gv_text_is(state, "draining");
                summary->workers.failing += gv_text_is(state, "failing");
            }
        }
    }
    return pools;
}

/* Ask the nodes, and judge them. The answers are then their statuses. */
static void judge_nodes(struct gv_findings *findings, const struct context *context,
                        struct answers *answers, struct summary *summary)
{
    struct gv_report_node_digest_list digests;
    size_t state_count = diff_ask(context, answers, &digests);
    struct gv_report_surveyed_node_list nodes = differences_survey(context, answers, true);
    GV_EACH (surveyed, nodes) {
        struct gv_report_node *node = &surveyed->node;
        const struct gv_report_node_digest *told = GV_REPORT_FIND(digests, node, node->name);
        json_t *json = answers_find(answers, node->name)->json;
        struct gv_report_status status = DECODE(status, json);
        /* Digests that were asked for repeatedly need not have rested. */
        surveyed->digest = told != nullptr ? told->digest : nullptr;
        if (gv_text_is(node->state, "alive") && json == nullptr) {
            node->no_report = "it did not respond";
        } else if (gv_text_is(node->state, "alive") && !status.ready) {
            node->state = "not_ready";
            node->reason = status.reason;
        }
    }
    summary->own = DECODE(status, answers_own(answers));
    summary->differences = gv_judge_nodes(findings, &nodes);
    summary->agree = state_count == 1 && gv_differences_fault_count(&summary->differences) == 0;
}

/* They are about events that the mesh repairs, so they do not change the verdict. */
static void print_mesh_alarms(const struct answers *answers)
{
    struct gv_report_line_list texts = {};
    GV_EACH (answer, *answers) {
        struct gv_report_membership told = DECODE(membership, answer->json);
        GV_EACH (alarm, told.mesh.alarms) {
            gv_report_add_line(scratch, &texts,
                               gv_report_print(scratch, "%s: %s", answer->node, alarm->alarm));
        }
    }
    if (texts.count > 0) {
        print_line(stdout, "alarms: %s", gv_report_join(scratch, &texts, NAMES_SHOWN));
    }
}

static void add_up(const struct answers *answers, struct summary *summary)
{
    GV_EACH (answer, *answers) {
        if (!member_has_status(answer, "left")) {
            struct gv_report_status status = DECODE(status, answer->json);
            summary->nodes += 1;
            summary->ready_nodes += status.ready;
            summary->in_flight += status.in_flight;
        }
    }
    summary->pools = count_workers(summary);
    GV_EACH (pool, summary->pools) {
        summary->workers.total += pool->size.total - pool->size.draining;
        summary->workers.ready += pool->size.ready;
    }
}

static void print_nodes(const struct context *context, const struct answers *answers)
{
    static const char *const names[] = {"NODE",       "STATUS",   "READY",  "#UP",
                                        "#IN-FLIGHT", "#ENTRIES", "#TRIES", "DIGEST",
                                        "HTTP",       "CLIENTS",  NULL};
    static const char *const internals[] = {"ENTRIES", "TRIES", "DIGEST", NULL};
    static const char *const optional[] = {"CLIENTS", "TRIES", "ENTRIES", "DIGEST", "UP", NULL};
    struct table table;
    table_init(&table, names);
    table.optional = optional;
    struct gv_report_line_list left = {};
    GV_EACH (answer, *answers) {
        if (member_has_status(answer, "left")) {
            gv_report_add_line(scratch, &left, answer->node);
        } else {
            add_node(&table, answer);
        }
    }
    table_drop_unless(&table, context->wide, internals);
    table_print(&table, context->headers);
    table_deinit(&table);
    if (left.count > 0) {
        print_line(stdout, "left: %s", gv_report_join(scratch, &left, NAMES_SHOWN));
    }
    putchar('\n');
}

static void print_pools(const struct context *context, const struct summary *summary)
{
    struct table table;
    COLUMNS_INIT(&table, named_pool_size, nullptr);
    GV_EACH (pool, summary->pools) {
        if (pool->size.total > 0) {
            COLUMNS_ADD(&table, named_pool_size, pool);
        }
    }
    table_print(&table, context->headers);
    table_deinit(&table);
    putchar('\n');
}

static void print_status_json(const struct answers *answers, const struct summary *summary,
                              const char *problem)
{
    struct gv_report_cluster_status status = {.healthy = problem[0] == '\0',
                                              .complaint = problem,
                                              .agree = summary->agree,
                                              .saturation = summary->own.saturation,
                                              .traffic_checked = summary->overview.json != nullptr,
                                              .findings = summary->findings,
                                              .differences = summary->differences};
    status.saturation.is_known = answers->answered > 0;
    GV_EACH (answer, *answers) {
        const struct gv_report_node_status node = {answer->node, answer->status, answer->json};
        GV_REPORT_APPEND(scratch, &status.nodes, &node);
    }
    print_verdict_json(answers, GV_REPORT_ENCODE(scratch, cluster_status, &status));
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

/* As on the dashboard, which says "Down" when no node takes requests. */
static bool is_down(const struct summary *summary)
{
    return summary->ready_nodes == 0 || gv_text_is(summary->overview.report.state, "down");
}

static void print_lead(const struct summary *summary, const char *problem)
{
    const char *cluster = summary->own.cluster_id;
    bool is_saturated = summary->overview.report.saturated;
    if (problem[0] != '\0') {
        print_line(stdout, "Cluster %s is %s: %s.", cluster, is_down(summary) ? "down" : "degraded",
                   problem);
    } else if (overview_headline(&summary->findings, is_saturated).text[0] != '\0') {
        print_line(stdout, "Cluster %s %s.", cluster,
                   is_saturated ? "is saturated" : "serves, but needs attention");
    } else {
        print_line(stdout, "Cluster %s is healthy.", cluster);
    }
}

static void print_findings(const struct context *context, struct summary *summary)
{
    struct overview *overview = &summary->overview;
    if (overview->json == nullptr) {
        GV_EACH (saturation, summary->own.saturation) {
            print_line(stdout, "warning: %s", saturation->text);
        }
        print_line(stdout, "notice: Failed requests were not checked; try `vinectl top`");
    }
    overview_print_alarms(context, &summary->findings, true);
    overview_print_faults(context, overview);
    differences_print_lines(&summary->differences);
    putchar('\n');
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
        print_verdict_line(answers, "%s: %s", is_down(summary) ? "DOWN" : "DEGRADED", problem);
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
               summary->own.cluster_id, is_one ? "" : " agree", summary->workers.ready,
               summary->workers.total, summary->in_flight);
}

enum outcome status_command(const struct context *context)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    struct summary summary = {};
    struct gv_findings findings = {.memory = scratch};
    struct overview *overview = &summary.overview;
    judge_nodes(&findings, context, &answers, &summary);
    *overview = overview_of(ask_overview(context, &answers));
    add_up(&answers, &summary);
    summary.findings = gv_judge_list(&findings, &overview->report);
    const char *problem = gv_judge_complaint(&findings, &overview->report, summary.workers);
    if (context->json) {
        print_status_json(&answers, &summary, problem);
    } else {
        print_lead(&summary, problem);
        print_findings(context, &summary);
        print_nodes(context, &answers);
        print_pools(context, &summary);
        overview_print_models(context, &overview->report);
        overview_print_tenants(context, &overview->report);
        overview_print_capacity(context, &overview->report);
        print_admission(&summary.own.admission);
        print_verdict(&answers, &summary, problem);
    }
    outcome = answers_outcome(&answers, problem[0] == '\0');
    answers_deinit(&answers);
    return outcome;
}
