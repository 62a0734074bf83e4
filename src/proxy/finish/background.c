/* background.c - see background.h. */
#include "proxy/finish/background.h"

#include "grapevine/api/stored.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/proxy/usage_totals.h"
#include "grapevine/routing/tenants/token_limit.h"
#include "proxy/finish/billing.h"
#include "proxy/finish/open_bill.h"
#include "proxy/peer/peer.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/send/abort.h"
#include "proxy/send/provider_head.h"
#include <stdio.h>
#include <stdlib.h>

/* The pause between two polls is a tenth of the response's age, and at most PAUSE_MAX_MS. This
 * keeps polls rare, and the running time of a cancelled response is still known to within a
 * tenth. */
#define PAUSE_AGE_DIVISOR 10u
#define PAUSE_MAX_MS      10000u
#define POLL_TIMEOUT_MS   10000u
#define SAVED_VERSION     1

struct background {
    struct gv_list link;       /* in proxy->backgrounds */
    struct gv_proxy *proxy;    /* borrowed */
    struct gv_http_call *call; /* the poll in progress; NULL: there is none */
    struct gv_charge *charge;  /* owned: the tenant's reserved tokens; NULL: no limit applies */
    struct gv_open_bill bill;
    struct gv_request_size size;
    uint32_t worker;  /* index; unset if `is_restored` */
    bool is_restored; /* it is from before the node's start */
    uint64_t begun_at_ms;
    uint64_t running_at_ms; /* when the response was last known to be running */
    uint64_t poll_at_ms;
};

/* Settle the tenant's limits with `spent`, and free the background. */
static void drop(struct background *background, struct gv_spent spent)
{
    struct gv_proxy *proxy = background->proxy;
    if (background->charge != NULL) {
        gv_token_limiter_settle(proxy->shared->token_limiter, background->charge,
                                spent.prompt_tokens, spent.output_tokens + spent.guessed_tokens,
                                gv_clock_us() / 1000);
    }
    gv_http_call_cancel(background->call);
    gv_list_remove(&background->link);
    proxy->background_count -= 1;
    gv_open_bill_deinit(&background->bill);
    gv_mem_free(GV_MEM_REQUEST, background->charge);
    gv_mem_free(GV_MEM_REQUEST, background);
}

/* Begin to poll for `bill`, whose texts are borrowed. NULL: memory is short. */
static struct background *add(struct gv_proxy *proxy, struct gv_open_bill bill, uint64_t age_ms)
{
    struct background *background = gv_mem_new(GV_MEM_REQUEST, sizeof *background);
    if (background == NULL || !gv_open_bill_own_texts(&bill)) {
        gv_mem_free(GV_MEM_REQUEST, background);
        return NULL;
    }
    uint64_t now_ms = gv_loop_now_ms(proxy->loop);
    *background = (struct background){
        .proxy = proxy, .bill = bill, .begun_at_ms = now_ms - age_ms, .running_at_ms = now_ms};
    gv_list_add(&proxy->backgrounds, &background->link);
    proxy->background_count += 1;
    return background;
}

/* ---- the bill ---- */

static void bill(struct background *background, struct gv_spent spent)
{
    struct gv_proxy *proxy = background->proxy;
    uint64_t now_ms = gv_loop_now_ms(proxy->loop);
    const struct gv_access_record record = {.api = gv_stored_response_api(),
                                            .method = gv_slice_text("GET"),
                                            .path = gv_slice_text(background->bill.path),
                                            .status = 200,
                                            .worker = background->bill.url,
                                            .prefill = "",
                                            .spent = spent,
                                            .model = gv_slice_text(background->bill.model),
                                            .total_us = (now_ms - background->begun_at_ms) * 1000,
                                            .request_id = background->bill.request_id,
                                            .tenant = background->bill.tenant,
                                            .api_key = background->bill.api_key,
                                            .client = background->bill.client,
                                            .protocol = background->bill.protocol,
                                            .session = background->bill.session,
                                            .is_late_bill = true};
    const struct gv_usage_totals_request ended = {.tenant = gv_slice_text(background->bill.tenant),
                                                  .model = record.model,
                                                  .key = gv_slice_text(background->bill.api_key),
                                                  .spent = spent,
                                                  .is_late_bill = true};
    gv_access_write(&record);
    gv_usage_totals_add(&ended, proxy->shared->config->tenant_metrics_max, now_ms);
    drop(background, spent);
}

