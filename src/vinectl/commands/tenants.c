/*
 * tenants.c - vinectl tenants: what each tenant has used, added up over all nodes; or what one
 * tenant has used of each model and with each key.
 */
#include "vinectl/ask.h"
#include "vinectl/request.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <stdlib.h>
#include <string.h>

static const char *const counts[] = {"requests",      "limited",       "prompt_tokens",
                                     "cached_tokens", "output_tokens", "estimated_tokens",
                                     "tokens_per_min"};

static void add_row(json_t *sums, const json_t *row, const char *column)
{
    const char *name = text_of(row, column);
    json_t *sum = json_object_get(sums, name);
    if (sum == NULL) {
        sum = json_pack("{s:s}", column, name);
        json_object_set_new(sums, name, sum);
    }
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        uint64_t total = number_of(sum, counts[i]) + number_of(row, counts[i]);
        json_object_set_new(sum, counts[i], json_integer((json_int_t)total));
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

static uint64_t tokens_of(const void *row)
{
    const json_t *json = *(json_t *const *)row;
    return number_of(json, "prompt_tokens") + number_of(json, "output_tokens");
}

static int by_tokens(const void *a, const void *b)
{
    return (tokens_of(a) < tokens_of(b)) - (tokens_of(a) > tokens_of(b));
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
    json_t **rows = new_array(json_object_size(sums) + 1, sizeof *rows);
    size_t count = 0;
    const char *name;
    json_object_foreach(sums, name, row)
    {
        rows[count++] = row;
    }
    qsort(rows, count, sizeof *rows, by_tokens);
    json_t *sorted = json_array();
    for (size_t i = 0; i < count; i++) {
        json_array_append(sorted, rows[i]);
    }
    free(rows);
    json_decref(sums);
    return sorted;
}

static void print_rows(const struct context *context, const json_t *rows, const char *title,
                       const char *column)
{
    bool has_limits = strcmp(column, "tenant") == 0;
    const char *const names[] = {
        title,     "#REQUESTS",  "#LIMITED",    "#PROMPT", "#CACHED",
        "#OUTPUT", "#ESTIMATED", "#TOKENS/MIN", "#IDLE",   has_limits ? "#LIMIT/MIN" : NULL,
        "#LEFT",   NULL};
    struct table table;
    size_t at;
    json_t *row;
    table_init(&table, names);
    json_array_foreach(rows, at, row)
    {
        table_text(&table, text_of(row, column));
        for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
            table_number(&table, number_of(row, counts[i]));
        }
        table_age(&table, number_of(row, "idle_s"));
        if (json_object_get(row, "token_limit") != NULL) {
            table_number(&table, number_of(row, "token_limit"));
            table_number(&table, number_of(row, "tokens_left"));
        } else if (has_limits) {
            table_text(&table, "-");
            table_text(&table, "-");
        }
    }
    table_print(&table, context->headers);
    table_deinit(&table);
}

/* A new array of the names of the nodes whose version does not count usage. */
static json_t *older_nodes(const struct answers *answers)
{
    json_t *older = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *json = answers->items[i].json;
        if (json != NULL && json_object_get(json, "models") == NULL) {
            json_array_append_new(older, json_string(answers->items[i].node));
        }
    }
    return older;
}

static void print_sums(const struct context *context, const struct answers *answers,
                       const json_t *sums)
{
    const json_t *older = json_object_get(sums, "older");
    if (context->arg_count == 0) {
        print_rows(context, json_object_get(sums, "tenants"), "TENANT", "tenant");
    } else {
        print_rows(context, json_object_get(sums, "models"), "MODEL", "model");
        print_rows(context, json_object_get(sums, "keys"), "KEY", "key");
    }
    char *names = join_texts(older, SIZE_MAX);
    print_verdict_line(answers, "%susage at %zu nodes, since each was started%s%s",
                       answers->silent + json_array_size(older) > 0 ? "PARTIAL: " : "",
                       answers->answered - json_array_size(older),
                       names[0] != '\0' ? "; too old to count it: " : "", names);
    free(names);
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
    ask_each(context, (struct question){.path = path, .is_recent = true}, &answers);
    free(path);
    json_t *sums = json_pack("{s:o, s:o}", "tenants", add_up(&answers, "models", "tenant"), "older",
                             older_nodes(&answers));
    if (context->arg_count > 0) {
        json_object_set_new(sums, "models", add_up(&answers, "models", "model"));
        json_object_set_new(sums, "keys", add_up(&answers, "keys", "key"));
    }
    if (context->json) {
        print_verdict_json(&answers, json_incref(sums));
    } else {
        print_sums(context, &answers, sums);
    }
    json_decref(sums);
    outcome = answers_outcome(&answers, true);
    answers_deinit(&answers);
    return outcome;
}
