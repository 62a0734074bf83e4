/*
 * tenants.c - vinectl tenants: what each tenant has used, added up over all nodes; or what one
 * tenant has used of each model and with each key. With providers, it shows what went to them.
 */
#include "grapevine/base/text.h"
#include "vinectl/ask.h"
#include "vinectl/request.h"
#include "vinectl/selection.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const counts[] = {"requests",      "limited",       "prompt_tokens",
                                     "cached_tokens", "output_tokens", "estimated_tokens",
                                     "tokens_per_min"};

static void add_number(json_t *sum, const char *name, uint64_t number)
{
    uint64_t total = number_of(sum, name) + number;
    json_object_set_new(sum, name, json_integer((json_int_t)total));
}

/* Add the counts of `row` to the sum for its value of `column`, and return that sum. */
static json_t *add_counts(json_t *sums, const json_t *row, const char *column)
{
    const char *name = text_of(row, column);
    json_t *sum = json_object_get(sums, name);
    if (sum == NULL) {
        sum = json_pack("{s:s}", column, name);
        json_object_set_new(sums, name, sum);
    }
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        add_number(sum, counts[i], number_of(row, counts[i]));
    }
    add_number(sum, "unreported_tokens", number_of(row, "unreported_tokens"));
    return sum;
}

static void add_row(json_t *sums, const json_t *row, const char *column)
{
    json_t *sum = add_counts(sums, row, column);
    if (json_object_get(row, "provider") != NULL) {
        add_number(sum, "provider_tokens",
                   number_of(row, "prompt_tokens") + number_of(row, "output_tokens"));
    }
    if (strcmp(column, "tenant") == 0 && json_object_get(row, "token_limit") != NULL) {
        json_object_set(sum, "token_limit", json_object_get(row, "token_limit"));
        json_object_set(sum, "tokens_left", json_object_get(row, "tokens_left"));
    }
    if (json_object_get(sum, "idle_s") == NULL ||
        number_of(row, "idle_s") < number_of(sum, "idle_s")) {
        json_object_set_new(sum, "idle_s", json_integer((json_int_t)number_of(row, "idle_s")));
    }
}

struct ranked {
    const char *name;
    uint64_t tokens;
    json_t *row;
};

static int heaviest_first(const void *left, const void *right)
{
    const struct ranked *a = left, *b = right;
    int order = (a->tokens < b->tokens) - (a->tokens > b->tokens);
    return order != 0 ? order : gv_text_compare_natural(a->name, b->name);
}

/* A new array: the rows in `member` of all nodes, added up by `column`, the heaviest first. */
static json_t *add_up(const struct answers *answers, const char *member, const char *column)
{
    json_t *sums = json_object();
    json_t *row;
    for (size_t i = 0; i < answers->count; i++) {
        size_t at;
        json_array_foreach(json_object_get(answers->items[i].json, member), at, row)
        {
            add_row(sums, row, column);
        }
    }
    struct ranked *rows = new_array(json_object_size(sums), sizeof *rows);
    size_t count = 0;
    const char *name;
    json_object_foreach(sums, name, row)
    {
        uint64_t tokens = number_of(row, "prompt_tokens") + number_of(row, "output_tokens");
        rows[count++] = (struct ranked){.name = name, .tokens = tokens, .row = row};
    }
    qsort(rows, count, sizeof *rows, heaviest_first);
    json_t *sorted = json_array();
    for (size_t i = 0; i < count; i++) {
        json_array_append(sorted, rows[i].row);
    }
    free(rows);
    json_decref(sums);
    return sorted;
}

/* Each node tells the limits of the whole cluster. The one that knows of most tokens is believed.
 */
static void add_providers_of_node(json_t *sums, const json_t *answer)
{
    size_t at;
    json_t *row;
    json_array_foreach(json_object_get(answer, "providers"), at, row)
    {
        json_t *sum = add_counts(sums, row, "provider");
        if (number_of(row, "tokens_today") >= number_of(sum, "tokens_today")) {
            json_object_update(sum, row);
        }
    }
    json_array_foreach(json_object_get(answer, "models"), at, row)
    {
        if (json_object_get(row, "provider") != NULL) {
            (void)add_counts(sums, row, "provider");
        }
    }
}

/* A new array with a row for each provider. */
static json_t *add_up_providers(const struct answers *answers)
{
    json_t *sums = json_object();
    json_t *rows = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        add_providers_of_node(sums, answers->items[i].json);
    }
    const char *name;
    json_t *row;
    json_object_foreach(sums, name, row)
    {
        json_array_append(rows, row);
    }
    json_decref(sums);
    return rows;
}

static void add_optional_cell(struct table *table, const json_t *row, const char *member)
{
    if (json_object_get(row, member) != NULL) {
        table_number(table, number_of(row, member));
    } else {
        table_text(table, "-");
    }
}

