/*
 * explain.c - vinectl explain FILE|-: which worker each node would choose for a request, and why;
 * with --one-node only the endpoint's node.
 */
#include "grapevine/base/buf.h"
#include "vinectl/ask.h"
#include "vinectl/selection.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <errno.h>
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

/* ---- a node's candidates ---- */

static const json_t *leg_at(const json_t *json, size_t at)
{
    return json_array_get(json_object_get(json, "legs"), at);
}

/* Of a leg or a candidate; NULL: it has none. */
static const json_t *rank_of(const json_t *json)
{
    return json_object_get(json, "dp_rank");
}

/* Do two legs or candidates have the same worker, and the same rank of it or none? */
static bool is_same_target(const json_t *a, const json_t *b)
{
    return strcmp(text_of(a, "worker"), text_of(b, "worker")) == 0 &&
           (rank_of(a) == rank_of(b) || json_equal(rank_of(a), rank_of(b)));
}

static const json_t *find_same_candidate(const json_t *leg, const json_t *candidate)
{
    const json_t *candidates = json_object_get(leg, "candidates");
    for (size_t i = 0; i < json_array_size(candidates); i++) {
        if (is_same_target(json_array_get(candidates, i), candidate)) {
            return json_array_get(candidates, i);
        }
    }
    return NULL;
}

/* Does a node see another prefix or load of a candidate than the first node? */
static bool differs(const json_t *candidate, const json_t *first)
{
    return first == NULL || number_of(candidate, "depth") != number_of(first, "depth") ||
           number_of(candidate, "load") != number_of(first, "load");
}

/* The costs that are not zero, as "prefill=0.8 decode=5120.0". */
static void add_costs(struct table *table, const json_t *candidate)
{
    char text[512] = "";
    const char *name;
    json_t *cost;
    json_object_foreach(json_object_get(candidate, "costs"), name, cost)
    {
        size_t len = strlen(text);
        if (json_number_value(cost) != 0) {
            snprintf(text + len, sizeof text - len, "%s%s=%.1f", len > 0 ? " " : "", name,
                     json_number_value(cost));
        }
    }
    table_text(table, text);
}

/* For a rank, and for the counts of tokens that only a worker with a shared store has. */
static void add_optional(struct table *table, const json_t *count)
{
    if (count != NULL) {
        table_number(table, (uint64_t)json_integer_value(count));
    } else {
        table_text(table, "");
    }
}

