/* spending.c - see spending.h. */
#include "admin/dashboard/spending.h"

#include "grapevine/config/limit_rules.h"

#include <string.h>

struct gv_report_spending gv_spending_of_row(const struct gv_usage_totals_row *row)
{
    return (struct gv_report_spending){.requests = row->counts[GV_USAGE_TOTALS_REQUESTS],
                                       .limited = row->counts[GV_USAGE_TOTALS_LIMITED],
                                       .prompt_tokens = row->counts[GV_USAGE_TOTALS_PROMPT],
                                       .cached_tokens = row->counts[GV_USAGE_TOTALS_CACHED],
                                       .output_tokens = row->counts[GV_USAGE_TOTALS_OUTPUT],
                                       .estimated_tokens = row->counts[GV_USAGE_TOTALS_ESTIMATED],
                                       .unreported_tokens = row->counts[GV_USAGE_TOTALS_UNREPORTED],
                                       .tokens_per_min = row->tokens_per_min};
}

static bool is_heavier(const void *first, const void *second)
{
    const struct gv_report_spender *a = first;
    const struct gv_report_spender *b = second;
    if (a->spending.tokens_per_min != b->spending.tokens_per_min) {
        return a->spending.tokens_per_min > b->spending.tokens_per_min;
    }
    if (a->spending.prompt_tokens != b->spending.prompt_tokens) {
        return a->spending.prompt_tokens > b->spending.prompt_tokens;
    }
    return strcmp(a->name, b->name) < 0;
}

static struct gv_report_spender_list heaviest_of(struct gv_report_memory *memory,
                                                 const struct gv_report_spender_list *all,
                                                 size_t count_max)
{
    struct gv_report_spender_list heaviest = {};
    GV_EACH (spender, *all) {
        GV_REPORT_INSERT(memory, &heaviest, spender, is_heavier, count_max);
    }
    return heaviest;
}

struct rows {
    struct gv_report_memory *memory;
    struct gv_report_spenders spenders; /* one for each model of a tenant */
};

static void add_row(void *owner, const struct gv_usage_totals_row *row)
{
    struct rows *rows = owner;
    const struct gv_report_spender spender = {row->tenant, gv_spending_of_row(row)};
    GV_REPORT_APPEND(rows->memory, &rows->spenders.all, &spender);
}

struct gv_report_spender_list gv_spending_report(struct gv_report_memory *memory, uint64_t now_ms)
{
    struct rows rows = {.memory = memory};
    gv_usage_totals_each(GV_USAGE_TOTALS_MODELS, now_ms, add_row, &rows);
    const struct gv_report_spenders_list one = {.items = &rows.spenders, .count = 1};
    struct gv_report_spenders tenants = GV_REPORT_MERGE(memory, spenders, &one);
    return heaviest_of(memory, &tenants.all, GV_SPENDING_REPORTED);
}

/* The names (other) and (none) in the usage totals are not tenants, and have no limit. */
struct gv_report_token_limit gv_spending_limit(const struct gv_proxy_shared *shared,
                                               const char *tenant)
{
    struct gv_token_limit limit;
    if (strcmp(tenant, GV_USAGE_TOTALS_OTHER) == 0 ||
        strcmp(tenant, GV_USAGE_TOTALS_NO_TENANT) == 0 ||
        !gv_limit_rules_tokens(shared->config, gv_slice_text(tenant), &limit)) {
        return (struct gv_report_token_limit){};
    }
    return (struct gv_report_token_limit){
        .token_limit = gv_known_count((uint64_t)limit.most),
        .tokens_left =
            gv_known_count((uint64_t)gv_token_limiter_left(shared->token_limiter, &limit))};
}

void gv_spending_describe(struct gv_report_memory *memory,
                          const struct gv_report_spender_list *sums,
                          const struct gv_proxy_shared *shared, struct gv_report_overview *overview)
{
    struct gv_report_spender_list heaviest = heaviest_of(memory, sums, GV_SPENDING_SHOWN);
    GV_EACH (spender, heaviest) {
        const struct gv_report_tenant tenant = {.name = spender->name,
                                                .spending = spender->spending,
                                                .limit = gv_spending_limit(shared, spender->name)};
        GV_REPORT_APPEND(memory, &overview->tenants, &tenant);
    }
    overview->has_more_tenants = sums->count > GV_SPENDING_SHOWN;
}
