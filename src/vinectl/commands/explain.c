/*
 * explain.c - vinectl explain FILE|-: which worker each node would choose for a request, and why;
 * with --one-node only the endpoint's node.
 */
#include "grapevine/base/buf.h"
#include "vinectl/ask.h"
#include "vinectl/columns.h"
#include "vinectl/overview.h"
#include "vinectl/selection.h"
#include "vinectl/visible.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REQUEST_BYTES_MAX ((size_t)8 * 1024 * 1024)
#define CHAT_PATH         "/v1/chat/completions"
#define PATH_BYTES_MAX    4096
#define ROWS_SHOWN 20 /* of candidates and of workers passed over, unless more are asked for */

static bool read_request(const char *path, struct gv_buf *request)
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (file == NULL) {
        print_error("cannot read %s: %s", path, strerror(errno));
        return false;
    }
    char bytes[64 * 1024];
    enum gv_err err = GV_OK;
    size_t got;
    while (err == GV_OK && (got = fread(bytes, 1, sizeof bytes, file)) > 0) {
        err = gv_buf_append(request, gv_slice_of(bytes, got));
    }
    if (file != stdin) {
        fclose(file);
    }
    if (err != GV_OK || request->len == 0) {
        print_error("%s holds no request of at most 8 MiB", path);
        return false;
    }
    return true;
}

/* ---- the answer ---- */

/* The nodes at which the request would wait. Its worker is chosen only after that. */
static void print_waits(const struct gv_report_explanation_list *nodes)
{
    GV_EACH (node, *nodes) {
        const struct gv_report_expected_wait *queue = &node->queue;
        char expected[48] = ""; /* 0 means that the wait is not known */
        if (queue->expected_wait_ms > 0) {
            (void)snprintf(expected, sizeof expected, ", expected queue time %.1f s",
                           (double)queue->expected_wait_ms / 1000);
        }
        char target[48] = "";
        if (queue->ttft_target_ms > 0) {
            (void)snprintf(target, sizeof target, ", TTFT target %.7g s",
                           (double)queue->ttft_target_ms / 1000);
        }
        if (queue->waits) {
            print_line(stdout,
                       "at %s it would be queued for %s: %s. Class %s, %" PRIu64
                       " ahead, longest queue time %.1f s%s%s",
                       node->node, queue->reason, queue->why, queue->class, queue->ahead,
                       (double)queue->longest_wait_ms / 1000, expected, target);
        }
    }
}

static void print_resolution(const struct gv_report_explanation *node)
{
    const struct gv_report_resolution *resolution = node->resolution;
    if (resolution != NULL) {
        print_line(stdout, "%s resolves to %s%s%s", resolution->name, node->model,
                   resolution->fallback ? ", as a fallback for " : "",
                   resolution->fallback ? resolution->preferred : "");
        if (resolution->why[0] != '\0') {
            print_line(stdout, "because %s", resolution->why);
        }
    }
    if (node->side != NULL) {
        print_line(stdout, "the %s side of the model serves it, because %s", node->side->name,
                   node->side->why);
    }
}

static void print_choice(const struct gv_report_leg *leg, bool is_paired)
{
    struct gv_maybe_number cached = share_of(leg->depth, leg->blocks);
    const char *who = is_paired ? gv_report_print(scratch, "Its %s", leg->pool) : "It";
    const char *rank = leg->dp_rank.is_known
                           ? gv_report_print(scratch, "rank %" PRIu64 " of ", leg->dp_rank.value)
                           : "";
    const char *holding = cached.is_known
                              ? gv_report_print(scratch, "%s of the prompt cached and ",
                                                figure_text(cached, GV_UNIT_SHARE, false).text)
                              : "";
    print_line(stdout, "%s would go to %s%s, which has %s%" PRIu64 " request%s in flight.", who,
               rank, leg->worker, holding, leg->load, leg->load == 1 ? "" : "s");
    overview_print_part("why:", gv_report_print(scratch, "%s (policy %s)", leg->why, leg->policy));
}

/* What the first node would do. The tables that follow have the alternatives. */
static void print_lead(const struct gv_report_explanation_list *nodes,
                       const struct gv_report_explanation *first)
{
    if (nodes->count > 0 && first->worker[0] == '\0') {
        print_line(stdout, "No worker would take it: %s %s", first->problem, first->detail);
    }
    GV_EACH (leg, first->legs) {
        if (leg->worker[0] != '\0') {
            print_choice(leg, first->legs.count > 1);
        }
    }
    print_resolution(first);
    print_waits(nodes);
    putchar('\n');
}

