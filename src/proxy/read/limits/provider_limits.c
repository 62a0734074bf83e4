/* provider_limits.c - see provider_limits.h and provider_accounts.h. */
#include "proxy/read/limits/provider_limits.h"

#include "grapevine/base/map.h"
#include "grapevine/base/metric.h"
#include "grapevine/proxy/access/provider_accounts.h"
#include "grapevine/routing/tenants/daily_tokens.h"
#include "proxy/read/limits/prompt_estimate.h"
#include <inttypes.h>

GV_METRIC(
    refusals_family, COUNTER, "gv_provider_limit_refusals_total",
    "Times that a token limit has kept a request from a provider; the window is minute or day.",
    .labels = {"provider", "window"});

struct gv_provider_charge {
    struct gv_charge minute; /* has no parts if there is no such limit */
    struct gv_daily_reservation day;
};

struct gv_token_limit gv_provider_account(const struct gv_provider *provider)
{
    /* Ids travel between nodes and are saved, so this key must never change. */
    static const uint64_t id_key[2] = {7, 7};
    return (struct gv_token_limit){.id = gv_siphash(id_key, gv_slice_text(provider->name)),
                                   .most = (double)provider->tokens_per_minute,
                                   .window_ms = 60000,
                                   .counts_tokens = true};
}

/* A plan may be older than the last reload, whose limits hold. */
static const struct gv_provider *provider_of(const struct gv_request *request)
{
    const struct gv_provider *planned = request->plan.provider->provider;
    const struct gv_provider *current =
        gv_providers_find(request->proxy->shared->config->providers, gv_slice_text(planned->name));
    return current != NULL ? current : planned;
}

/* The day's limit caps a bill, so it reserves the longest answer that the request allows. */
static struct gv_provider_charge estimate(const struct gv_request *request,
                                          struct gv_token_limit account)
{
    const struct gv_request_size *size = &request->prompt.size;
    struct gv_charge minute = {.parts = {{.limit = account}},
                               .count = account.most > 0 ? 1 : 0,
                               .max_tokens = size->max_tokens,
                               .answer_count =
                                   gv_route_generates(request->route) ? size->answer_count : 0,
                               .has_history = request->prompt.previous.len > 0,
                               .prompt_tokens = gv_prompt_estimate(request)};
    uint64_t longest = size->max_tokens > 0 ? size->max_tokens : GV_TOKEN_LIMITER_ANSWER_MAX;
    return (struct gv_provider_charge){
        .minute = minute,
        .day = {.account = account.id,
                .tokens = minute.prompt_tokens + longest * minute.answer_count}};
}

/* Reserve in both limits or in none. Returns the window that refuses, or NULL. */
static const char *ask(const struct gv_proxy_shared *shared, struct gv_provider_charge *charge,
                       uint64_t tokens_per_day, uint64_t *wait_ms)
{
    uint64_t now_ms = gv_clock_us() / 1000;
    uint64_t wall_ms = gv_clock_wall_ms();
    if (!gv_token_limiter_ask(shared->token_limiter, &charge->minute, now_ms)) {
        *wait_ms = charge->minute.wait_ms;
        return "minute";
    }
    if (gv_daily_tokens_reserve(shared->daily_tokens, &charge->day, tokens_per_day, wall_ms)) {
        return NULL;
    }
    gv_token_limiter_withdraw(shared->token_limiter, &charge->minute, now_ms);
    /* Reservations that end, or a reload, can make room before midnight. */
    uint64_t rest_ms = GV_DAY_MS - wall_ms % GV_DAY_MS;
    *wait_ms = rest_ms < GV_TOKEN_LIMITER_WAIT_MAX_MS ? rest_ms : GV_TOKEN_LIMITER_WAIT_MAX_MS;
    return "day";
}

enum gv_problem gv_provider_limits_reserve(struct gv_request *request, uint64_t *wait_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    gv_provider_limits_withdraw(request);
    if (request->plan.provider == NULL || !gv_route_needs_slot(request->route) ||
        shared->daily_tokens == NULL) {
        return GV_PROBLEM_NONE;
    }
    const struct gv_provider *provider = provider_of(request);
    struct gv_provider_charge *charge = gv_mem_new(GV_MEM_REQUEST, sizeof *charge);
    if (charge == NULL) {
        return GV_PROBLEM_OVERLOADED;
    }
    *charge = estimate(request, gv_provider_account(provider));
    const char *window = ask(shared, charge, provider->tokens_per_day, wait_ms);
    if (window == NULL) {
        request->provider_charge = charge;
        return GV_PROBLEM_NONE;
    }
    gv_metric_add(GV_CELL(refusals_family, provider->name, window), 1);
    request->client->retry_after_s = (uint32_t)((*wait_ms + 999) / 1000);
    gv_request_set_detail(
        request, "the limit for one %s has no room for this request of up to %" PRIu64 " tokens",
        window, charge->day.tokens);
    gv_mem_free(GV_MEM_REQUEST, charge);
    return GV_PROBLEM_PROVIDER_LIMIT;
}

static void close_charge(struct gv_request *request, uint64_t tokens)
{
    gv_daily_tokens_settle(request->proxy->shared->daily_tokens, &request->provider_charge->day,
                           tokens);
    gv_mem_free(GV_MEM_REQUEST, request->provider_charge);
    request->provider_charge = NULL;
}

void gv_provider_limits_withdraw(struct gv_request *request)
{
    if (request->provider_charge != NULL) {
        gv_token_limiter_withdraw(request->proxy->shared->token_limiter,
                                  &request->provider_charge->minute, gv_clock_us() / 1000);
        close_charge(request, 0);
    }
}

void gv_provider_limits_settle(struct gv_request *request, struct gv_spent spent)
{
    const struct gv_provider_charge *charge = request->provider_charge;
    const struct gv_leg *leg = &request->legs[0];
    if (charge == NULL) {
        return;
    }
    spent.output_tokens += spent.guessed_tokens;
    bool was_accepted =
        leg->upstream.sent_us > 0 && (leg->head_at_ms == 0 || leg->answer.status < 400);
    if (was_accepted && spent.prompt_tokens == 0) {
        spent.prompt_tokens = charge->minute.prompt_tokens;
    }
    if (was_accepted && request->prompt.is_background) { /* its answer is still to come */
        spent.output_tokens = charge->day.tokens - charge->minute.prompt_tokens;
    }
    gv_token_limiter_settle(request->proxy->shared->token_limiter, &charge->minute,
                            spent.prompt_tokens, spent.output_tokens, gv_clock_us() / 1000);
    close_charge(request, spent.prompt_tokens + spent.output_tokens);
}
