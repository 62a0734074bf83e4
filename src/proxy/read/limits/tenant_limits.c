/* tenant_limits.c - see tenant_limits.h. */
#include "proxy/read/limits/tenant_limits.h"

#include "grapevine/api/model_fields.h"
#include "grapevine/base/text.h"
#include "grapevine/config/limit_rules.h"
#include "grapevine/proxy/plan_builder.h"
#include "grapevine/proxy/sender.h"
#include "grapevine/proxy/tenants.h"
#include "proxy/names/adapters/adapter_spelling.h"
#include "proxy/read/limits/prompt_estimate.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct gv_slice gv_tenant_limits_tenant(const struct gv_request *request)
{
    return gv_tenant_limits_sender(request->client);
}

struct gv_slice gv_tenant_limits_sender(const struct gv_client *client)
{
    return client->tenant != NULL
               ? gv_slice_text(client->tenant->name)
               : gv_sender_named_tenant(client->proxy->shared->config, &client->head);
}

/* plan->model is empty if any worker may serve the request. The model is then taken from the trie
 * key, "pool::model", which has the default model. */
struct gv_slice gv_tenant_limits_model(const struct gv_request *request)
{
    const struct gv_plan *plan = &request->plan;
    const char *mark =
        plan->model.len == 0 && plan->leg_count > 0 ? strstr(plan->legs[0].key, "::") : NULL;
    return mark != NULL ? gv_slice_text(mark + 2) : plan->model;
}

static bool has_same_accounts(const struct gv_charge *a, const struct gv_charge *b)
{
    uint32_t i = 0;
    while (i < a->count && i < b->count && a->parts[i].limit.id == b->parts[i].limit.id) {
        i++;
    }
    return i == a->count && i == b->count;
}

static void explain_refusal(struct gv_client *client, const struct gv_charge *charge,
                            char detail[GV_TENANT_LIMITS_DETAIL_BYTES])
{
    const struct gv_token_limiter_part *part = &charge->parts[charge->refused_by];
    bool is_tokens = part->limit.counts_tokens;
    client->retry_after_s = (uint32_t)((charge->wait_ms + 999) / 1000);
    double needed = is_tokens ? (double)charge->prompt_tokens + part->held : 1;
    /* A request can be refused although enough seems to be left; token_limit.h says when. */
    const char *kept = needed <= part->left
                           ? "; what is left is kept for a larger request that was refused, for "
                             "other nodes, or for responses in flight that may still grow"
                           : "";
    (void)snprintf(
        detail, GV_TENANT_LIMITS_DETAIL_BYTES,
        "the limit is %.13g %s in %u s, %.0f are left, and this request needs about %.0f%s",
        part->limit.most, is_tokens ? "tokens" : "requests", part->limit.window_ms / 1000,
        part->left, needed, kept);
}

static bool has_own_rate(const struct gv_client *client)
{
    return client->tenant != NULL && client->tenant->limit_index != GV_RATE_LIMITER_NONE;
}

bool gv_tenant_limits_admit_rate(struct gv_client *client)
{
    const struct gv_tenant *tenant = client->tenant;
    if (!has_own_rate(client) || tenant->rate_limiter == NULL) {
        return true;
    }
    bool is_admitted = gv_rate_limiter_ask(tenant->rate_limiter, tenant->limit_index, gv_clock_us(),
                                           &client->retry_after_s);
    gv_access_tenant(tenant->name, is_admitted);
    return is_admitted;
}

bool gv_tenant_limits_admit_call(struct gv_client *client,
                                 char detail[GV_TENANT_LIMITS_DETAIL_BYTES])
{
    const struct gv_proxy_shared *shared = client->proxy->shared;
    if (!gv_tenant_limits_admit_rate(client)) {
        (void)snprintf(detail, GV_TENANT_LIMITS_DETAIL_BYTES, "tenant %s", client->tenant->name);
        return false;
    }
    struct gv_charge charge = {.count = 0};
    gv_limit_rules_find(shared->config, gv_tenant_limits_sender(client), gv_slice_text(""),
                        has_own_rate(client), &charge);
    if (charge.count == 0) {
        return true;
    }
    uint64_t now_ms = gv_clock_us() / 1000;
    if (!gv_token_limiter_ask(shared->token_limiter, &charge, now_ms)) {
        explain_refusal(client, &charge, detail);
        return false;
    }
    gv_token_limiter_settle(shared->token_limiter, &charge, 0, 0, now_ms);
    return true;
}

