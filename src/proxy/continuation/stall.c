/* stall.c - see stall.h. */
#include "proxy/continuation/stall.h"

#include "grapevine/engines/engine.h"
#include "grapevine/routing/health/outlier.h"

bool gv_stall_is_quiet(const struct gv_leg *leg, uint64_t now_ms)
{
    const struct gv_upstream *upstream = &leg->upstream;
    return upstream->phase == GV_UPSTREAM_ANSWERING && !upstream->paused &&
           now_ms >= upstream->since_ms + GV_ACTIVITY_TICK_MS;
}

/* An engine that has closed its port needs a test of its own, because it does not look silent: it
 * may keep sending SSE comments, and each refused connection counts as a sign of life. */
bool gv_stall_is_gone(const struct gv_request *request, const struct gv_leg *leg, uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    if (leg->reservation.has_load && gv_outlier_get(shared->load, leg->worker).is_ejected) {
        return true;
    }
    uint64_t limit_ms = shared->config->worker_silence_ms;
    uint64_t closed_ms = gv_activity_closed_since(shared->activity, leg->endpoint->engine);
    /* If the leg was sent after `closed_ms`, the port has been open again since then. */
    if (closed_ms == 0 || limit_ms == 0 || now_ms < closed_ms + limit_ms / 2 ||
        leg->upstream.sent_us == 0 || leg->upstream.sent_us / 1000 > closed_ms) {
        return gv_activity_is_silent(shared->activity, leg->endpoint->engine);
    }
    return leg->kind->stops_with_its_port;
}

/* Nothing is left to do: the connection has recorded the reply in the activity table when its first
 * byte came, and any status shows that the engine is alive. */
static void on_ping_answer(void *owner, const struct gv_http_call_response *response)
{
    (void)owner;
    (void)response;
}

/* The event loop sends its own ping, because health checks may be off or rare, and have ended for a
 * drained worker. The time for the reply counts from the ping and not from the engine's last byte,
 * since a node that was itself suspended sends the ping late. */
bool gv_stall_awaits_ping(struct gv_request *request, uint64_t now_ms)
{
    struct gv_proxy *proxy = request->proxy;
    const struct gv_leg *leg = gv_request_answer_leg(request);
    if (!gv_retry_is_answering(&request->retry) || !gv_stall_is_quiet(leg, now_ms)) {
        return false;
    }
    struct gv_endpoint *endpoint = leg->endpoint;
    uint64_t half_ms = leg->upstream.limits.idle_ms / 2;
    uint64_t alive_at_ms = gv_activity_heard_at(proxy->shared->activity, endpoint->engine);
    if (half_ms == 0 || now_ms < alive_at_ms + half_ms) {
        return false;
    }
    const struct gv_http_call_request ping = {
        .worker = gv_registry_find_index(gv_proxy_view(proxy), leg->worker),
        .method = "GET",
        .path = "/v1/models",
        .timeout_ms = half_ms,
        .on_done = on_ping_answer};
    if (endpoint->pinged_at_ms <= alive_at_ms && ping.worker != NULL &&
        gv_http_call_start(&proxy->worker_calls, endpoint, &ping, NULL) == GV_OK) {
        endpoint->pinged_at_ms = now_ms;
    }
    return now_ms < endpoint->pinged_at_ms + half_ms;
}

enum gv_cause gv_stall_judge(const struct gv_request *request, uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    /* The answer of a provider cannot move, so the idle timeout ends it. */
    if (request->plan.provider != NULL || !gv_retry_is_answering(&request->retry) ||
        !gv_stall_is_quiet(gv_request_answer_leg(request), now_ms)) {
        return GV_CAUSE_NONE;
    }
    const struct gv_leg *leg = gv_request_answer_leg(request);
    if (gv_stall_is_gone(request, leg, now_ms)) {
        return GV_CAUSE_SILENT;
    }
    uint64_t idle_ms = leg->upstream.limits.idle_ms;
    uint64_t since_ms = leg->upstream.since_ms;
    /* An engine that is alive sends something within the longer of these two timeouts, because it
     * is pinged (gv_stall_awaits_ping()) or probed (silence.h) before they end. */
    uint64_t fresh_ms =
        idle_ms > shared->config->worker_silence_ms ? idle_ms : shared->config->worker_silence_ms;
    uint64_t alive_at_ms = gv_activity_heard_at(shared->activity, leg->endpoint->engine);
    bool is_alive = alive_at_ms > since_ms + GV_ACTIVITY_TICK_MS && now_ms < alive_at_ms + fresh_ms;
    return idle_ms > 0 && now_ms >= since_ms + idle_ms && is_alive ? GV_CAUSE_TIMEOUT
                                                                   : GV_CAUSE_NONE;
}

bool gv_stall_affects_worker(const struct gv_request *request, const struct gv_worker *worker)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint64_t now_ms = gv_request_now_ms(request);
    uint64_t since_ms;
    return gv_activity_is_awaited(shared->activity, worker->engine, now_ms, &since_ms) &&
           now_ms >= gv_activity_served_at(shared->activity, worker->engine) +
                         shared->config->stream_idle_timeout_ms / 2;
}
