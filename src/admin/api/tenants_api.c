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
    const char *tenant;                   /* "": all */
    const char *column;                   /* the member for the name of a row */
    const struct gv_proxy_shared *limits; /* NULL: the rows do not tell them */
    json_t *rows;
};

static void add_row(void *owner, const struct gv_usage_totals_row *row)
{
    const struct listing *listing = owner;
    if (listing->tenant[0] != '\0' && strcmp(listing->tenant, row->tenant) != 0) {
        return;
    }
    json_t *json = gv_spending_of_row(row);
    json_object_set_new(json, "tenant", json_string(row->tenant));
    json_object_set_new(json, listing->column, json_string(row->name));
    json_object_set_new(json, "idle_s", json_integer((json_int_t)(row->idle_ms / 1000)));
    if (listing->limits != NULL) {
        gv_spending_set_limit(json, listing->limits, row->tenant);
        const struct gv_provider_model *model =
            gv_providers_find_model(listing->limits->config->providers, gv_slice_text(row->name));
        if (model != NULL) {
            json_object_set_new(json, "provider", json_string(model->provider->name));
        }
    }
    json_array_append_new(listing->rows, json);
}

static void set_tokens(json_t *json, const char *name, uint64_t tokens)
{
    json_object_set_new(json, name, json_integer((json_int_t)tokens));
}

/* Unlike the rows of tenants, these hold for the whole cluster. */
static json_t *provider_rows(const struct gv_proxy_shared *shared)
{
    const struct gv_providers *providers = shared->config->providers;
    json_t *rows = json_array();
    for (uint32_t i = 0; providers != NULL && i < providers->count; i++) {
        const struct gv_provider *provider = providers->list[i];
        struct gv_token_limit account = gv_provider_account(provider);
        json_t *row = json_pack("{s:s}", "provider", provider->name);
        set_tokens(row, "tokens_today",
                   gv_daily_tokens_sum(shared->daily_tokens, account.id, gv_clock_wall_ms()));
        if (provider->tokens_per_day > 0) {
            set_tokens(row, "daily_token_limit", provider->tokens_per_day);
        }
        if (provider->tokens_per_minute > 0) {
            set_tokens(row, "token_limit", provider->tokens_per_minute);
            set_tokens(row, "tokens_left",
                       (uint64_t)gv_token_limiter_left(shared->token_limiter, &account));
        }
        json_array_append_new(rows, row);
    }
    return rows;
}

void gv_tenants_api_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    char tenant[1024] = "";
    (void)gv_request_parameter(request, "tenant", tenant, sizeof tenant);
    uint64_t now_ms = gv_clock_us() / 1000;
    struct listing models = {
        .tenant = tenant, .column = "model", .limits = parts->shared, .rows = json_array()};
    struct listing keys = {.tenant = tenant, .column = "key", .rows = json_array()};
    gv_usage_totals_each(GV_USAGE_TOTALS_MODELS, now_ms, add_row, &models);
    if (tenant[0] != '\0') {
        gv_usage_totals_each(GV_USAGE_TOTALS_KEYS, now_ms, add_row, &keys);
    }
    gv_response_json(response, 200,
                     json_pack("{s:s, s:o, s:o, s:o}", "node", parts->shared->node_name, "models",
                               models.rows, "keys", keys.rows, "providers",
                               provider_rows(parts->shared)));
}
