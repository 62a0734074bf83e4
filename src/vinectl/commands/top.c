/*
 * top.c - vinectl top: the dashboard as text. The node that is asked collects the figures of all.
 */
#include "vinectl/ask.h"
#include "vinectl/attainment_table.h"
#include "vinectl/overflow_table.h"
#include "vinectl/overview.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define DECISION_ROWS 5
#define EVENT_ROWS    5
#define READY_ROWS    20 /* of a model; -o wide has all */
#define FAULT_ROWS    5  /* of a model and state; if there are more, their line stands for them */

#define TRAFFIC_TITLES "STATE", "#LOAD", "#REQ/s", "#FAIL", "#HITS", "#TTFT", "#P95", "#TOK/s"

/* `item` is a node or a worker. */
static void add_traffic(struct table *table, const json_t *item)
{
    const json_t *traffic = json_object_get(item, "traffic");
    table_text(table, text_of(item, "state"));
    table_text(table, figure(item, "in_flight", UNIT_AMOUNT).text);
    table_text(table, figure(traffic, "requests_per_s", UNIT_AMOUNT).text);
    table_text(table, figure(traffic, "failed_share", UNIT_SHARE).text);
    table_text(table, figure(traffic, "hit_rate", UNIT_SHARE).text);
    table_text(table, figure(traffic, "first_token_p50_ms", UNIT_MS).text);
    table_text(table, figure(traffic, "first_token_p95_ms", UNIT_MS).text);
    table_text(table, figure(traffic, "output_tokens_per_s", UNIT_AMOUNT).text);
}

static void print_summary(const json_t *overview)
{
    const json_t *traffic = json_object_get(overview, "traffic");
    bool is_predicted = json_object_get(traffic, "hit_rate") == NULL &&
                        json_object_get(traffic, "predicted_hit_rate") != NULL;
    print_line(stdout, "Cluster %s, last %s s: %s requests/s, failed %s, %s output tokens/s",
               text_of(overview, "cluster_id"), figure(overview, "window_s", UNIT_AMOUNT).text,
               figure(traffic, "requests_per_s", UNIT_AMOUNT).text,
               figure(traffic, "failed_share", UNIT_SHARE).text,
               figure(traffic, "output_tokens_per_s", UNIT_AMOUNT).text);
    const json_t *most = json_object_get(overview, "most_wait");
    if (most != NULL) {
        print_line(stdout, "Most clients are queued: %s of %s, for a median of %s so far",
                   figure(most, "queued", UNIT_AMOUNT).text, figure(most, "open", UNIT_AMOUNT).text,
                   figure(most, "p50_ms", UNIT_MS).text);
    }
    print_line(stdout, "TTFT %s, p95 %s; cache hit rate %s%s",
               figure(traffic, "first_token_p50_ms", UNIT_MS).text,
               figure(traffic, "first_token_p95_ms", UNIT_MS).text,
               figure(traffic, is_predicted ? "predicted_hit_rate" : "hit_rate", UNIT_SHARE).text,
               is_predicted ? " (predicted)" : "");
    const json_t *estimated = json_object_get(traffic, "estimated");
    if (json_object_get(estimated, "hit_rate") != NULL) {
        print_line(stdout,
                   "~ is an estimate: engines did not report the hits of %s of the prompt tokens",
                   figure(estimated, "hit_rate", UNIT_SHARE).text);
    }
    if (json_object_get(traffic, "between_tokens_p50_ms") != NULL) {
        print_line(stdout, "Inter-token latency %s, p95 %s",
                   figure(traffic, "between_tokens_p50_ms", UNIT_MS).text,
                   figure(traffic, "between_tokens_p95_ms", UNIT_MS).text);
    }
    if (number_of(traffic, "unanswered") > 0) {
        print_line(stdout, "Still without a first token: %" PRIu64 ", for up to %s",
                   number_of(traffic, "unanswered"),
                   figure(traffic, "longest_wait_ms", UNIT_MS).text);
    }
}

static void print_queue(const struct context *context, const json_t *queue)
{
    static const char *const names[] = {"TENANT",  "CLASS",   "#WAIT", "#LONGEST",
                                        "#WEIGHT", "#TOKENS", NULL};
    print_line(stdout, "%s: %" PRIu64 " queued for up to %s; the first waits for %s: %s",
               text_of(queue, "key"), number_of(queue, "waiting"),
               figure(queue, "longest_wait_ms", UNIT_MS).text, text_of(queue, "reason"),
               text_of(queue, "why"));
    struct table table;
    table_init(&table, names);
    size_t at;
    json_t *tenant;
    json_array_foreach(json_object_get(queue, "tenants"), at, tenant)
    {
        table_text(&table, text_of(tenant, "tenant"));
        table_text(&table, text_of(tenant, "class"));
        table_number(&table, number_of(tenant, "waiting"));
        table_text(&table, figure(tenant, "longest_wait_ms", UNIT_MS).text);
        table_text(&table, figure(tenant, "weight", UNIT_AMOUNT).text);
        table_number(&table, number_of(tenant, "served_tokens"));
    }
    overview_print_table(context, &table);
}

