/*
 * cache.c - vinectl cache: where the prefill goes, who causes it, and what more memory would bring.
 */
#include "vinectl/ask.h"
#include "vinectl/overview.h"
#include "vinectl/request.h"
#include "vinectl/selection.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SENDER_ROWS  20 /* without -o wide or --limit */
#define ADVICE_LINES 5

static const struct window {
    const char *argument, *path, *words;
} windows[] = {{"10m", OVERVIEW_PATH "?prefill_secs=600", "10 minutes"},
               {"1m", OVERVIEW_PATH "?prefill_secs=60", "minute"},
               {"1h", OVERVIEW_PATH "?prefill_secs=3600", "hour"}};

static struct figure_text percent(const char *mark, uint64_t part, uint64_t whole)
{
    struct figure_text out = {"-"};
    if (whole > 0) {
        (void)snprintf(out.text, sizeof out.text, "%s%.0f%%", mark,
                       100.0 * (double)part / (double)whole);
    }
    return out;
}

static uint64_t unreported_tokens(const json_t *item)
{
    return number_of(item, "estimated_tokens") + number_of(item, "predicted_tokens");
}

static struct figure_text cached_share(const json_t *item)
{
    return percent(unreported_tokens(item) > 0 ? "~" : "", number_of(item, "cached_tokens"),
                   number_of(item, "prompt_tokens"));
}

/* Add the columns from REQUESTS to PARTIAL. Causes are grouped by how their names begin. */
static void add_sums(struct table *table, const json_t *item)
{
    static const char *const groups[] = {"new",       "changed",     "evicted",
                                         "elsewhere", "unexplained", "partial"};
    json_t *causes = json_object_get(item, "causes");
    table_number(table, number_of(item, "requests"));
    table_figure(table, cached_share(item).text,
                 (double)number_of(item, "cached_tokens") /
                     fmax((double)number_of(item, "prompt_tokens"), 1));
    if (number_of(item, "loaded_tokens") > 0) {
        table_number(table, number_of(item, "loaded_tokens"));
    } else {
        table_figure(table, "", 0);
    }
    table_number(table, number_of(item, "computed_tokens"));
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++) {
        uint64_t tokens = 0;
        const char *cause;
        const json_t *count;
        json_object_foreach(causes, cause, count)
        {
            bool belongs = strncmp(cause, groups[i], strlen(groups[i])) == 0;
            tokens += belongs ? (uint64_t)json_integer_value(count) : 0;
        }
        table_text(table, percent("", tokens, number_of(item, "computed_tokens")).text);
    }
}

#define SUM_COLUMNS                                                                                \
    "#REQUESTS", "#CACHED", "#LOADED", "#COMPUTED", "#NEW", "#CHANGED", "#EVICTED", "#ELSEWHERE",  \
        "#UNEXPLAINED", "#PARTIAL"

static void list_senders(struct table *table, const json_t *senders)
{
    static const char *const names[] = {"SENDER",    "KEY",   "CLIENT", "MODEL",
                                        SUM_COLUMNS, "CAUSE", NULL};
    static const char *const optional[] = {"PARTIAL",  "UNEXPLAINED", "ELSEWHERE", "EVICTED", "NEW",
                                           "REQUESTS", "CHANGED",     "KEY",       NULL};
    table_init(table, names);
    table->optional = optional;
    for (size_t i = 0; i < json_array_size(senders); i++) {
        const json_t *sender = json_array_get(senders, i);
        table_text(table, text_of(sender, "name"));
        table_text(table, text_of(sender, "key"));
        table_text(table, text_of(sender, "client"));
        table_text(table, text_of(sender, "model"));
        add_sums(table, sender);
        table_text(table, text_of(sender, "cause"));
    }
}

static void print_models(const struct context *context, const json_t *models)
{
    static const char *const names[] = {"MODEL", SUM_COLUMNS, NULL};
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < json_array_size(models); i++) {
        table_text(&table, text_of(json_array_get(models, i), "model"));
        add_sums(&table, json_array_get(models, i));
    }
    table_drop_if_empty(&table, "LOADED");
    overview_print_table(context, &table);
}