static void add_candidate(struct table *table, const char *node, const json_t *leg,
                          const json_t *candidate, const char *mark)
{
    bool chosen = is_same_target(candidate, leg);
    char depth[40];
    char score[40];
    snprintf(depth, sizeof depth, "%llu/%llu", (unsigned long long)number_of(candidate, "depth"),
             (unsigned long long)number_of(leg, "blocks"));
    snprintf(score, sizeof score, "%.1f", json_number_value(json_object_get(candidate, "score")));
    table_text(table, node);
    table_text(table, text_of(leg, "key"));
    table_text(table, text_of(candidate, "worker"));
    add_optional(table, rank_of(candidate));
    table_text(table, depth);
    add_optional(table, json_object_get(candidate, "loaded_tokens"));
    add_optional(table, json_object_get(candidate, "computed_tokens"));
    table_number(table, number_of(candidate, "load"));
    table_text(table, score);
    table_text(table, chosen ? text_of(leg, "rule") : "");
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

/* The candidates of each leg as the first node sees them, and where other nodes differ (with -o
 * wide all of them). Of a long list the best are shown. false: a message was printed. */
static bool print_candidates(const struct context *context, const struct answers *answers,
                             const json_t *first)
{
    static const char *const names[] = {"NODE",    "KEY",       "CANDIDATE", "#RANK",  "#DEPTH",
                                        "#LOADED", "#COMPUTED", "#LOAD",     "#SCORE", "CHOSEN",
                                        "DIFFERS", ">COSTS",    NULL};
    struct table table;
    table_init(&table, names);
    static const char *const optional[] = {"KEY", NULL};
    table.optional = optional;
    for (size_t l = 0; leg_at(first, l) != NULL; l++) {
        for (size_t i = 0; i < answers->count; i++) {
            const json_t *json = answers->items[i].json;
            const json_t *leg = leg_at(json, l);
            size_t at;
            const json_t *candidate;
            json_array_foreach(json_object_get(leg, "candidates"), at, candidate)
            {
                const json_t *same = find_same_candidate(leg_at(first, l), candidate);
                bool is_different = json != first && differs(candidate, same);
                if (json == first || is_different || context->wide) {
                    add_candidate(&table, answers->items[i].node, leg, candidate,
                                  is_different ? "*" : "");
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
        table_drop_if_empty(&table, "RANK");
        table_drop_if_empty(&table, "LOADED");
        table_drop_if_empty(&table, "COMPUTED");
        table_print(&table, context->headers);
    }
    table_deinit(&table);
    return is_valid;
}

/* The workers that are no candidates at the first node. */
static void print_passed_over(const struct context *context, const json_t *first)
{
    size_t most = shown_count(context);
    size_t count = 0;
    for (size_t l = 0; leg_at(first, l) != NULL; l++) {
        size_t at;
        const json_t *passed;
        json_array_foreach(json_object_get(leg_at(first, l), "passed_over"), at, passed)
        {
            if (count++ < most) {
                print_line(stdout, "passed over %s: %s", text_of(passed, "worker"),
                           text_of(passed, "why"));
            }
        }
    }
    if (count > most) {
        print_line(stdout, "passed over %zu more; --limit 0 lists them", count - most);
    }
}

/* ---- the nodes side by side ---- */

/* One row per node and leg. Returns how many nodes choose another worker than the first. */
static size_t print_nodes(const struct context *context, const struct answers *answers,
                          const json_t *first)
{
    static const char *const names[] = {"NODE", "KEY",    "WORKER", "#RANK",   "#DEPTH", "#LOAD",
                                        "RULE", "POLICY", ">WHY",   "DIFFERS", NULL};
    struct table table;
    table_init(&table, names);
    static const char *const optional[] = {"POLICY", "KEY", NULL};
    table.optional = optional;
    size_t different = 0;
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *json = answers->items[i].json;
        if (json == NULL) {
            continue;
        }
        different += strcmp(text_of(json, "worker"), text_of(first, "worker")) != 0;
        const json_t *leg;
        for (size_t l = 0; (leg = leg_at(json, l)) != NULL; l++) {
            const json_t *same = leg_at(first, l);
            bool is_different = !is_same_target(leg, same) ||
                                strcmp(text_of(leg, "rule"), text_of(same, "rule")) != 0;
            table_text(&table, answers->items[i].node);
            table_text(&table, text_of(leg, "key"));
            table_text(&table, text_of(leg, "worker"));
            add_optional(&table, rank_of(leg));
            table_number(&table, number_of(leg, "depth"));
            table_number(&table, number_of(leg, "load"));
            table_text(&table, text_of(leg, "rule"));
            table_text(&table, text_of(leg, "policy"));
            table_text(&table, text_of(leg, "why"));
            table_text(&table, is_different ? "*" : "");
        }
    }
    if (!context->json) {
        table_drop_if_empty(&table, "RANK");
        table_print(&table, context->headers);
    }
    table_deinit(&table);
    return different;
}

/* The nodes at which the request would wait. Its worker is chosen only after that. */
static void print_waits(const struct answers *answers)
{
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *queue = json_object_get(answers->items[i].json, "queue");
        char expected[48] = ""; /* 0 means that the wait is not known */
        if (number_of(queue, "expected_wait_ms") > 0) {
            (void)snprintf(expected, sizeof expected, ", expected queue time %.1f s",
                           (double)number_of(queue, "expected_wait_ms") / 1000);
        }
        char target[48] = "";
        if (number_of(queue, "ttft_target_ms") > 0) {
            (void)snprintf(target, sizeof target, ", TTFT target %.7g s",
                           (double)number_of(queue, "ttft_target_ms") / 1000);
        }
        if (flag_of(queue, "waits")) {
            print_line(stdout,
                       "at %s it would be queued for %s: %s. Class %s, %llu ahead, longest queue "
                       "time %.1f s%s%s",
                       answers->items[i].node, text_of(queue, "reason"), text_of(queue, "why"),
                       text_of(queue, "class"), (unsigned long long)number_of(queue, "ahead"),
                       (double)number_of(queue, "longest_wait_ms") / 1000, expected, target);
        }
    }
}

static void print_resolution(const json_t *answer)
{
    const json_t *resolution = json_object_get(answer, "resolution");
    bool is_fallback = json_is_true(json_object_get(resolution, "fallback"));
    if (resolution != NULL) {
        print_line(stdout, "%s resolves to %s%s%s", text_of(resolution, "name"),
                   text_of(answer, "model"), is_fallback ? ", as a fallback for " : "",
                   is_fallback ? text_of(resolution, "preferred") : "");
    }
    if (json_string_length(json_object_get(resolution, "why")) > 0) {
        print_line(stdout, "because %s", text_of(resolution, "why"));
    }
    const json_t *side = json_object_get(answer, "side");
    if (side != NULL) {
        print_line(stdout, "the %s side of the model serves it, because %s", text_of(side, "name"),
                   text_of(side, "why"));
    }
}

static void print_all_json(const struct answers *answers, const char *worker, bool agree)
{
    print_verdict_json(answers, json_pack("{s:b, s:s, s:o}", "agree", agree, "worker", worker,
                                          "nodes", answers_json(answers)));
}

static enum outcome print_verdict(const struct context *context, const struct answers *answers)
{
    const json_t *first = NULL;
    for (size_t i = 0; i < answers->count && first == NULL; i++) {
        first = answers->items[i].json;
    }
    const char *worker = text_of(first, "worker");
    if (!context->json) {
        print_resolution(first);
        if (!print_candidates(context, answers, first)) {
            return OUTCOME_USAGE;
        }
        print_passed_over(context, first);
        putchar('\n');
    }
    size_t different = print_nodes(context, answers, first);
    if (!context->json) {
        print_waits(answers);
    }
    size_t asked = answers->answered;
    if (context->json) {
        print_all_json(answers, worker, different == 0);
    } else if (first == NULL) {
        print_verdict_line(answers, "PARTIAL: no node has explained it");
    } else if (worker[0] == '\0') {
        print_verdict_line(answers, "DEGRADED: no worker would take it: %s %s",
                           text_of(first, "problem"), text_of(first, "detail"));
    } else if (different > 0) {
        print_verdict_line(answers, "DEGRADED: %zu of %zu nodes would choose another worker",
                           different, asked);
    } else {
        const char *skip = text_of(first, "prefill_skipped");
        print_verdict_line(answers, "%s: all %zu nodes that responded choose %s%s%s",
                           verdict_word(answers), asked, worker,
                           skip[0] != '\0' ? ", without prefill: " : "", skip);
    }
    bool good = worker[0] != '\0' && different == 0;
    return answers_outcome(answers, good);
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
    *answers = (struct answers){.items = calloc(1, sizeof *answers->items), .count = 1};
    if (answers->items == NULL) {
        json_decref(json);
        fputs("vinectl: out of memory\n", stderr);
        return false;
    }
    snprintf(answers->items[0].node, sizeof answers->items[0].node, "%s", text_of(json, "node"));
    answers->items[0].json = json;
    answers->answered = 1;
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
        outcome = print_verdict(context, &answers);
        answers_deinit(&answers);
    }
    free(path);
    gv_buf_deinit(&request);
    return outcome;
}
