/*
 * status.c - vinectl status: the whole cluster on one screen, and a verdict.
 */
#include "vinectl/clocks.h"
#include "vinectl/commands/diff.h"
#include "vinectl/commands/differences.h"
#include "vinectl/overview.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct summary {
    json_t *overview; /* owned; NULL: the endpoint gave none */
    size_t nodes;     /* members that have not left */
    size_t ready;     /* of them: accept requests */
    size_t not_alive; /* dead or suspect */
    size_t silent;    /* did not answer */
    size_t groups;    /* different states */
    size_t differing; /* options and key sets that should be the same */
    uint64_t workers;
    uint64_t workers_ready;
    uint64_t in_flight;
    char clocks[120]; /* "node-b by +86400 s, ...": clocks that most other nodes see as wrong */
    char alarms[120]; /* "node-a: queue_overflowed, ..." */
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
    bool left = strcmp(answer->status, "left") == 0;
    summary->nodes += left ? 0 : 1;
    summary->not_alive += !left && strcmp(answer->status, "alive") != 0;
    summary->ready += ready;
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
    }
}

static void append(char *text, size_t size, const char *more)
{
    size_t len = strlen(text);
    snprintf(text + len, size - len, "%s%s", len == 0 ? "" : ", ", more);
}

/* List the nodes whose clock is wrong for most of the others, and by how much. */
static void find_wrong_clocks(const struct answers *answers, struct summary *summary)
{
    for (size_t i = 0; i < answers->count; i++) {
        json_int_t offset_ms;
        if (clock_is_wrong(answers, answers->items[i].node, &offset_ms)) {
            char text[100];
            snprintf(text, sizeof text, "%s by %+.0f s", answers->items[i].node,
                     (double)offset_ms / 1000);
            append(summary->clocks, sizeof summary->clocks, text);
        }
    }
}

static void list_alarms(const struct answers *answers, struct summary *summary)
{
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *mesh = json_object_get(answers->items[i].json, "mesh");
        size_t at;
        json_t *alarm;
        json_array_foreach(json_object_get(mesh, "alarms"), at, alarm)
        {
            char text[100];
            snprintf(text, sizeof text, "%s: %s", answers->items[i].node, text_of(alarm, "alarm"));
            append(summary->alarms, sizeof summary->alarms, text);
        }
    }
}

/* The first problem, in the order in which an operator would fix them; "": none. */
static const char *find_problem(const struct summary *summary, char text[200])
{
    text[0] = '\0';
    if (summary->not_alive > 0) {
        snprintf(text, 200, "%zu of %zu nodes are not alive; look at `vinectl nodes`",
                 summary->not_alive, summary->nodes);
    } else if (summary->silent > 0) {
        snprintf(text, 200, "%zu of %zu nodes did not answer", summary->silent, summary->nodes);
    } else if (summary->clocks[0] != '\0') {
        snprintf(text, 200, "the clock is wrong: %s; set it right, see `vinectl nodes -o wide`",
                 summary->clocks);
    } else if (summary->groups != 1) {
        snprintf(text, 200, "nodes hold %zu different states; look at `vinectl diff`",
                 summary->groups);
    } else if (summary->differing > 0) {
        snprintf(text, 200,
                 "nodes differ in %zu of their options and key sets; look at `vinectl diff`",
                 summary->differing);
    } else if (summary->workers_ready < summary->workers || summary->workers == 0) {
        snprintf(text, 200,
                 "%" PRIu64 " of %" PRIu64 " workers are ready; look at `vinectl workers`",
                 summary->workers_ready, summary->workers);
    } else if (summary->ready < summary->nodes) {
        snprintf(text, 200, "%zu of %zu nodes are ready", summary->ready, summary->nodes);
    } else if (flag_of(summary->overview, "failing")) { /* any of the above may be the cause */
        snprintf(text, 200, "%s",
                 text_of(json_array_get(json_object_get(summary->overview, "alarms"), 0), "title"));
    }
    /* Other alarms are about events that the mesh repairs: they are printed, but not degraded. */
    return text;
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
    for (size_t i = 0; i < answers->count; i++) {
        add_node(&nodes, &answers->items[i], summary);
    }
    add_pools(workers, &pools, summary);
    if (!context->json) {
        table_print(&nodes, context->headers);
        putchar('\n');
        table_print(&pools, context->headers);
        putchar('\n');
    }
    table_deinit(&nodes);
    table_deinit(&pools);
}