/* ---- a node's candidates ---- */

/* A node that has fewer legs than another differs from it in the missing ones. */
static const struct gv_report_leg *leg_at(const struct gv_report_explanation *node, size_t at)
{
    static const struct gv_report_leg none = {.worker = "", .rule = ""};
    return at < node->legs.count ? &node->legs.items[at] : &none;
}

/* Do two legs or candidates have the same worker, and the same rank of it or none? */
#define IS_SAME_TARGET(a, b)                                                                       \
    (strcmp((a)->worker, (b)->worker) == 0 && (a)->dp_rank.is_known == (b)->dp_rank.is_known &&    \
     (a)->dp_rank.value == (b)->dp_rank.value)

/* Does a node see another prefix or load of a candidate than the first node in its leg? */
static bool differs(const struct gv_report_candidate *candidate, const struct gv_report_leg *first)
{
    GV_EACH (same, first->candidates) {
        if (IS_SAME_TARGET(same, candidate)) {
            return same->depth != candidate->depth || same->load != candidate->load;
        }
    }
    return true;
}

/* The costs that are not zero, as "prefill=0.8 decode=5120.0". */
static void add_costs(struct table *table, const struct gv_report_candidate *candidate)
{
    char text[512] = "";
    GV_EACH (cost, candidate->costs) {
        size_t len = strlen(text);
        if (cost->number != 0) {
            snprintf(text + len, sizeof text - len, "%s%s=%.1f", len > 0 ? " " : "", cost->name,
                     cost->number);
        }
    }
    table_text(table, text);
}

static void add_candidate(struct table *table, const char *node, const struct gv_report_leg *leg,
                          const struct gv_report_candidate *candidate, const char *mark)
{
    table_text(table, node);
    table_text(table, leg->key);
    table_text(table, candidate->worker);
    CELL_ADD(table, candidate, candidate, dp_rank);
    struct gv_maybe_number cached = share_of(candidate->depth, leg->blocks);
    table_figure(table, figure_text(cached, GV_UNIT_SHARE, false).text, cached.value);
    table_text(table,
               gv_report_print(scratch, "%" PRIu64 "/%" PRIu64, candidate->depth, leg->blocks));
    CELL_ADD(table, candidate, candidate, loaded_tokens);
    CELL_ADD(table, candidate, candidate, computed_tokens);
    table_number(table, candidate->load);
    CELL_ADD(table, candidate, candidate, prefill_ms);
    table_text(table, gv_report_print(scratch, "%.1f", candidate->score));
    table_text(table, IS_SAME_TARGET(candidate, leg) ? leg->rule : "");
    table_text(table, mark);
    add_costs(table, candidate);
}

static size_t shown_count(const struct context *context)
{
    if (context->selection.limit > 0) {
        return context->selection.limit;
    }
    return context->wide ? SIZE_MAX : ROWS_SHOWN;
}

/* The answer, and the candidates of each leg as the first node sees them, and where other nodes
 * differ (with -o wide all of them). Of a long list the best are shown. false: a message was
 * printed. */
static bool print_candidates(const struct context *context,
                             const struct gv_report_explanation_list *nodes,
                             const struct gv_report_explanation *first)
{
    static const char *const names[] = {"NODE",   "KEY",     "CANDIDATE", "#RANK",  "#CACHED",
                                        "#DEPTH", "#LOADED", "#COMPUTED", "#LOAD",  "#PREFILL",
                                        "#SCORE", "CHOSEN",  "DIFFERS",   ">COSTS", NULL};
    static const char *const internals[] = {"KEY", "DEPTH", "SCORE", "COSTS", NULL};
    struct table table;
    table_init(&table, names);
    static const char *const optional[] = {"KEY", NULL};
    table.optional = optional;
    for (size_t l = 0; l < first->legs.count; l++) {
        GV_EACH (node, *nodes) {
            const struct gv_report_leg *leg = leg_at(node, l);
            GV_EACH (candidate, leg->candidates) {
                bool is_different = node != first && differs(candidate, leg_at(first, l));
                if (node == first || is_different || context->wide) {
                    add_candidate(&table, node->node, leg, candidate, is_different ? "*" : "");
                }
            }
        }
    }
    struct selection selection = context->selection;
    selection.limit = shown_count(context);
    bool is_valid = true;
    if (selection.sort == NULL && table.cell_count / table.columns > selection.limit) {
        is_valid = selection_apply(&(struct selection){.sort = "SCORE:asc"}, &table, NULL);
        selection.sort = "CHOSEN:desc"; /* the others keep the order of their scores */
    }
    is_valid = is_valid && selection_apply(&selection, &table, NULL);
    if (is_valid) {
        print_lead(nodes, first);
        /* With PD disaggregation the key tells the pools apart. */
        table_drop_unless(&table, context->wide, internals + (first->legs.count > 1));
        table_drop_if_empty(&table, "PREFILL");
        table_drop_if_empty(&table, "RANK");
        table_drop_if_empty(&table, "LOADED");
        table_drop_if_empty(&table, "COMPUTED");
        table_print(&table, context->headers);
    }
    table_deinit(&table);
    return is_valid;
}

