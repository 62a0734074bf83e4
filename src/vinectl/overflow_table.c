/* overflow_table.c - see overflow_table.h. */
#include "vinectl/overflow_table.h"

#include "vinectl/overview.h"

#include <inttypes.h>
#include <string.h>

#define ROWS 5 /* of each table, without -o wide */

static void add_pair(struct table *table, const struct gv_report_overflow *pair)
{
    bool has_left = strcmp(pair->model, pair->served_by) != 0;
    char why[256] = "";
    char cached[32] = "-";
    GV_EACH (reason, pair->reasons) {
        size_t len = strlen(why);
        (void)snprintf(why + len, sizeof why - len, "%s%" PRIu64 " %s", len > 0 ? ", " : "",
                       reason->requests, reason->reason);
    }
    if (pair->prompt_tokens > pair->unreported_tokens) {
        (void)snprintf(cached, sizeof cached, "%s%.0f%%", pair->unreported_tokens > 0 ? "~" : "",
                       100 * (double)pair->cached_tokens /
                           (double)(pair->prompt_tokens - pair->unreported_tokens));
    }
    table_text(table, pair->model);
    table_text(table, has_left ? pair->served_by : "no fallback");
    table_text(table, has_left ? FIGURE(overflow, pair, prompt_tokens) : "-");
    table_text(table, cached);
    table_text(table, why);
}

static void print_providers(const struct context *context,
                            const struct gv_report_provider_list *providers)
{
    static const char *const names[] = {"PROVIDER", "MODEL", "STATE", "#LOAD", NULL};
    struct table table;
    size_t count = 0;
    table_init(&table, names);
    GV_EACH (provider, *providers) {
        GV_EACH (model, provider->models) {
            if (context->wide || count++ < ROWS) {
                table_text(&table, provider->name);
                table_text(&table, model->name);
                table_text(&table, model->state);
                table_number(&table, model->in_flight);
            }
        }
    }
    overview_print_table(context, &table);
}

void overflow_table_print(const struct context *context, const struct gv_report_overview *overview)
{
    static const char *const names[] = {
        "OVERFLOW OF", "WENT TO", "#PROMPT", "#CACHED", "REQUESTS SINCE THE START", NULL};
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < overview->overflow.count && (context->wide || i < ROWS); i++) {
        add_pair(&table, &overview->overflow.items[i]);
    }
    overview_print_table(context, &table);
    print_providers(context, &overview->providers);
}