/* Advice that has just been given is not repeated. */
static void print_findings(const json_t *senders, size_t count_max)
{
    const char *last_advice = "";
    for (size_t i = 0; i < json_array_size(senders) && count_max > 0; i++) {
        const json_t *sender = json_array_get(senders, i);
        if (text_of(sender, "cause")[0] == '\0') {
            continue;
        }
        print_line(stdout, "%s: %s cached; %s", text_of(sender, "name"), cached_share(sender).text,
                   text_of(sender, "finding"));
        if (flag_of(sender, "is_wasteful")) {
            print_line(stdout, "  This wastes %s of the prefill of %s.",
                       figure(sender, "waste_share", UNIT_SHARE).text, text_of(sender, "model"));
        }
        if (strcmp(text_of(sender, "advice"), last_advice) != 0) {
            last_advice = text_of(sender, "advice");
            print_line(stdout, "  Advice: %s.", last_advice);
        }
        count_max -= 1;
    }
}

static void print_predictions(const json_t *models, size_t count_max)
{
    for (size_t i = 0; i < json_array_size(models) && i < count_max; i++) {
        const json_t *model = json_array_get(models, i);
        const json_t *hits = json_object_get(model, "hits_with_memory");
        print_line(stdout,
                   "%s: %s cached; with 1.5, 2 and 4 times the KV memory it would be %s, %s and %s",
                   text_of(model, "model"), cached_share(model).text,
                   figure(hits, "1.5", UNIT_SHARE).text, figure(hits, "2", UNIT_SHARE).text,
                   figure(hits, "4", UNIT_SHARE).text);
    }
}

static void print_legend(const json_t *models)
{
    uint64_t unreported = 0;
    uint64_t all = 0;
    for (size_t i = 0; i < json_array_size(models); i++) {
        unreported += unreported_tokens(json_array_get(models, i));
        all += number_of(json_array_get(models, i), "prompt_tokens");
    }
    if (unreported > 0) {
        print_line(stdout,
                   "~ is predicted for %" PRIu64 " of %" PRIu64
                   " prompt tokens: streams ended without usage, or engines do not report cached "
                   "tokens (see `vinectl doctor`)",
                   unreported, all);
    }
}

static enum outcome print_prefill(const struct context *context, const struct window *window,
                                  json_t *prefill)
{
    json_t *senders = json_object_get(prefill, "senders");
    const json_t *models = json_object_get(prefill, "models");
    size_t count = json_array_size(senders);
    bool is_cut = flag_of(prefill, "has_more_senders");
    struct selection selection = context->selection;
    struct table table;
    if (selection.limit == 0 && !context->wide && !context->json && context->headers) {
        selection.limit = SENDER_ROWS;
    }
    list_senders(&table, senders);
    bool is_valid = selection_apply(&selection, &table, senders);
    table_drop_if_empty(&table, "LOADED");
    if (is_valid && context->json) {
        print_json(json_incref(prefill));
    } else if (is_valid && !context->headers) {
        table_print(&table, false);
    } else if (is_valid && count == 0) {
        print_line(stdout, "no engine has served a prompt in the last %s", window->words);
    } else if (is_valid) {
        print_models(context, models);
        table_print(&table, true);
        putchar('\n');
        print_findings(senders, context->wide ? count : ADVICE_LINES);
        print_predictions(models, context->wide ? SIZE_MAX : ADVICE_LINES);
        print_legend(models);
        print_line(stdout,
                   "%zu of %s%zu senders in the last %s; NEW to PARTIAL are shares of the "
                   "COMPUTED tokens",
                   json_array_size(senders), is_cut ? "at least " : "",
                   is_cut ? (size_t)number_of(prefill, "sender_count") : count, window->words);
    }
    if (is_valid && is_cut && !context->json) {
        print_error("the list was cut to %zu senders: first those that --filter finds by name, "
                    "then those with the most recomputed tokens, whose sums may lack a node's part",
                    count);
    }
    table_deinit(&table);
    return is_valid ? OUTCOME_OK : OUTCOME_USAGE;
}

