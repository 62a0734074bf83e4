/* attainment_table.c - see attainment_table.h. */
#include "vinectl/attainment_table.h"

#include "vinectl/overview.h"

#include <math.h>
#include <string.h>

#define MODEL_ROWS  5 /* without -o wide, as the next */
#define TENANT_ROWS 3

/* `figures` are those of `model`, or of one of its tenants. */
static void add_row(struct table *table, const struct gv_report_attainment *model,
                    const char *tenant, const struct gv_report_attained *figures)
{
    char share[32];
    /* It is rounded down, so that 100% means that there was no miss. */
    (void)snprintf(share, sizeof share, "%s%.1f%%", figures->unknown > 0 ? "<=" : "",
                   floor(1000 * figures->share) / 10);
    table_text(table, model->model);
    table_text(table, tenant);
    table_text(table, strcmp(model->source, "client") == 0 ? "header"
                                                           : FIGURE(attained, figures, target_ms));
    table_text(table, share);
    table_number(table, figures->requests);
    table_number(table, figures->missed);
    table_number(table, figures->unknown);
}

void attainment_table_print(const struct context *context,
                            const struct gv_report_overview *overview)
{
    static const char *const names[] = {"TTFT TARGET OF", "TENANT",  "#TARGET",  "#ATTAINED",
                                        "#REQUESTS",      "#MISSED", "#UNKNOWN", NULL};
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < overview->attainment.count && (context->wide || i < MODEL_ROWS); i++) {
        const struct gv_report_attainment *model = &overview->attainment.items[i];
        if (model->tenants.count != 1) {
            add_row(&table, model, "(all)", &model->figures);
        }
        for (size_t j = 0; j < model->tenants.count && (context->wide || j < TENANT_ROWS); j++) {
            add_row(&table, model, model->tenants.items[j].tenant,
                    &model->tenants.items[j].figures);
        }
    }
    overview_print_table(context, &table);
}
