/*
 * tenants_api.c - GET /grapevine/v1/tenants, what tenants have used at this node, by model. With
 * ?tenant=NAME it is what one tenant has used, by model and by key. It also tells what is left of
 * the limits of providers.
 */
#include "admin/admin_internal.h"
#include "admin/dashboard/spending.h"
#include "grapevine/net/loop.h"
#include "grapevine/proxy/access/provider_accounts.h"
#include "grapevine/routing/tenants/daily_tokens.h"

#include <string.h>

struct listing {
    struct gv_report_memory memory;
    struct gv_report_usage usage;
    const struct gv_proxy_shared *shared;
    const char *tenant; /* "": all */
};

static void add_model(void *owner, const struct gv_usage_totals_row *row)
{
    struct listing *listing = owner;
    if (listing->tenant[0] != '\0' && strcmp(listing->tenant, row->tenant) != 0) {
        return;
    }
    const struct gv_provider_model *model =
        gv_providers_find_model(listing->shared->config->providers, gv_slice_text(row->name));
    const struct gv_report_model_usage usage = {
        .spending = gv_spending_of_row(row),
        .tenant = row->tenant,
        .model = row->name,
        .idle_s = row->idle_ms / 1000,
        .limit = gv_spending_limit(listing->shared, row->tenant),
        .provider = model != nullptr ? model->provider->name : nullptr};
    GV_REPORT_APPEND(&listing->memory, &listing->usage.models, &usage);
}

static void add_key(void *owner, const struct gv_usage_totals_row *row)
{
    struct listing *listing = owner;
    const struct gv_report_key_usage usage = {.spending = gv_spending_of_row(row),
                                              .tenant = row->tenant,
                                              .key = row->name,
                                              .idle_s = row->idle_ms / 1000};
    if (strcmp(listing->tenant, row->tenant) == 0) {
        GV_REPORT_APPEND(&listing->memory, &listing->usage.keys, &usage);
    }
}

/* Unlike the rows of tenants, these hold for the whole cluster. */
static void add_providers(struct listing *listing)
{
    const struct gv_proxy_shared *shared = listing->shared;
    const struct gv_providers *providers = shared->config->providers;
    for (uint32_t i = 0; providers != NULL && i < providers->count; i++) {
        const struct gv_provider *provider = providers->list[i];
        struct gv_token_limit account = gv_provider_account(provider);
        struct gv_report_provider_usage usage = {
            .provider = provider->name,
            .tokens_today =
                gv_daily_tokens_sum(shared->daily_tokens, account.id, gv_clock_wall_ms()),
            .daily_token_limit = {provider->tokens_per_day, provider->tokens_per_day > 0}};
        if (provider->tokens_per_minute > 0) {
            usage.token_limit = gv_known_count(provider->tokens_per_minute);
            usage.tokens_left =
                gv_known_count((uint64_t)gv_token_limiter_left(shared->token_limiter, &account));
        }
        GV_REPORT_APPEND(&listing->memory, &listing->usage.providers, &usage);
    }
}

void gv_tenants_api_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    char tenant[1024] = "";
    (void)gv_request_parameter(request, "tenant", tenant, sizeof tenant);
    uint64_t now_ms = gv_clock_us() / 1000;
    struct listing listing = {
        .usage.node = parts->shared->node_name, .shared = parts->shared, .tenant = tenant};
    gv_report_memory_init(&listing.memory);
    gv_usage_totals_each(GV_USAGE_TOTALS_MODELS, now_ms, add_model, &listing);
    if (tenant[0] != '\0') {
        gv_usage_totals_each(GV_USAGE_TOTALS_KEYS, now_ms, add_key, &listing);
    }
    add_providers(&listing);
    gv_response_json(response, 200, GV_REPORT_ENCODE(&listing.memory, usage, &listing.usage));
    gv_report_memory_deinit(&listing.memory);
}
