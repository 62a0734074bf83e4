/* background.c - see background.h. */
#include "proxy/finish/background.h"

#include "grapevine/api/stored.h"
#include "grapevine/base/mem.h"
#include "grapevine/proxy/usage_totals.h"
#include "grapevine/routing/tenants/token_limit.h"
#include "proxy/finish/billing.h"
#include "proxy/peer/peer.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/send/abort.h"
#include "proxy/send/provider_head.h"
#include <stdio.h>

/* The pause between two polls is a tenth of the response's age, and at most PAUSE_MAX_MS. This
 * keeps polls rare, and the running time of a cancelled response is still known to within a
 * tenth. */
#define PAUSE_AGE_DIVISOR 10u
#define PAUSE_MAX_MS      10000u
#define POLL_TIMEOUT_MS   10000u

struct background {
    struct gv_list link;       /* in proxy->backgrounds */
    struct gv_proxy *proxy;    /* borrowed */
    struct gv_http_call *call; /* the poll in progress; NULL: there is none */
    struct gv_charge *charge;  /* owned: the tenant's reserved tokens; NULL: no limit applies */
    const struct gv_usage_format *format;
    struct gv_request_size size;
    struct gv_spent first_estimate; /* the tokens as estimated when the client's request ended */
    enum gv_api api;
    uint32_t worker; /* index */
    uint64_t begun_at_ms;
    uint64_t running_at_ms; /* when the response was last known to be running */
    uint64_t poll_at_ms;
    /* Copied from the request, for the second line in the access log. */
    struct gv_addr client;
    enum gv_access_protocol protocol;
    uint32_t session;
    char *url, *tenant, *api_key, *request_id; /* owned */
    char model[GV_WORKER_MODEL_MAX];
    char path[GV_STORED_ID_BYTES_MAX + 32];
};

static void free_background(struct background *background)
{
    gv_mem_free(GV_MEM_REQUEST, background->url);
    gv_mem_free(GV_MEM_REQUEST, background->tenant);
    gv_mem_free(GV_MEM_REQUEST, background->api_key);
    gv_mem_free(GV_MEM_REQUEST, background->request_id);
    gv_mem_free(GV_MEM_REQUEST, background->charge);
    gv_mem_free(GV_MEM_REQUEST, background);
}

/* ---- the bill ---- */

static void bill(struct background *background, struct gv_spent spent)
{
    struct gv_proxy *proxy = background->proxy;
    uint64_t now_ms = gv_loop_now_ms(proxy->loop);
    const struct gv_access_record record = {.api = (uint32_t)background->api,
                                            .method = gv_slice_text("GET"),
                                            .path = gv_slice_text(background->path),
                                            .status = 200,
                                            .worker = background->url,
                                            .prefill = "",
                                            .spent = spent,
                                            .model = gv_slice_text(background->model),
                                            .total_us = (now_ms - background->begun_at_ms) * 1000,
                                            .request_id = background->request_id,
                                            .tenant = background->tenant,
                                            .api_key = background->api_key,
                                            .client = background->client,
                                            .protocol = background->protocol,
                                            .session = background->session,
                                            .is_late_bill = true};
    const struct gv_usage_totals_request ended = {.tenant = gv_slice_text(background->tenant),
                                                  .model = record.model,
                                                  .key = gv_slice_text(background->api_key),
                                                  .spent = spent,
                                                  .is_late_bill = true};
    gv_access_write(&record);
    gv_usage_totals_add(&ended, proxy->shared->config->tenant_metrics_max, now_ms);
    if (background->charge != NULL) {
        gv_token_limiter_settle(proxy->shared->token_limiter, background->charge,
                                spent.prompt_tokens, spent.output_tokens, gv_clock_us() / 1000);
    }
    gv_http_call_cancel(background->call);
    gv_list_remove(&background->link);
    proxy->background_count -= 1;
    free_background(background);
}

static void bill_estimate(struct background *background)
{
    struct gv_spent spent = background->first_estimate;
    uint64_t tokens = gv_billing_estimate_output(
        background->proxy->shared->load, background->worker, &background->size,
        background->running_at_ms - background->begun_at_ms);
    spent.output_tokens = tokens > spent.output_tokens ? tokens : spent.output_tokens;
    bill(background, spent);
}

/* ---- polling the engine ---- */

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct background *background = owner;
    struct gv_usage usage = {.piece_count = 0};
    /* A tick polls only the first few that are due. They take turns, since those at the end of a
     * long list would otherwise be given up as silent without having been asked. */
    gv_list_remove(&background->link);
    gv_list_add(&background->proxy->backgrounds, &background->link);
    if (response->status != 200 && response->status != 404) {
        return; /* it is asked again */
    }
    if (response->status == 200 && gv_stored_is_running(response->body)) {
        background->running_at_ms = gv_loop_now_ms(background->proxy->loop);
        return;
    }
    gv_usage_feed(&usage, background->format, response->body);
    if (!usage.found[GV_USAGE_PROMPT]) {
        bill_estimate(background);
        return;
    }
    const struct gv_spending spending = {
        .api = background->api, .work = GV_WORK_TEXT, .is_whole = true};
    bill(background, gv_spent_of(&usage, &spending));
}