static void print_nodes(const struct context *context, const json_t *nodes)
{
    static const char *const names[] = {"NODE", TRAFFIC_TITLES, "#WAIT", NULL};
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        table_text(&table, text_of(json_array_get(nodes, i), "name"));
        add_traffic(&table, json_array_get(nodes, i));
        table_text(&table, figure(json_array_get(nodes, i), "queued", UNIT_AMOUNT).text);
    }
    overview_print_table(context, &table);
}

/* A window may have room for the first ones only: those that are not ready, then the busiest. */
static int by_urgency(const void *first, const void *second)
{
    const json_t *a = *(const json_t *const *)first;
    const json_t *b = *(const json_t *const *)second;
    int order =
        (strcmp(text_of(a, "state"), "ready") == 0) - (strcmp(text_of(b, "state"), "ready") == 0);
    if (order == 0 && number_of(a, "in_flight") != number_of(b, "in_flight")) {
        return number_of(a, "in_flight") > number_of(b, "in_flight") ? -1 : 1;
    }
    return order != 0 ? order : strcmp(text_of(a, "url"), text_of(b, "url"));
}

/* The number of `workers` in each state. A new reference. */
static json_t *count_states(const json_t *workers)
{
    json_t *counts = json_object();
    for (size_t i = 0; i < json_array_size(workers); i++) {
        const char *state = text_of(json_array_get(workers, i), "state");
        json_object_set_new(counts, state, json_integer((json_int_t)number_of(counts, state) + 1));
    }
    return counts;
}

static void print_group(const struct context *context, const json_t *group)
{
    const json_t *workers = json_object_get(group, "workers");
    size_t count = json_array_size(workers);
    const json_t **sorted = calloc(count + 1, sizeof *sorted);
    if (sorted == NULL) {
        print_error("out of memory");
        return;
    }
    for (size_t i = 0; i < count; i++) {
        sorted[i] = json_array_get(workers, i);
    }
    qsort(sorted, count, sizeof *sorted, by_urgency);
    static const char *const names[] = {"WORKER", TRAFFIC_TITLES, "#QUEUE", "#KV", "#WSET", NULL};
    json_t *counts = count_states(workers);
    char part[80] = "";
    if (!context->wide && number_of(counts, "ready") > READY_ROWS) {
        snprintf(part, sizeof part,
                 ": the %d busiest of %" PRIu64 " ready workers; -o wide lists all", READY_ROWS,
                 number_of(counts, "ready"));
    }
    struct table table;
    table_init(&table, names);
    for (size_t i = 0, ready_count = 0; i < count; i++) {
        const char *state = text_of(sorted[i], "state");
        bool is_ready = strcmp(state, "ready") == 0;
        ready_count += is_ready;
        if (!context->wide &&
            (is_ready ? ready_count > READY_ROWS : number_of(counts, state) > FAULT_ROWS)) {
            continue;
        }
        table_text(&table, address_of(text_of(sorted[i], "url")));
        add_traffic(&table, sorted[i]);
        const json_t *engine = json_object_get(sorted[i], "engine");
        engine = flag_of(engine, "stale") ? NULL : engine;
        table_text(&table, figure(engine, "waiting", UNIT_AMOUNT).text);
        table_text(&table, figure(engine, "token_usage", UNIT_SHARE).text);
        table_text(&table, figure(sorted[i], "working_set_share", UNIT_SHARE).text);
    }
    if (table.cell_count > 0) {
        print_line(stdout, "%s, %s pool%s",
                   text_of(group, "model")[0] != '\0' ? text_of(group, "model") : "Model not known",
                   text_of(group, "pool"), part);
    }
    json_decref(counts);
    free(sorted);
    overview_print_table(context, &table);
}

static bool are_equal(const json_t *a, const json_t *b)
{
    static const char *const names[] = {"worker", "prefill", "model", "outcome", "rule"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(text_of(a, names[i]), text_of(b, names[i])) != 0) {
            return false;
        }
    }
    return number_of(a, "status") == number_of(b, "status");
}

/* How many requests the one at `at` stands for. 0: a newer one stands for it. */
static uint64_t count_equal(const json_t *requests, size_t at)
{
    uint64_t count = 0;
    for (size_t i = 0; i < json_array_size(requests); i++) {
        if (are_equal(json_array_get(requests, i), json_array_get(requests, at))) {
            if (i < at) {
                return 0;
            }
            count += 1;
        }
    }
    return count;
}

