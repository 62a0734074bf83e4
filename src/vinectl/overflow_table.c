/* overflow_table.c - see overflow_table.h. */
#include "vinectl/overflow_table.h"

#include "vinectl/overview.h"

#include <inttypes.h>
#include <string.h>

#define ROWS 5 /* of each table, without -o wide */

static void add_pair(struct table *table, const json_t *pair)
{
    const json_t *reasons = json_object_get(pair, "reasons");
    bool has_left = strcmp(text_of(pair, "model"), text_of(pair, "served_by")) != 0;
    uint64_t prompt_tokens = number_of(pair, "prompt_tokens");
    uint64_t unreported = number_of(pair, "unreported_tokens");
    char why[256] = "";
    char cached[32] = "-";
    for (size_t i = 0; i < json_array_size(reasons); i++) {
        const json_t *reason = json_array_get(reasons, i);
        size_t len = strlen(why);
        (void)snprintf(why + len, sizeof why - len, "%s%" PRIu64 " %s", i > 0 ? ", " : "",
                       number_of(reason, "requests"), text_of(reason, "reason"));
    }
    if (prompt_tokens > unreported) {
        (void)snprintf(cached, sizeof cached, "%s%.0f%%", unreported > 0 ? "~" : "",
                       100 * (double)number_of(pair, "cached_tokens") /
                           (double)(prompt_tokens - unreported));
    }
    table_text(table, text_of(pair, "model"));
    table_text(table, has_left ? text_of(pair, "served_by") : "no fallback");
    table_text(table, has_left ? figure(pair, "prompt_tokens", UNIT_AMOUNT).text : "-");
    table_text(table, cached);
    table_text(table, why);
}

static void print_providers(const struct context *context, const json_t *providers)
{
    static const char *const names[] = {"PROVIDER", "MODEL", "STATE", "#LOAD", NULL};
    struct table table;
    size_t count = 0;
    table_init(&table, names);
    for (size_t i = 0; i < json_array_size(providers); i++) {
        const json_t *provider = json_array_get(providers, i);
        const json_t *models = json_object_get(provider, "models");
        for (size_t j = 0; j < json_array_size(models) && (context->wide || count < ROWS); j++) {
            const json_t *model = json_array_get(models, j);
            table_text(&table, text_of(provider, "name"));
            table_text(&table, text_of(model, "name"));
            table_text(&table, text_of(model, "state"));
            table_number(&table, number_of(model, "in_flight"));
            count += 1;
        }
    }
    overview_print_table(context, &table);
}

void overflow_table_print(const struct context *context, const json_t *overview)
{
    static const char *const names[] = {
        "OVERFLOW OF", "WENT TO", "#PROMPT", "#CACHED", "REQUESTS SINCE THE START", NULL};
    const json_t *pairs = json_object_get(overview, "overflow");
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < json_array_size(pairs) && (context->wide || i < ROWS); i++) {
        add_pair(&table, json_array_get(pairs, i));
    }
    overview_print_table(context, &table);
    print_providers(context, json_object_get(overview, "providers"));
}
