/* peer_poll.c - see peer_poll.h. */
#include "proxy/peer/peer_poll.h"

#include "grapevine/base/log.h"
#include "proxy/peer/peer.h"
#include "proxy/send/abort.h"
#include "proxy/send/provider_head.h"

#define INTERVAL_MS 1000u
#define TIMEOUT_MS  10000u /* if silence has no limit */

static void on_head(void *owner, const struct gv_head *head)
{
    const struct gv_endpoint *endpoint = owner;
    uint64_t wall_ms = gv_clock_wall_ms();
    uint64_t wait_ms = 0;
    struct gv_provider_condition news = {.pause = GV_PAUSE_NONE};
    if (head->status == 401) {
        news.pause = GV_PAUSE_REFUSED;
        news.resumes_at_ms = wall_ms + 2 * (uint64_t)INTERVAL_MS;
    } else if (gv_slice_to_u64(gv_head_find(head, GV_PEER_WAIT_HEADER), &wait_ms)) {
        news.reported_at_ms = wall_ms;
        news.wait_ms = wait_ms < UINT32_MAX ? (uint32_t)wait_ms : UINT32_MAX;
    }
    if (endpoint->provider != NULL) {
        (void)gv_provider_note(endpoint->provider, news, wall_ms);
    }
}

static void on_done(void *owner, const struct gv_http_call_response *response)
{
    const struct gv_endpoint *endpoint = owner;
    if (response->cause != GV_CAUSE_NONE && endpoint->provider != NULL &&
        gv_endpoint_check_silence(endpoint)) {
        /* Event: Another cluster has sent nothing for --worker-silence-timeout-secs. It gets no
         * requests until it responds again. */
        gv_log(GV_LOG_WARN, "provider.silent",
               GV_STR("provider", endpoint->provider->provider->name),
               GV_STR("cause", gv_cause_name(response->cause)), GV_STR("why", endpoint->trouble));
    }
}

static enum gv_err ask(struct gv_proxy *proxy, const struct gv_provider_model *model)
{
    const struct gv_config *config = proxy->shared->config;
    struct gv_endpoint *endpoint;
    enum gv_err err = gv_endpoint_get(proxy->endpoints, &model->worker, &endpoint);
    if (err != GV_OK) {
        return err;
    }
    const struct gv_header field = {GV_SLICE(GV_PEER_MODEL_HEADER), gv_slice_text(model->remote)};
    const struct gv_http_call_request call = {
        .path = GV_PEER_POLL_PATH,
        .timeout_ms = config->worker_silence_ms > 0 ? config->worker_silence_ms : TIMEOUT_MS,
        .connect_ms = config->connect_timeout_ms,
        .on_head = on_head,
        .on_done = on_done,
        .owner = endpoint};
    return gv_provider_head_get(proxy, endpoint, call, field, NULL);
}

void gv_peer_poll_tick(struct gv_proxy *proxy, uint64_t now_ms)
{
    const struct gv_providers *providers = gv_proxy_view(proxy)->providers;
    for (uint32_t i = 0; i < gv_providers_model_count(providers); i++) {
        const struct gv_provider_model *model = providers->models[i];
        bool has_room = proxy->worker_calls.count < GV_ABORTS_MAX / 2; /* the rest is for aborts */
        if (model->provider->is_peer && has_room && !proxy->closing &&
            gv_provider_take_poll(model, now_ms, INTERVAL_MS)) {
            (void)ask(proxy, model); /* if that fails, the next question follows soon */
        }
    }
}