static void send_poll(struct background *background, const struct gv_worker *worker,
                      uint64_t now_ms)
{
    struct gv_proxy *proxy = background->proxy;
    struct gv_endpoint *endpoint;
    const struct gv_http_call_request call = {.worker = worker,
                                              .method = "GET",
                                              .path = background->path,
                                              .body_max_bytes = GV_HTTP_CALL_BODY_MAX,
                                              .timeout_ms = POLL_TIMEOUT_MS,
                                              .on_done = on_answer,
                                              .owner = background};
    uint64_t pause_ms = (now_ms - background->begun_at_ms) / PAUSE_AGE_DIVISOR;
    const struct gv_header tenant = {GV_SLICE(GV_PEER_TENANT_HEADER),
                                     gv_slice_text(background->tenant)};
    enum gv_err err = gv_endpoint_get(proxy->endpoints, worker, &endpoint);
    if (err == GV_OK) {
        err = worker->provider != NULL
                  ? gv_provider_head_get(proxy, endpoint, call, tenant, &background->call)
                  : gv_http_call_start(&proxy->worker_calls, endpoint, &call, &background->call);
    }
    if (err == GV_OK) {
        background->poll_at_ms = now_ms + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
    }
}

void gv_backgrounds_tick(struct gv_proxy *proxy, uint64_t now_ms)
{
    GV_LIST_EACH(&proxy->backgrounds, at, following)
    {
        struct background *background = GV_CONTAINER(at, struct background, link);
        if (background->call != NULL || now_ms < background->poll_at_ms) {
            continue;
        }
        const struct gv_worker *worker =
            gv_registry_find_index(gv_proxy_view(proxy), background->worker);
        if (worker == NULL || now_ms > background->running_at_ms + GV_BACKGROUND_SILENCE_MS) {
            bill_estimate(background);
        } else if (proxy->worker_calls.count < GV_ABORTS_MAX / 4) { /* leave room for aborts */
            send_poll(background, worker, now_ms);
        }
    }
}

void gv_backgrounds_end(struct gv_proxy *proxy)
{
    GV_LIST_EACH(&proxy->backgrounds, at, following)
    {
        bill_estimate(GV_CONTAINER(at, struct background, link));
    }
}

/* ---- the beginning ---- */

static struct background *new_background(const struct gv_request *request, const struct gv_leg *leg,
                                         const struct gv_access_record *record)
{
    struct background *background = gv_mem_new(GV_MEM_REQUEST, sizeof *background);
    if (background == NULL) {
        return NULL;
    }
    uint64_t now_ms = gv_request_now_ms(request);
    *background = (struct background){
        .proxy = request->proxy,
        .format = request->route->usage,
        .size = request->prompt.size,
        .first_estimate = record->spent,
        .api = request->client->api,
        .worker = leg->worker,
        .begun_at_ms = now_ms - (gv_clock_us() - leg->upstream.sent_us) / 1000,
        .running_at_ms = now_ms,
        .client = record->client,
        .protocol = record->protocol,
        .session = record->session,
        .url = gv_mem_copy_text(GV_MEM_REQUEST, record->worker),
        .tenant = gv_mem_copy_text(GV_MEM_REQUEST, record->tenant),
        .api_key = gv_mem_copy_text(GV_MEM_REQUEST, record->api_key),
        .request_id = gv_mem_copy_text(GV_MEM_REQUEST, record->request_id),
    };
    (void)gv_slice_copy_text(record->model, background->model, sizeof background->model);
    (void)snprintf(background->path, sizeof background->path, "%s/%s",
                   gv_api_get(background->api)->collection, request->stored.background_id);
    if (background->url == NULL || background->tenant == NULL || background->api_key == NULL ||
        background->request_id == NULL) {
        free_background(background);
        return NULL;
    }
    return background;
}

bool gv_background_follow(struct gv_request *request, const struct gv_leg *leg,
                          struct gv_access_record *record)
{
    struct gv_proxy *proxy = request->proxy;
    if (request->stored.background_id == NULL || record->tenant[0] == '\0' ||
        !record->spent.is_prompt_estimated) {
        return false;
    }
    bool has_room = proxy->background_count < GV_BACKGROUND_MAX && !proxy->closing;
    struct background *background = has_room ? new_background(request, leg, record) : NULL;
    if (background == NULL) {
        uint32_t most = request->prompt.size.max_tokens;
        record->spent.output_tokens = most > 0 ? most : GV_TOKEN_LIMITER_ANSWER_MAX;
        return false;
    }
    background->charge = gv_tenant_limits_take_charge(request);
    gv_list_add(&proxy->backgrounds, &background->link);
    proxy->background_count += 1;
    return true;
}