static void print_requests(const struct context *context, const char *title, const json_t *requests)
{
    const char *const names[] = {title,   "#AGE",  "ANSWER", "RULE", "#BLOCKS-HELD",
                                 "#LOAD", "#TTFT", "#COUNT", NULL};
    struct table table;
    table_init(&table, names);
    for (size_t i = 0, rows = 0;
         i < json_array_size(requests) && (context->wide || rows < DECISION_ROWS); i++) {
        uint64_t count = context->wide ? 1 : count_equal(requests, i);
        if (count == 0) {
            continue;
        }
        rows += 1;
        const json_t *request = json_array_get(requests, i);
        const char *outcome = text_of(request, "outcome");
        bool has_prefill = text_of(request, "prefill")[0] != '\0';
        char text[80];
        table_text(&table, address_of(text_of(request, has_prefill ? "prefill" : "worker")));
        table_age(&table, number_of(request, "age_ms") / 1000);
        snprintf(text, sizeof text, "%" PRIu64 " %s", number_of(request, "status"),
                 strcmp(outcome, "ok") == 0 ? "" : outcome);
        table_text(&table, text);
        table_text(&table, text_of(request, "rule"));
        snprintf(text, sizeof text, "%" PRIu64 "/%" PRIu64, number_of(request, "depth"),
                 number_of(request, "blocks"));
        table_text(&table, number_of(request, "blocks") > 0 ? text : "");
        table_text(&table, figure(request, "load", UNIT_AMOUNT).text);
        table_text(&table, figure(request, "first_token_ms", UNIT_MS).text);
        table_number(&table, count);
    }
    overview_print_table(context, &table);
}

/* A node without figures is dead or was not reached. The alarms and the table name it. */
static enum outcome outcome_of(const json_t *overview)
{
    bool is_healthy = strcmp(text_of(overview, "state"), "healthy") == 0;
    enum outcome outcome = is_healthy ? OUTCOME_OK : OUTCOME_DEGRADED;
    size_t at;
    json_t *node;
    json_array_foreach(json_object_get(overview, "nodes"), at, node)
    {
        outcome = json_object_get(node, "traffic") == NULL ? OUTCOME_PARTIAL : outcome;
    }
    return outcome;
}

enum outcome top_command(const struct context *context)
{
    enum outcome outcome = OUTCOME_OK;
    json_t *overview = ask_one(context, OVERVIEW_PATH, gv_slice_of(NULL, 0), &outcome);
    if (overview == NULL) {
        return outcome;
    }
    outcome = outcome_of(overview);
    if (context->json) {
        print_json(overview);
        return outcome;
    }
    const json_t *groups = json_object_get(overview, "groups");
    const json_t *admission = json_object_get(overview, "admission");
    const json_t *queues = json_object_get(admission, "queues");
    print_summary(overview);
    char sessions[SESSION_COUNTS_BYTES];
    if (overview_describe_sessions(json_object_get(overview, "sessions"), sessions) > 0) {
        print_line(stdout, "%s", sessions);
    }
    overview_print_alarms(context, json_object_get(overview, "alarms"), false);
    if (text_of(admission, "note")[0] != '\0') {
        print_line(stdout, "%s", text_of(admission, "note"));
    }
    overview_print_faults(context, overview);
    putchar('\n');
    overview_print_models(context, overview);
    attainment_table_print(context, overview);
    for (size_t i = 0; i < json_array_size(queues); i++) {
        print_queue(context, json_array_get(queues, i));
    }
    overflow_table_print(context, overview);
    overview_print_tenants(context, overview);
    struct table events;
    overview_list_events(&events, json_object_get(overview, "events"),
                         context->wide ? SIZE_MAX : EVENT_ROWS);
    overview_print_table(context, &events);
    print_nodes(context, json_object_get(overview, "nodes"));
    for (size_t i = 0; i < json_array_size(groups); i++) {
        print_group(context, json_array_get(groups, i));
    }
    print_requests(context, "LAST SENT TO", json_object_get(overview, "decisions"));
    print_requests(context, "LAST FAILED AT", json_object_get(overview, "failures"));
    const char *state = text_of(overview, "state");
    struct headline headline = overview_headline(overview);
    print_line(stdout, "%s: %s%s",
               strcmp(state, "down") == 0      ? "DOWN"
               : strcmp(state, "healthy") != 0 ? "DEGRADED"
               : outcome == OUTCOME_PARTIAL    ? "PARTIAL"
                                               : headline.word,
               headline.text, text_of(overview, "summary"));
    json_decref(overview);
    return outcome;
}
