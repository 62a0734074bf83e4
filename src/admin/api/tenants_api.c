/*
 * tenants_api.c - GET /grapevine/v1/tenants, what tenants have used at this node, by model. With
 * ?tenant=NAME it is what one tenant has used, by model and by key.
 */
#include "admin/admin_internal.h"
#include "grapevine/config/limit_rules.h"
#include "grapevine/net/loop.h"
#include "grapevine/proxy/tally.h"

#include <string.h>

struct listing {
    const char *tenant; /* "": all */
    const char *column; /* the member for the name of a row */
    json_t *rows;
};

static void add_row(void *owner, const struct gv_tally_row *row)
{
    static const char *const names[GV_TALLY_COUNT] = {"requests",      "limited",
                                                      "prompt_tokens", "cached_tokens",
                                                      "output_tokens", "estimated_tokens"};
    const struct listing *listing = owner;
    if (listing->tenant[0] != '\0' && strcmp(listing->tenant, row->tenant) != 0) {
        return;
    }
    json_t *json = json_pack("{s:s, s:s, s:I, s:I}", "tenant", row->tenant, listing->column,
                             row->name, "tokens_per_min", (json_int_t)row->tokens_per_min, "idle_s",
                             (json_int_t)(row->idle_ms / 1000));
    for (unsigned i = 0; i < GV_TALLY_COUNT; i++) {
        json_object_set_new(json, names[i], json_integer((json_int_t)row->counts[i]));
    }
    json_array_append_new(listing->rows, json);
}

/* Unlike the counts, these hold for the whole cluster, and for all models together. */
static void add_limits(const struct gv_proxy_shared *shared, json_t *rows)
{
    size_t at;
    json_t *row;
    json_array_foreach(rows, at, row)
    {
        const char *name = json_string_value(json_object_get(row, "tenant"));
        struct gv_allowance_limit limit;
        if (name != NULL && strcmp(name, GV_TALLY_NO_TENANT) != 0 &&
            strcmp(name, GV_TALLY_OTHER) != 0 &&
            gv_limit_rules_tokens(shared->config, gv_slice_text(name), &limit)) {
            double left = gv_allowance_left(shared->allowance, &limit);
            json_object_set_new(row, "token_limit", json_integer((json_int_t)limit.most));
            json_object_set_new(row, "tokens_left", json_integer((json_int_t)left));
        }
    }
}

void gv_tenants_api_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    char tenant[1024] = "";
    (void)gv_request_parameter(request, "tenant", tenant, sizeof tenant);
    uint64_t now_ms = gv_clock_us() / 1000;
    struct listing models = {.tenant = tenant, .column = "model", .rows = json_array()};
    struct listing keys = {.tenant = tenant, .column = "key", .rows = json_array()};
    gv_tally_each(GV_TALLY_MODELS, now_ms, add_row, &models);
    add_limits(parts->shared, models.rows);
    if (tenant[0] != '\0') {
        gv_tally_each(GV_TALLY_KEYS, now_ms, add_row, &keys);
    }
    gv_response_json(response, 200,
                     json_pack("{s:s, s:o, s:o}", "node", parts->shared->node_name, "models",
                               models.rows, "keys", keys.rows));
}
