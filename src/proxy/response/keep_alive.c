/* keep_alive.c - see keep_alive.h. */
#include "proxy/response/keep_alive.h"

static void schedule(struct gv_request *request, uint64_t now_ms)
{
    uint64_t interval_ms = request->proxy->shared->config->sse_keepalive_ms;
    request->holding.keep_alive_at_ms = interval_ms > 0 ? now_ms + interval_ms : 0;
}

void gv_keep_alive_begin(struct gv_request *request)
{
    if (request->plan.stream && !gv_keep_alive_is_on(request) &&
        gv_verdict_keep_alive(request->client->api).len > 0) {
        schedule(request, gv_request_now_ms(request));
    }
}

void gv_keep_alive_tick(struct gv_request *request, uint64_t now_ms)
{
    if (!gv_keep_alive_is_on(request) || now_ms < request->holding.keep_alive_at_ms) {
        return;
    }
    /* A verdict that has come is about to be relayed, with a head of its own. */
    bool has_verdict = gv_retry_state(&request->retry) == GV_RETRY_WAITING &&
                       gv_request_answer_leg(request)->has_head && !request->relay.started;
    if (request->retry.has_begun) {
        request->holding.keep_alive_at_ms = 0;
    } else if (!has_verdict) {
        gv_relay_own_event(request, gv_verdict_keep_alive(request->client->api));
        schedule(request, now_ms);
    }
}
