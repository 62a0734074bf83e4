/*
 * cache.c - vinectl cache: where the prefill goes, who causes it, and what more memory would bring.
 */
#include "grapevine/diagnosis/prefill.h"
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

static uint64_t unreported_tokens(const struct gv_report_prefill_sums *sums)
{
    return sums->estimated_tokens + sums->predicted_tokens;
}

static struct figure_text cached_share(const struct gv_report_prefill_sums *sums)
{
    return percent(unreported_tokens(sums) > 0 ? "~" : "", sums->cached_tokens,
                   sums->prompt_tokens);
}

/* Add the columns from REQUESTS to PARTIAL. Causes are grouped by how their names begin. */
static void add_sums(struct table *table, const struct gv_report_prefill_sums *sums)
{
    static const char *const groups[] = {"new",       "changed",     "evicted",
                                         "elsewhere", "unexplained", "partial"};
    table_number(table, sums->requests);
    table_figure(table, cached_share(sums).text,
                 (double)sums->cached_tokens / fmax((double)sums->prompt_tokens, 1));
    if (sums->loaded_tokens > 0) {
        table_number(table, sums->loaded_tokens);
    } else {
        table_figure(table, "", 0);
    }
    table_number(table, sums->computed_tokens);
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++) {
        uint64_t tokens = 0;
        GV_EACH (cause, sums->causes) {
            tokens += strncmp(cause->name, groups[i], strlen(groups[i])) == 0 ? cause->count : 0;
        }
        table_text(table, percent("", tokens, sums->computed_tokens).text);
    }
}

#define SUM_COLUMNS                                                                                \
    "#REQUESTS", "#CACHED", "#LOADED", "#COMPUTED", "#NEW", "#CHANGED", "#EVICTED", "#ELSEWHERE",  \
        "#UNEXPLAINED", "#PARTIAL"

static void list_senders(struct table *table, const struct gv_report_prefill_sender_list *senders)
{
    static const char *const more[] = {SUM_COLUMNS, "CAUSE", "WHY", NULL};
    static const char *const optional[] = {"PARTIAL",  "UNEXPLAINED", "ELSEWHERE", "EVICTED", "NEW",
                                           "REQUESTS", "CHANGED",     "KEY",       NULL};
    COLUMNS_INIT(table, prefill_sender, more);
    table->optional = optional;
    GV_EACH (sender, *senders) {
        COLUMNS_ADD(table, prefill_sender, sender);
        add_sums(table, &sender->sums);
        table_text(table, sender->sums.cause);
        table_text(table, gv_prefill_label(sender->sums.cause));
    }
}

static void print_models(const struct context *context,
                         const struct gv_report_prefill_model_list *models)
{
    static const char *const more[] = {SUM_COLUMNS, NULL};
    struct table table;
    COLUMNS_INIT(&table, prefill_model, more);
    GV_EACH (model, *models) {
        COLUMNS_ADD(&table, prefill_model, model);
        add_sums(&table, &model->sums);
    }
    table_drop_if_empty(&table, "LOADED");
    overview_print_table(context, &table);
}

/* Advice that has just been given is not repeated. */
static void print_findings(const struct gv_report_prefill_sender_list *senders, size_t count_max)
{
    const char *last_advice = "";
    GV_EACH (sender, *senders) {
        if (sender->sums.cause == nullptr || count_max == 0) {
            continue;
        }
        print_line(stdout, "%s: %s cached; %s", sender->name, cached_share(&sender->sums).text,
                   sender->sums.finding);
        if (sender->is_wasteful) {
            print_line(stdout, "  This wastes %s of the prefill of %s.",
                       FIGURE(prefill_sender, sender, waste_share), sender->model);
        }
        if (strcmp(sender->sums.advice, last_advice) != 0) {
            last_advice = sender->sums.advice;
            print_line(stdout, "  Advice: %s.", last_advice);
        }
        count_max -= 1;
    }
}

static struct figure_text hits_with(const struct gv_report_prefill_model *model, const char *factor)
{
    return figure_text(gv_report_number_of(&model->hits_with_memory, factor), GV_UNIT_SHARE, false);
}

static void print_predictions(const struct gv_report_prefill_model_list *models, size_t count_max)
{
    for (size_t i = 0; i < models->count && i < count_max; i++) {
        const struct gv_report_prefill_model *model = &models->items[i];
        print_line(stdout,
                   "%s: %s cached; with 1.5, 2 and 4 times the KV memory it would be %s, %s and %s",
                   model->model, cached_share(&model->sums).text, hits_with(model, "1.5").text,
                   hits_with(model, "2").text, hits_with(model, "4").text);
    }
}