static struct gv_spent estimate(const struct background *background)
{
    struct gv_spent spent = background->bill.first_estimate;
    uint64_t tokens =
        background->is_restored
            ? 0
            : gv_billing_estimate_output(background->proxy->shared->load, background->worker,
                                         &background->size,
                                         background->running_at_ms - background->begun_at_ms);
    spent.guessed_tokens = tokens > spent.output_tokens ? tokens - spent.output_tokens : 0;
    return spent;
}

static void bill_estimate(struct background *background)
{
    bill(background, estimate(background));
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
    const char *collection = gv_api_get(gv_stored_response_api())->collection;
    gv_usage_feed(&usage, gv_route_of(GV_METHOD_POST, gv_slice_text(collection))->usage,
                  response->body);
    if (!usage.found[GV_USAGE_PROMPT]) {
        bill_estimate(background);
        return;
    }
    const struct gv_spending spending = {
        .api = gv_stored_response_api(), .work = GV_WORK_TEXT, .is_whole = true};
    bill(background, gv_spent_of(&usage, &spending));
}

static void send_poll(struct background *background, const struct gv_worker *worker,
                      uint64_t now_ms)
{
    struct gv_proxy *proxy = background->proxy;
    struct gv_endpoint *endpoint;
    const struct gv_http_call_request call = {.worker = worker,
                                              .method = "GET",
                                              .path = background->bill.path,
                                              .body_max_bytes = GV_HTTP_CALL_BODY_MAX,
                                              .timeout_ms = POLL_TIMEOUT_MS,
                                              .on_done = on_answer,
                                              .owner = background};
    uint64_t pause_ms = (now_ms - background->begun_at_ms) / PAUSE_AGE_DIVISOR;
    const struct gv_header tenant = {GV_SLICE(GV_PEER_TENANT_HEADER),
                                     gv_slice_text(background->bill.tenant)};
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

static const struct gv_worker *find_worker(const struct background *background)
{
    const struct gv_registry_view *view = gv_proxy_view(background->proxy);
    if (!background->is_restored) {
        return gv_registry_find_index(view, background->worker);
    }
    const char *url = background->bill.worker;
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(url));
    return worker != NULL ? worker : gv_providers_find_worker(view->providers, url);
}

void gv_backgrounds_tick(struct gv_proxy *proxy, uint64_t now_ms)
{
    GV_LIST_EACH(&proxy->backgrounds, at, following)
    {
        struct background *background = GV_CONTAINER(at, struct background, link);
        if (background->call != NULL || now_ms < background->poll_at_ms) {
            continue;
        }
        const struct gv_worker *worker = find_worker(background);
        bool is_gone = worker == NULL && !background->is_restored; /* or is yet to be discovered */
        if (is_gone || now_ms > background->running_at_ms + GV_BACKGROUND_SILENCE_MS) {
            bill_estimate(background);
        } else if (worker != NULL &&
                   proxy->worker_calls.count < GV_ABORTS_MAX / 4) { /* leave room for aborts */
            send_poll(background, worker, now_ms);
        }
    }
}

/* ---- across a restart ---- */

static bool can_save(const struct gv_proxy *proxy)
{
    const char *dir = proxy->shared->config->state_dir;
    return proxy->shared->events->save_bills != NULL && dir != NULL && dir[0] != '\0';
}

bool gv_backgrounds_delay_stop(const struct gv_proxy *proxy)
{
    return proxy->background_count > 0 && (proxy->shared->config->enable_mesh || !can_save(proxy));
}

static bool save(struct gv_proxy *proxy)
{
    json_t *bills = json_array();
    bool has_all = true;
    GV_LIST_EACH(&proxy->backgrounds, at, following)
    {
        json_t *one = gv_open_bill_write(&GV_CONTAINER(at, struct background, link)->bill);
        has_all = json_array_append_new(bills, one) == 0 && has_all;
    }
    json_t *json = json_pack("{s:i, s:o}", "version", SAVED_VERSION, "bills", bills);
    char *text = has_all && json != NULL ? json_dumps(json, JSON_COMPACT) : NULL;
    bool is_saved = text != NULL && proxy->shared->events->save_bills(
                                        proxy->shared->config->state_dir, gv_slice_text(text));
    free(text);
    json_decref(json);
    return is_saved;
}

