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

static void print_summary(const struct gv_report_overview *overview)
{
    const struct gv_report_traffic *traffic = &overview->traffic;
    const struct gv_report_most_wait *most = overview->most_wait;
    bool is_predicted = !traffic->hit_rate.is_known && traffic->predicted_hit_rate.is_known;
    print_line(stdout, "Cluster %s, last %s s: %s requests/s, failed %s, %s output tokens/s",
               overview->cluster_id, FIGURE(overview, overview, window_s),
               FIGURE(traffic, traffic, requests_per_s), FIGURE(traffic, traffic, failed_share),
               FIGURE(traffic, traffic, output_tokens_per_s));
    if (most != nullptr) {
        print_line(stdout, "Most clients are queued: %s of %s, for a median of %s so far",
                   FIGURE(most_wait, most, queued), FIGURE(most_wait, most, open),
                   FIGURE(most_wait, most, p50_ms));
    }
    print_line(stdout, "TTFT %s, p95 %s; cache hit rate %s%s",
               FIGURE(traffic, traffic, first_token_p50_ms),
               FIGURE(traffic, traffic, first_token_p95_ms),
               is_predicted ? FIGURE(traffic, traffic, predicted_hit_rate)
                            : FIGURE(traffic, traffic, hit_rate),
               is_predicted ? " (predicted)" : "");
    struct gv_maybe_number unreported =
        gv_report_number_of(&traffic->estimated, GV_REPORT_NAME(traffic, hit_rate));
    if (unreported.is_known) {
        print_line(stdout,
                   "~ is an estimate: engines did not report the hits of %s of the prompt tokens",
                   figure_text(unreported, GV_UNIT_SHARE, false).text);
    }
    if (traffic->between_tokens_p50_ms.is_known) {
        print_line(stdout, "Inter-token latency %s, p95 %s",
                   FIGURE(traffic, traffic, between_tokens_p50_ms),
                   FIGURE(traffic, traffic, between_tokens_p95_ms));
    }
    if (traffic->unanswered.value > 0) {
        print_line(stdout, "Still without a first token: %" PRIu64 ", for up to %s",
                   traffic->unanswered.value, FIGURE(traffic, traffic, longest_wait_ms));
    }
}

static void print_queue(const struct context *context, const struct gv_report_queue *queue)
{
    print_line(stdout, "%s: %" PRIu64 " queued for up to %s; the first waits for %s: %s",
               queue->key, queue->waiting, FIGURE(queue, queue, longest_wait_ms), queue->reason,
               queue->why);
    struct table table;
    COLUMNS_INIT(&table, waiting_tenant, nullptr);
    GV_EACH (tenant, queue->tenants) {
        COLUMNS_ADD(&table, waiting_tenant, tenant);
    }
    overview_print_table(context, &table);
}

static void print_nodes(const struct context *context, const struct gv_report_node_list *nodes)
{
    struct table table;
    COLUMNS_INIT(&table, node, nullptr);
    GV_EACH (node, *nodes) {
        COLUMNS_ADD(&table, node, node);
    }
    overview_print_table(context, &table);
}

static bool is_ready(const struct gv_report_worker *worker)
{
    return strcmp(worker->state, "ready") == 0;
}

/* A window may have room for the first ones only: those that are not ready, then the busiest. */
static int by_urgency(const void *first, const void *second)
{
    const struct gv_report_worker *a = first;
    const struct gv_report_worker *b = second;
    int order = is_ready(a) - is_ready(b);
    if (order == 0 && a->in_flight != b->in_flight) {
        return a->in_flight > b->in_flight ? -1 : 1;
    }
    return order != 0 ? order : strcmp(a->url, b->url);
}

/* The number of `workers` in each state, of which there are only a few. */
static struct gv_report_named_count_list count_states(const struct gv_report_worker_list *workers)
{
    struct gv_report_named_count_list counts = {};
    GV_EACH (worker, *workers) {
        struct gv_report_named_count *known = GV_REPORT_FIND(counts, name, worker->state);
        if (known != nullptr) {
            known->count += 1;
        } else {
            GV_REPORT_APPEND(scratch, &counts, (&(struct gv_report_named_count){worker->state, 1}));
        }
    }
    return counts;
}

static void print_group(const struct context *context, struct gv_report_group *group)
{
    GV_REPORT_SORT(&group->workers, by_urgency);
    const struct gv_report_named_count_list counts = count_states(&group->workers);
    uint64_t all_ready = gv_report_count_of(&counts, "ready");
    char part[80] = "";
    if (!context->wide && all_ready > READY_ROWS) {
        snprintf(part, sizeof part,
                 ": the %d busiest of %" PRIu64 " ready workers; -o wide lists all", READY_ROWS,
                 all_ready);
    }
    struct table table;
    size_t ready_count = 0;
    COLUMNS_INIT(&table, worker, nullptr);
    GV_EACH (worker, group->workers) {
        ready_count += is_ready(worker);
        if (worker->engine != nullptr && worker->engine->stale) {
            worker->engine = nullptr;
        }
        if (context->wide ||
            (is_ready(worker) ? ready_count <= READY_ROWS
                              : gv_report_count_of(&counts, worker->state) <= FAULT_ROWS)) {
            COLUMNS_ADD(&table, worker, worker);
        }
    }
    table_drop_if_empty(&table, "FAULT");
    if (table.cell_count > 0) {
        print_line(stdout, "%s, %s pool%s",
                   group->model[0] != '\0' ? group->model : "Model not known", group->pool, part);
    }
    overview_print_table(context, &table);
}