/* Admission keeps the hits high, so they alone do not show a lack of memory. */
static void print_waiting(const json_t *groups)
{
    uint64_t count = 0;
    for (size_t i = 0; i < json_array_size(groups); i++) {
        count += number_of(json_array_get(groups, i), "queued");
    }
    if (count > 0) {
        print_line(stdout,
                   "queued requests (%" PRIu64 " now) are not counted; more memory can shorten "
                   "their queue time even where it adds few hits",
                   count);
    }
}

static const struct window *find_window(const struct context *context)
{
    for (size_t i = 0; i < sizeof windows / sizeof windows[0] && context->arg_count <= 1; i++) {
        if (context->arg_count == 0 || strcmp(context->args[0], windows[i].argument) == 0) {
            return &windows[i];
        }
    }
    return NULL;
}

static size_t count_live_nodes(const json_t *overview)
{
    const json_t *nodes = json_object_get(overview, "nodes");
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        count += strcmp(text_of(json_array_get(nodes, i), "state"), "dead") != 0;
    }
    return count;
}

/* A pattern for the names that contain `text`. A new reference, or NULL. */
static json_t *pattern_containing(const char *text)
{
    char *escaped = new_array(2 * strlen(text) + 1, 1);
    for (char *to = escaped; *text != '\0'; text++) {
        if (strchr("*?[\\", *text) != NULL) {
            *to++ = '\\';
        }
        *to++ = *text;
    }
    json_t *pattern = json_sprintf("*%s*", escaped);
    free(escaped);
    return pattern;
}

/* The pattern of the filter that is likely to name the fewest senders. Nodes keep these when they
 * cut their lists. A new reference; NULL: no filter looks for a name. */
static json_t *sought_sender(const struct selection *selection)
{
    static const char *const starts[] = {"SENDER=", "KEY=", NULL, "CLIENT=", "MODEL="};
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        for (size_t j = 0; j < selection->filter_count; j++) {
            const char *filter = selection->filters[j];
            if (starts[i] == NULL && strchr(filter, '=') == NULL) {
                return pattern_containing(filter);
            }
            if (starts[i] != NULL && strncasecmp(filter, starts[i], strlen(starts[i])) == 0) {
                return json_string(filter + strlen(starts[i]));
            }
        }
    }
    return NULL;
}

enum outcome cache_command(const struct context *context)
{
    const struct window *window = find_window(context);
    if (window == NULL) {
        print_error("cache looks back for 1m, 10m or 1h; choose a sender with --filter");
        return OUTCOME_USAGE;
    }
    enum outcome outcome = OUTCOME_OK;
    json_t *sought = sought_sender(&context->selection);
    char *path =
        request_path_with(window->path, "prefill_sender",
                          json_string_length(sought) > 0 ? json_string_value(sought) : NULL);
    json_t *overview = ask_one(context, path, gv_slice_of(NULL, 0), &outcome);
    free(path);
    json_decref(sought);
    json_t *prefill = json_object_get(overview, "prefill");
    size_t counted = number_of(prefill, "node_count");
    if (counted > 0) {
        outcome = print_prefill(context, window, prefill);
    }
    if (outcome == OUTCOME_OK && !context->json && context->headers) {
        print_waiting(json_object_get(overview, "groups"));
    }
    if (outcome == OUTCOME_OK && counted < count_live_nodes(overview)) {
        print_error("only %zu of %zu nodes are counted; the others did not respond to node %s, or "
                    "have --prefill-history-bytes 0",
                    counted, count_live_nodes(overview), text_of(overview, "node"));
        outcome = OUTCOME_PARTIAL;
    }
    json_decref(overview);
    return outcome;
}