static void print_providers(const json_t *rows)
{
    static const char *const names[] = {"PROVIDER",   "#REQUESTS",  "#PROMPT", "#CACHED",
                                        "#OUTPUT",    "#LIMIT/MIN", "#LEFT",   "#TODAY",
                                        "#LIMIT/DAY", NULL};
    static const char *const members[] = {"requests",      "prompt_tokens",    "cached_tokens",
                                          "output_tokens", "token_limit",      "tokens_left",
                                          "tokens_today",  "daily_token_limit"};
    struct table table;
    size_t at;
    json_t *row;
    table_init(&table, names);
    json_array_foreach(rows, at, row)
    {
        table_text(&table, text_of(row, "provider"));
        for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
            add_optional_cell(&table, row, members[i]);
        }
    }
    fputs("\n", stdout);
    table_print(&table, true);
    table_deinit(&table);
}

/* A member of the result, and its table. */
struct list {
    const char *member, *source, *column, *title;
};

static const struct list lists[] = {{"tenants", "models", "tenant", "TENANT"},
                                    {"models", "models", "model", "MODEL"},
                                    {"keys", "keys", "key", "KEY"}};
#define LIST_COUNT (sizeof lists / sizeof lists[0])

static void fill_table(struct table *table, const struct list *list, const json_t *rows,
                       bool has_providers)
{
    static const char *const optional[] = {"ESTIMATED", "CACHED", "LEFT", NULL};
    bool has_limits = list == &lists[0];
    const char *const names[] = {list->title,  "#REQUESTS",
                                 "#LIMITED",   "#PROMPT",
                                 "#CACHED",    "#OUTPUT",
                                 "#ESTIMATED", "#TOKENS/MIN",
                                 "#IDLE",      has_limits ? "#LIMIT/MIN" : NULL,
                                 "#LEFT",      has_providers ? "#PROVIDERS" : NULL,
                                 NULL};
    size_t at;
    json_t *row;
    table_init(table, names);
    table->optional = optional;
    json_array_foreach(rows, at, row)
    {
        table_text(table, text_of(row, list->column));
        for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
            table_number(table, number_of(row, counts[i]));
        }
        table_age(table, number_of(row, "idle_s"));
        if (has_limits) {
            add_optional_cell(table, row, "token_limit");
            add_optional_cell(table, row, "tokens_left");
        }
        if (has_limits && has_providers) {
            table_number(table, number_of(row, "provider_tokens"));
        }
    }
}

/* This goes to stderr, so that no script takes it for a row. */
static void print_unreported(const json_t *tenants)
{
    uint64_t tokens = 0;
    for (size_t i = 0; i < json_array_size(tenants); i++) {
        tokens += number_of(json_array_get(tenants, i), "unreported_tokens");
    }
    if (tokens > 0) {
        print_error("CACHED is a lower bound: engines did not report the hits of %" PRIu64
                    " prompt tokens",
                    tokens);
    }
}

/* The selection is of the last table: the tenants, or the keys of one. */
static enum outcome show(const struct context *context, const struct answers *answers)
{
    size_t count = context->arg_count > 0 ? LIST_COUNT : 1;
    struct table tables[LIST_COUNT];
    json_t *providers = add_up_providers(answers);
    bool has_providers = json_array_size(providers) > 0;
    json_t *sums = json_pack("{s:o}", "providers", providers);
    json_t *rows = NULL;
    for (size_t i = 0; i < count; i++) {
        rows = add_up(answers, lists[i].source, lists[i].column);
        json_object_set_new(sums, lists[i].member, rows);
        fill_table(&tables[i], &lists[i], rows, has_providers);
    }
    bool is_good = selection_apply(&context->selection, &tables[count - 1], rows);
    if (is_good && context->json) {
        print_verdict_json(answers, json_incref(sums));
    } else if (is_good) {
        for (size_t i = 0; i < count; i++) {
            fputs(i > 0 ? "\n" : "", stdout);
            table_print(&tables[i], context->headers);
        }
        if (has_providers && context->headers) { /* a script would take its rows for tenants */
            print_providers(providers);
        }
        if (context->headers) {
            print_unreported(json_object_get(sums, "tenants"));
        }
        print_verdict_line(answers, "%susage at %zu nodes, since each was started",
                           answers->silent > 0 ? "PARTIAL: " : "", answers->answered);
    }
    for (size_t i = 0; i < count; i++) {
        table_deinit(&tables[i]);
    }
    json_decref(sums);
    return is_good ? answers_outcome(answers, true) : OUTCOME_USAGE;
}

enum outcome tenants_command(const struct context *context)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (context->arg_count > 1) {
        print_error("tenants takes the name of one tenant at most");
        return OUTCOME_USAGE;
    }
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    char *path = request_path_with("/grapevine/v1/tenants", "tenant",
                                   context->arg_count > 0 ? context->args[0] : NULL);
    ask_each(context, (struct question){.path = path}, &answers);
    free(path);
    outcome = show(context, &answers);
    answers_deinit(&answers);
    return outcome;
}