/* A charge that is being put together. */
struct charging {
    const struct gv_request *request;
    struct gv_charge *charge;
};

/* Add the limits of a further model that the charge lacks. Returns whether there are any. */
static bool add_limits_of(const struct charging *charging, struct gv_slice model)
{
    const struct gv_request *request = charging->request;
    struct gv_charge *charge = charging->charge;
    struct gv_charge own;
    uint32_t before = charge->count;
    if (model.len == 0) {
        return false;
    }
    gv_limit_rules_find(request->proxy->shared->config, gv_tenant_limits_tenant(request), model,
                        has_own_rate(request->client), &own);
    for (uint32_t i = 0; i < own.count; i++) {
        uint32_t at = 0;
        while (at < charge->count && charge->parts[at].limit.id != own.parts[i].limit.id) {
            at += 1;
        }
        if (at == charge->count) {
            GV_ASSERT(at < GV_TOKEN_LIMITER_LIMITS_MAX);
            charge->parts[charge->count++].limit = own.parts[i].limit;
        }
    }
    return charge->count > before;
}

/* Of the adapters of a batch, the first one that has a limit is charged. */
static bool has_no_limits(void *owner, struct gv_slice name, bool is_adapter)
{
    return !is_adapter || !add_limits_of(owner, name);
}

/* At SGLang an adapter has three spellings. Each counts for the adapter and for its base model. */
static void add_adapter_limits(const struct gv_request *request, struct gv_charge *charge)
{
    struct charging charging = {request, charge};
    struct gv_slice base = gv_adapter_spelling_find_base(request);
    struct gv_slice suffix = gv_plan_adapter_suffix(&request->plan);
    (void)add_limits_of(&charging, base);
    (void)add_limits_of(&charging, suffix);
    if (request->prompt.has_more_models && request->body.len > 0 &&
        (base.len == 0 || suffix.len == 0)) {
        (void)gv_model_fields_check_json(gv_buf_slice(&request->body), has_no_limits, &charging);
    }
}

static enum gv_problem reserve(struct gv_request *request, bool was_admitted)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    if (shared->config->limit_rule_count == 0 && request->charge == NULL) {
        return GV_PROBLEM_NONE;
    }
    struct gv_slice name = gv_tenant_limits_tenant(request);
    const struct gv_request_size *size = &request->prompt.size;
    struct gv_charge charge = {
        .was_admitted = was_admitted,
        .max_tokens = size->max_tokens,
        .answer_count = gv_route_generates(request->route) ? size->answer_count : 0,
        .has_history = request->prompt.previous.len > 0 && gv_route_needs_slot(request->route)};
    gv_limit_rules_find(shared->config, name, gv_tenant_limits_model(request),
                        has_own_rate(request->client), &charge);
    if (name.len > 0) {
        add_adapter_limits(request, &charge);
    }
    if (request->charge != NULL && request->charge->wait_ms == 0 &&
        has_same_accounts(request->charge, &charge)) {
        return GV_PROBLEM_NONE;
    }
    if (request->charge != NULL && request->charge->wait_ms == 0) {
        gv_token_limiter_withdraw(shared->token_limiter, request->charge, gv_clock_us() / 1000);
    }
    gv_mem_free(GV_MEM_REQUEST, request->charge);
    request->charge = NULL;
    if (charge.count == 0) {
        return GV_PROBLEM_NONE;
    }
    charge.prompt_tokens = gv_prompt_estimate(request);
    request->charge = gv_mem_new(GV_MEM_REQUEST, sizeof charge);
    if (request->charge == NULL) {
        return GV_PROBLEM_OVERLOADED;
    }
    *request->charge = charge;
    if (gv_token_limiter_ask(shared->token_limiter, request->charge, gv_clock_us() / 1000)) {
        return GV_PROBLEM_NONE;
    }
    char detail[GV_TENANT_LIMITS_DETAIL_BYTES];
    explain_refusal(request->client, request->charge, detail);
    gv_request_set_detail(request, "%s", detail);
    return GV_PROBLEM_TENANT_LIMIT;
}