void gv_backgrounds_end(struct gv_proxy *proxy)
{
    if (proxy->background_count == 0) {
        return;
    }
    bool is_saved = can_save(proxy) && save(proxy);
    /* Event bills.saved: The node stops while background responses run, and bills them after its
     * next start.
     * Event bills.unsaved: The node stops while background responses run, and has no state
     * directory that it can write to. Only their prompts are billed. */
    gv_log(is_saved ? GV_LOG_INFO : GV_LOG_ERROR, is_saved ? "bills.saved" : "bills.unsaved",
           GV_UINT("responses", proxy->background_count));
    GV_LIST_EACH(&proxy->backgrounds, at, following)
    {
        struct background *background = GV_CONTAINER(at, struct background, link);
        (is_saved ? drop : bill)(background, estimate(background));
    }
}

/* A gv_open_bills_fn. */
static bool take_saved(void *proxy, struct gv_slice text)
{
    json_t *json = json_loadb((const char *)text.data, text.len, 0, NULL);
    json_t *bills = json_object_get(json, "bills");
    bool is_valid = json_integer_value(json_object_get(json, "version")) == SAVED_VERSION &&
                    json_is_array(bills);
    uint64_t wall_ms = gv_clock_wall_ms();
    for (size_t i = 0; is_valid && i < json_array_size(bills); i++) {
        struct gv_open_bill saved;
        is_valid = gv_open_bill_read(json_array_get(bills, i), &saved);
        uint64_t age_ms = wall_ms > saved.begun_wall_ms ? wall_ms - saved.begun_wall_ms : 0;
        struct background *background =
            is_valid && proxy != NULL ? add(proxy, saved, age_ms) : NULL;
        if (background != NULL) {
            background->is_restored = true;
        }
    }
    json_decref(json);
    return is_valid;
}

void gv_backgrounds_restore(struct gv_proxy *proxy)
{
    if (can_save(proxy)) {
        proxy->shared->events->load_bills(proxy->shared->config->state_dir, take_saved, proxy);
    }
}

/* ---- the beginning ---- */

bool gv_background_has_room(const struct gv_request *request)
{
    return !request->prompt.is_background || gv_tenant_limits_tenant(request).len == 0 ||
           request->proxy->background_count < GV_BACKGROUND_MAX;
}

bool gv_background_follow(struct gv_request *request, const struct gv_leg *leg,
                          struct gv_access_record *record)
{
    struct gv_proxy *proxy = request->proxy;
    if (request->stored.background_id == NULL || record->tenant[0] == '\0' ||
        request->client->api != gv_stored_response_api() || !record->spent.is_prompt_estimated) {
        return false;
    }
    const struct gv_worker *worker = gv_registry_find_index(gv_proxy_view(proxy), leg->worker);
    uint64_t age_ms = (gv_clock_us() - leg->upstream.sent_us) / 1000;
    struct gv_open_bill open = {.first_estimate = record->spent,
                                .begun_wall_ms = gv_clock_wall_ms() - age_ms,
                                .client = record->client,
                                .protocol = record->protocol,
                                .session = record->session,
                                .url = record->worker,
                                .tenant = record->tenant,
                                .api_key = record->api_key,
                                .request_id = record->request_id,
                                .worker = worker != NULL ? worker->url : ""};
    (void)gv_slice_copy_text(record->model, open.model, sizeof open.model);
    (void)snprintf(open.path, sizeof open.path, "%s/%s",
                   gv_api_get(gv_stored_response_api())->collection, request->stored.background_id);
    struct background *background = add(proxy, open, age_ms);
    if (background == NULL) {
        uint32_t most = request->prompt.size.max_tokens;
        record->spent.guessed_tokens = most > 0 ? most : GV_TOKEN_LIMITER_ANSWER_MAX;
        return false;
    }
    background->size = request->prompt.size;
    background->worker = leg->worker;
    background->charge = gv_tenant_limits_take_charge(request);
    return true;
}