/* The workers that are no candidates at the first node. */
static void print_passed_over(const struct context *context,
                              const struct gv_report_explanation *first)
{
    size_t most = shown_count(context);
    size_t count = 0;
    GV_EACH (leg, first->legs) {
        GV_EACH (passed, leg->passed_over) {
            if (count++ < most) {
                print_line(stdout, "passed over %s: %s", passed->worker, passed->why);
            }
        }
    }
    if (count > most) {
        print_line(stdout, "passed over %zu more; --limit 0 lists them", count - most);
    }
}

/* ---- the nodes side by side ---- */

/* One row per node and leg. */
static void print_nodes(const struct context *context,
                        const struct gv_report_explanation_list *nodes,
                        const struct gv_report_explanation *first)
{
    static const char *const names[] = {"NODE", "KEY",    "WORKER", "#RANK",   "#DEPTH", "#LOAD",
                                        "RULE", "POLICY", ">WHY",   "DIFFERS", NULL};
    struct table table;
    table_init(&table, names);
    static const char *const optional[] = {"POLICY", "KEY", NULL};
    table.optional = optional;
    GV_EACH (node, *nodes) {
        GV_EACH (leg, node->legs) {
            const struct gv_report_leg *same = leg_at(first, (size_t)(leg - node->legs.items));
            bool is_different = !IS_SAME_TARGET(leg, same) || strcmp(leg->rule, same->rule) != 0;
            table_text(&table, node->node);
            table_text(&table, leg->key);
            table_text(&table, leg->worker);
            CELL_ADD(&table, leg, leg, dp_rank);
            table_number(&table, leg->depth);
            table_number(&table, leg->load);
            table_text(&table, leg->rule);
            table_text(&table, leg->policy);
            table_text(&table, leg->why);
            table_text(&table, is_different ? "*" : "");
        }
    }
    table_drop_if_empty(&table, "RANK");
    table_print(&table, context->headers);
    table_deinit(&table);
}

static void print_verdict(const struct answers *answers, const struct gv_report_explanation *first,
                          size_t different)
{
    size_t asked = answers->answered;
    if (asked == 0) {
        print_verdict_line(answers, "PARTIAL: no node has explained it");
    } else if (first->worker[0] == '\0') {
        print_verdict_line(answers, "DEGRADED: no worker would take it: %s %s", first->problem,
                           first->detail);
    } else if (different > 0) {
        print_verdict_line(answers, "DEGRADED: %zu of %zu nodes would choose another worker",
                           different, asked);
    } else {
        const char *skip = first->prefill_skipped;
        print_verdict_line(answers, "%s: all %zu nodes that responded choose %s%s%s",
                           verdict_word(answers), asked, first->worker,
                           skip[0] != '\0' ? ", without prefill: " : "", skip);
    }
}

static enum outcome show(const struct context *context, const struct answers *answers)
{
    struct gv_report_explanation_list nodes = {};
    GV_EACH (answer, *answers) {
        if (answer->json != nullptr) {
            GV_REPORT_APPEND(scratch, &nodes, &DECODE(explanation, answer->json));
        }
    }
    const struct gv_report_explanation *first =
        nodes.count > 0 ? nodes.items : &DECODE(explanation, nullptr);
    size_t different = 0;
    GV_EACH (node, nodes) {
        different += strcmp(node->worker, first->worker) != 0;
    }
    if (context->json) {
        print_verdict_json(answers, json_pack("{s:b, s:s, s:o}", "agree", different == 0, "worker",
                                              first->worker, "nodes", answers_json(answers)));
    } else {
        if (!print_candidates(context, &nodes, first)) {
            return OUTCOME_USAGE;
        }
        print_passed_over(context, first);
        putchar('\n');
        if (context->wide || different > 0) {
            print_nodes(context, &nodes, first);
        }
        print_verdict(answers, first, different);
    }
    return answers_outcome(answers, first->worker[0] != '\0' && different == 0);
}