static void print_legend(const struct gv_report_prefill_model_list *models)
{
    uint64_t unreported = 0;
    uint64_t all = 0;
    GV_EACH (model, *models) {
        unreported += unreported_tokens(&model->sums);
        all += model->sums.prompt_tokens;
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
                                  struct overview *overview)
{
    json_t *json = MEMBER(overview->json, overview, prefill);
    const struct gv_report_prefill *prefill = &overview->report.prefill;
    const struct gv_report_prefill_model_list *models = &prefill->models;
    size_t count = prefill->senders.count;
    bool is_cut = prefill->has_more_senders;
    struct selection selection = context->selection;
    struct table table;
    if (selection.limit == 0 && !context->wide && !context->json && context->headers) {
        selection.limit = SENDER_ROWS;
    }
    list_senders(&table, &prefill->senders);
    bool is_valid = selection_apply(&selection, &table, MEMBER(json, prefill, senders));
    struct gv_report_prefill_sender_list selected = DECODE(prefill, json).senders;
    static const char *const internals[] = {"CAUSE", NULL};
    table_drop_unless(&table, context->wide, internals);
    table_drop_if_empty(&table, "LOADED");
    if (is_valid && context->json) {
        print_json(json_incref(json));
    } else if (is_valid && !context->headers) {
        table_print(&table, false);
    } else if (is_valid && count == 0) {
        print_line(stdout, "no engine has served a prompt in the last %s", window->words);
    } else if (is_valid) {
        print_findings(&selected, context->wide ? count : ADVICE_LINES);
        print_predictions(models, context->wide ? SIZE_MAX : ADVICE_LINES);
        putchar('\n');
        print_models(context, models);
        table_print(&table, true);
        putchar('\n');
        print_legend(models);
        print_line(stdout,
                   "%zu of %s%zu senders in the last %s; NEW to PARTIAL are shares of the "
                   "COMPUTED tokens",
                   selected.count, is_cut ? "at least " : "",
                   is_cut ? (size_t)prefill->sender_count : count, window->words);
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
static void print_waiting(const struct gv_report_group_list *groups)
{
    uint64_t count = 0;
    GV_EACH (group, *groups) {
        count += group->queued.value;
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

static size_t count_live_nodes(const struct gv_report_overview *overview)
{
    size_t count = 0;
    GV_EACH (node, overview->nodes) {
        count += strcmp(node->state, "dead") != 0;
    }
    return count;
}

/* A pattern for the names that contain `text`. */
static const char *pattern_containing(const char *text)
{
    char *escaped = new_array(2 * strlen(text) + 1, 1);
    for (char *to = escaped; *text != '\0'; text++) {
        if (strchr("*?[\\", *text) != NULL) {
            *to++ = '\\';
        }
        *to++ = *text;
    }
    const char *pattern = gv_report_print(scratch, "*%s*", escaped);
    free(escaped);
    return pattern;
}

/* The pattern of the filter that is likely to name the fewest senders. Nodes keep these when they
 * cut their lists. "": no filter looks for a name. */
static const char *sought_sender(const struct selection *selection)
{
    static const char *const starts[] = {"SENDER=", "KEY=", NULL, "CLIENT=", "MODEL="};
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        for (size_t j = 0; j < selection->filter_count; j++) {
            const char *filter = selection->filters[j];
            if (starts[i] == NULL && strchr(filter, '=') == NULL) {
                return pattern_containing(filter);
            }
            if (starts[i] != NULL && strncasecmp(filter, starts[i], strlen(starts[i])) == 0) {
                return filter + strlen(starts[i]);
            }
        }
    }
    return "";
}

enum outcome cache_command(const struct context *context)
{
    const struct window *window = find_window(context);
    if (window == NULL) {
        print_error("cache looks back for 1m, 10m or 1h; choose a sender with --filter");
        return OUTCOME_USAGE;
    }
    enum outcome outcome = OUTCOME_OK;
    const char *sought = sought_sender(&context->selection);
    char *path =
        request_path_with(window->path, "prefill_sender", sought[0] != '\0' ? sought : NULL);
    struct overview overview = overview_of(ask_one(context, path, gv_slice_of(NULL, 0), &outcome));
    free(path);
    size_t counted = overview.report.prefill.node_count;
    size_t live = count_live_nodes(&overview.report);
    if (counted > 0) {
        outcome = print_prefill(context, window, &overview);
    }
    if (outcome == OUTCOME_OK && !context->json && context->headers) {
        print_waiting(&overview.report.groups);
    }
    if (outcome == OUTCOME_OK && counted < live) {
        print_error("only %zu of %zu nodes are counted; the others did not respond to node %s, "
                    "or have --prefill-history-bytes 0",
                    counted, live, overview.report.node);
        outcome = OUTCOME_PARTIAL;
    }
    return outcome;
}
