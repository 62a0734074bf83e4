/* attainment_table.c - see attainment_table.h. */
#include "vinectl/attainment_table.h"

#include "vinectl/overview.h"

#include <math.h>
#include <string.h>

#define MODEL_ROWS  5 /* without -o wide, as the next */
#define TENANT_ROWS 3

/* `figures` are those of `model`, or of one of its tenants. */
static void add_row(struct table *table, const json_t *model, const json_t *figures)
{
    bool is_clients = strcmp(text_of(model, "source"), "client") == 0;
    char share[32];
    /* It is rounded down, so that 100% means that there was no miss. */
    (void)snprintf(share, sizeof share, "%s%.1f%%", number_of(figures, "unknown") > 0 ? "<=" : "",
                   floor(1000 * json_number_value(json_object_get(figures, "share"))) / 10);
    table_text(table, text_of(model, "model"));
    table_text(table, figures == model ? "(all)" : text_of(figures, "tenant"));
    table_text(table, is_clients ? "header" : figure(figures, "target_ms", UNIT_MS).text);
    table_text(table, share);
    table_number(table, number_of(figures, "requests"));
    table_number(table, number_of(figures, "missed"));
    table_number(table, number_of(figures, "unknown"));
}

void attainment_table_print(const struct context *context, const json_t *overview)
{
    static const char *const names[] = {"TTFT TARGET OF", "TENANT",  "#TARGET",  "#ATTAINED",
                                        "#REQUESTS",      "#MISSED", "#UNKNOWN", NULL};
    const json_t *models = json_object_get(overview, "attainment");
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < json_array_size(models) && (context->wide || i < MODEL_ROWS); i++) {
        const json_t *model = json_array_get(models, i);
        const json_t *tenants = json_object_get(model, "tenants");
        if (json_array_size(tenants) != 1) {
            add_row(&table, model, model);
        }
        for (size_t j = 0; j < json_array_size(tenants) && (context->wide || j < TENANT_ROWS);
             j++) {
            add_row(&table, model, json_array_get(tenants, j));
        }
    }
    overview_print_table(context, &table);
}