static bool are_equal(const struct gv_report_request *a, const struct gv_report_request *b)
{
    return strcmp(a->worker, b->worker) == 0 && strcmp(a->prefill, b->prefill) == 0 &&
           strcmp(a->model, b->model) == 0 && strcmp(a->outcome, b->outcome) == 0 &&
           strcmp(gv_or_empty(a->rule), gv_or_empty(b->rule)) == 0 && a->status == b->status;
}

/* How many requests `request` stands for. 0: a newer one stands for it. */
static uint64_t count_equal(const struct gv_report_request_list *requests,
                            const struct gv_report_request *request)
{
    uint64_t count = 0;
    GV_EACH (other, *requests) {
        if (are_equal(other, request)) {
            if (other < request) {
                return 0;
            }
            count += 1;
        }
    }
    return count;
}

static void print_requests(const struct context *context, const char *title,
                           const struct gv_report_request_list *requests)
{
    const char *const names[] = {title,   "#AGE",  "ANSWER", "RULE", "#CACHED",
                                 "#LOAD", "#TTFT", "#COUNT", NULL};
    struct table table;
    table_init(&table, names);
    for (size_t i = 0, rows = 0; i < requests->count && (context->wide || rows < DECISION_ROWS);
         i++) {
        const struct gv_report_request *request = &requests->items[i];
        uint64_t count = context->wide ? 1 : count_equal(requests, request);
        if (count == 0) {
            continue;
        }
        rows += 1;
        char text[80];
        table_text(&table,
                   address_of(request->prefill[0] != '\0' ? request->prefill : request->worker));
        table_text(&table, FIGURE(request, request, age_ms));
        snprintf(text, sizeof text, "%" PRIu64 " %s", request->status,
                 strcmp(request->outcome, "ok") == 0 ? "" : request->outcome);
        table_text(&table, text);
        table_text(&table, request->rule);
        table_text(&table, figure_text(share_of(request->depth.value, request->blocks.value),
                                       GV_UNIT_SHARE, false)
                               .text);
        table_text(&table, FIGURE(request, request, load));
        table_text(&table, FIGURE(request, request, first_token_ms));
        table_number(&table, count);
    }
    overview_print_table(context, &table);
}

/* A node without figures is dead or was not reached. The alarms and the table name it. */
static enum outcome outcome_of(const struct gv_report_overview *overview)
{
    enum outcome outcome = strcmp(overview->state, "healthy") == 0 ? OUTCOME_OK : OUTCOME_DEGRADED;
    GV_EACH (node, overview->nodes) {
        outcome = node->traffic == nullptr ? OUTCOME_PARTIAL : outcome;
    }
    return outcome;
}

static void print_all(const struct context *context, struct overview *overview, bool is_partial)
{
    const struct gv_report_overview *report = &overview->report;
    print_summary(report);
    char sessions[SESSION_COUNTS_BYTES];
    if (overview_describe_sessions(&report->sessions, sessions) > 0) {
        print_line(stdout, "%s", sessions);
    }
    overview_print_alarms(context, &report->alarms, false);
    if (report->admission.note[0] != '\0') {
        print_line(stdout, "%s", report->admission.note);
    }
    overview_print_faults(context, overview);
    putchar('\n');
    overview_print_models(context, report);
    attainment_table_print(context, report);
    GV_EACH (queue, report->admission.queues) {
        print_queue(context, queue);
    }
    overflow_table_print(context, report);
    overview_print_tenants(context, report);
    struct table events;
    overview_list_events(&events, &report->events, context->wide ? SIZE_MAX : EVENT_ROWS);
    overview_print_table(context, &events);
    print_nodes(context, &report->nodes);
    GV_EACH (group, report->groups) {
        print_group(context, group);
    }
    print_requests(context, "LAST SENT TO", &report->decisions);
    print_requests(context, "LAST FAILED AT", &report->failures);
    struct headline headline = overview_headline(&report->alarms, report->saturated);
    print_line(stdout, "%s: %s%s",
               strcmp(report->state, "down") == 0      ? "DOWN"
               : strcmp(report->state, "healthy") != 0 ? "DEGRADED"
               : is_partial                            ? "PARTIAL"
                                                       : headline.word,
               headline.text, report->summary);
}

enum outcome top_command(const struct context *context)
{
    enum outcome outcome = OUTCOME_OK;
    struct overview overview =
        overview_of(ask_one(context, OVERVIEW_PATH, gv_slice_of(NULL, 0), &outcome));
    if (overview.json != nullptr) {
        outcome = outcome_of(&overview.report);
        if (context->json) {
            print_json(json_incref(overview.json));
        } else {
            print_all(context, &overview, outcome == OUTCOME_PARTIAL);
        }
    }
    return outcome;
}