enum gv_problem gv_tenant_limits_reserve(struct gv_request *request)
{
    return reserve(request, false);
}

enum gv_problem gv_tenant_limits_restore(struct gv_request *request)
{
    return reserve(request, true);
}

/* Append the three x-ratelimit-* fields for tokens (`is_tokens`) or for requests. If several such
 * limits apply, the fields describe the limit with the smallest remainder. */
static enum gv_err append_limit(const struct gv_charge *charge, bool is_tokens, struct gv_buf *out)
{
    const struct gv_token_limiter_part *least = NULL;
    for (const struct gv_token_limiter_part *part = charge->parts;
         part < charge->parts + charge->count; part++) {
        if (part->limit.counts_tokens == is_tokens && (least == NULL || part->left < least->left)) {
            least = part;
        }
    }
    if (least == NULL) {
        return GV_OK;
    }
    static const struct gv_slice texts[2][3] = {
        {GV_SLICE("x-ratelimit-limit-requests: "), GV_SLICE("\r\nx-ratelimit-remaining-requests: "),
         GV_SLICE("\r\nx-ratelimit-reset-requests: ")},
        {GV_SLICE("x-ratelimit-limit-tokens: "), GV_SLICE("\r\nx-ratelimit-remaining-tokens: "),
         GV_SLICE("\r\nx-ratelimit-reset-tokens: ")}};
    uint64_t numbers[3] = {(uint64_t)least->limit.most, (uint64_t)least->left,
                           (least->reset_ms + 999) / 1000};
    char lines[192]; /* filled by hand: printf() would take as long as checking the limit */
    size_t len = 0;
    for (size_t i = 0; i < 3; i++) {
        memcpy(lines + len, texts[is_tokens][i].data, texts[is_tokens][i].len);
        len += texts[is_tokens][i].len;
        len += gv_text_decimal(numbers[i], lines + len);
    }
    enum gv_err err = gv_buf_append(out, gv_slice_of(lines, len));
    return err == GV_OK ? gv_buf_append_text(out, "s\r\n") : err;
}

enum gv_err gv_tenant_limits_lines(const struct gv_request *request, struct gv_buf *out)
{
    const struct gv_charge *charge = request->charge;
    if (charge == NULL) {
        return GV_OK;
    }
    enum gv_err err = append_limit(charge, true, out);
    err = err == GV_OK ? append_limit(charge, false, out) : err;
    if (err == GV_OK && charge->wait_ms > 0) {
        err = gv_buf_append_format(out, "retry-after-ms: %" PRIu64 "\r\n", charge->wait_ms);
    }
    return err;
}

bool gv_tenant_limits_replaces(const struct gv_request *request, struct gv_slice name)
{
    struct gv_slice family = gv_slice_text("x-ratelimit-");
    return request->charge != NULL && name.len > family.len &&
           gv_slice_equal_nocase(gv_slice_of(name.data, family.len), family);
}

void gv_tenant_limits_settle(struct gv_request *request, uint64_t prompt_tokens,
                             uint64_t output_tokens)
{
    if (request->charge != NULL && request->charge->wait_ms == 0) {
        gv_token_limiter_settle(request->proxy->shared->token_limiter, request->charge,
                                prompt_tokens, output_tokens, gv_clock_us() / 1000);
    }
    gv_mem_free(GV_MEM_REQUEST, request->charge);
    request->charge = NULL;
}

struct gv_charge *gv_tenant_limits_take_charge(struct gv_request *request)
{
    struct gv_charge *charge = request->charge;
    request->charge = NULL;
    return charge;
}