/* Ask all nodes, or with --one-node only the endpoint's. */
static bool ask_nodes(const struct context *context, const char *path, struct gv_slice body,
                      struct answers *answers, enum outcome *outcome)
{
    if (!context->one_node) {
        return ask_all(context, path, body, answers, outcome);
    }
    json_t *json = ask_one(context, path, body, outcome);
    if (json == NULL) {
        return false;
    }
    *answers =
        (struct answers){.items = new_array(1, sizeof *answers->items), .count = 1, .answered = 1};
    answers->items[0].json = json;
    return true;
}

/* A body that is explained as a request of another API has no prompt, and the nodes would seem to
 * disagree. So without --request-path, the first of these members that it has tells its API. */
static const char *request_path(const struct context *context, struct gv_slice body)
{
    static const struct {
        const char *member;
        const char *path;
    } apis[] = {{"system", "/v1/messages"}, {"messages", CHAT_PATH}, {"prompt", "/v1/completions"},
                {"input", "/v1/responses"}, {"text", "/generate"},   {"input_ids", "/generate"}};
    if (context->path != NULL) {
        return context->path;
    }
    json_t *json = json_loadb((const char *)body.data, body.len, JSON_ALLOW_NUL, NULL);
    const char *path = NULL;
    for (size_t i = 0; i < sizeof apis / sizeof apis[0] && path == NULL; i++) {
        const json_t *value = json_object_get(json, apis[i].member);
        path = value != NULL && !json_is_null(value) ? apis[i].path : NULL;
    }
    json_decref(json);
    if (path != NULL && strcmp(path, CHAT_PATH) != 0) {
        print_line(stderr, "vinectl: taken as a request to %s; --request-path names another path",
                   path);
    }
    return path != NULL ? path : CHAT_PATH;
}

/* The path of the API with the request path and the headers that routing policies read. Owned by
 * the caller. */
static char *make_path(const struct context *context, struct gv_slice body)
{
    char *plain =
        request_path_with("/grapevine/v1/explain", "endpoint", request_path(context, body));
    char *keyed = request_path_with(plain, "routing_key", context->routing_key);
    char *aimed = request_path_with(keyed, "target_worker", context->target);
    char *classed = request_path_with(aimed, "priority", context->priority);
    char *timed = request_path_with(classed, "slo_ttft_ms", context->slo_ttft_ms);
    char *ranked = request_path_with(timed, "dp_rank", context->dp_rank);
    char *path = request_path_with(ranked, "tenant", context->tenant);
    free(ranked);
    free(timed);
    free(classed);
    free(aimed);
    free(keyed);
    free(plain);
    return path;
}

enum outcome explain_command(const struct context *context)
{
    if (context->arg_count != 1) {
        fputs("vinectl: usage: vinectl explain FILE|- (the JSON body of a request)\n", stderr);
        return OUTCOME_USAGE;
    }
    if (context->json && selection_is_given(&context->selection)) {
        print_error("explain -o json has all candidates; leave out --filter, --sort and --limit");
        return OUTCOME_USAGE;
    }
    struct gv_buf request;
    gv_buf_init(&request, GV_MEM_BUFFER, REQUEST_BYTES_MAX);
    if (!read_request(context->args[0], &request)) {
        gv_buf_deinit(&request);
        return OUTCOME_USAGE;
    }
    char *path = make_path(context, gv_buf_slice(&request));
    enum outcome outcome = OUTCOME_USAGE;
    struct answers answers;
    if (strlen(path) >= PATH_BYTES_MAX) {
        fputs("vinectl: what is to be explained is named at too great a length\n", stderr);
    } else if (ask_nodes(context, path, gv_buf_slice(&request), &answers, &outcome)) {
        outcome = show(context, &answers);
        answers_deinit(&answers);
    }
    free(path);
    gv_buf_deinit(&request);
    return outcome;
}