static void print_status_json(const struct answers *answers, const struct summary *summary,
                              const struct differences *differences, const char *problem)
{
    json_t *nodes = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        json_t *item = json_pack("{s:s, s:s}", "node", answers->items[i].node, "status",
                                 answers->items[i].status);
        json_object_set(item, "answer", answers->items[i].json);
        json_array_append_new(nodes, item);
    }
    json_t *json =
        json_pack("{s:b, s:s, s:b, s:o}", "healthy", problem[0] == '\0', "complaint", problem,
                  "agree", summary->groups == 1 && summary->differing == 0, "nodes", nodes);
    json_object_set(json, "saturation", json_object_get(answers_own(answers), "saturation"));
    json_object_set_new(json, "traffic_checked",
                        json_boolean(json_object_get(summary->overview, "failing") != NULL));
    json_object_set(json, "findings", json_object_get(summary->overview, "alarms"));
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
                           const json_t *overview)
{
    if (overview == NULL) {
        const json_t *saturation = json_object_get(answers_own(answers), "saturation");
        for (size_t i = 0; i < json_array_size(saturation); i++) {
            print_line(stdout, "warning: %s", text_of(json_array_get(saturation, i), "text"));
        }
        print_line(stdout, "notice: Failed requests were not checked; try `vinectl top`");
        return;
    }
    overview_print_models(context, overview);
    overview_print_tenants(context, overview);
    overview_print_alarms(context, overview, true);
    overview_print_faults(context, overview);
}

/* Requests that wait are no fault, so this does not change the verdict. */
static void print_admission(const json_t *admission)
{
    size_t at;
    json_t *queue;
    if (text_of(admission, "note")[0] != '\0') {
        print_line(stdout, "%s", text_of(admission, "note"));
    }
    json_array_foreach(json_object_get(admission, "queues"), at, queue)
    {
        print_line(stdout,
                   "waiting: %" PRIu64
                   " for %s, up to %.1f s; the first for %s. `vinectl top` says who",
                   number_of(queue, "waiting"), text_of(queue, "key"),
                   (double)number_of(queue, "longest_wait_ms") / 1000, text_of(queue, "reason"));
    }
}

static void print_verdict(const struct answers *answers, const struct summary *summary,
                          const char *problem)
{
    if (summary->alarms[0] != '\0') {
        print_line(stdout, "alarms: %s", summary->alarms);
    }
    if (problem[0] != '\0') {
        print_verdict_line(answers, "DEGRADED: %s", problem);
        return;
    }
    struct headline headline = overview_headline(summary->overview);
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
    struct differences differences;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    differences_init(&differences, context, &answers, true);
    struct summary summary = {.groups = diff_ask(context, &answers),
                              .differing = differences.fault_count};
    ask_each(context, (struct question){.path = "/grapevine/v1/status"}, &answers);
    summary.silent = answers.silent;
    find_wrong_clocks(&answers, &summary);
    list_alarms(&answers, &summary);
    print_tables(context, &answers, json_object_get(answers_own(&answers), "workers"), &summary);
    summary.overview = ask_overview(context, &answers);
    char text[200];
    const char *problem = find_problem(&summary, text);
    if (context->json) {
        print_status_json(&answers, &summary, &differences, problem);
    } else {
        print_overview(context, &answers, summary.overview);
        differences_print_lines(&differences);
        print_admission(json_object_get(answers_own(&answers), "admission"));
        print_verdict(&answers, &summary, problem);
    }
    outcome = answers_outcome(&answers, problem[0] == '\0');
    json_decref(summary.overview);
    differences_deinit(&differences);
    answers_deinit(&answers);
    return outcome;
}
