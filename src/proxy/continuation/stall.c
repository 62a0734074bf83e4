/* stall.c - see stall.h. */
#include "proxy/continuation/stall.h"

#include "grapevine/engines/engine.h"

bool gv_stall_is_quiet(const struct gv_leg *leg, uint64_t now_ms)
{
    const struct gv_upstream *upstream = &leg->upstream;
    return upstream->phase == GV_UPSTREAM_ANSWERING && !upstream->paused &&
           now_ms >= upstream->since_ms + GV_ACTIVITY_TICK_MS;
}

/* Such an engine may go on sending comments, and each refused connection looks like life. */
bool gv_stall_is_gone(const struct gv_request *request, const struct gv_leg *leg, uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint64_t limit_ms = shared->config->worker_silence_ms;
    uint64_t closed_ms = gv_activity_closed_since(shared->activity, leg->endpoint->engine);
    /* A request that was sent later has found the port open again. */
    if (closed_ms == 0 || limit_ms == 0 || now_ms < closed_ms + limit_ms / 2 ||
        leg->upstream.sent_us == 0 || leg->upstream.sent_us / 1000 > closed_ms) {
        return gv_activity_is_silent(shared->activity, leg->endpoint->engine);
    }
    return leg->kind->stops_with_its_port;
}

/* The answer was noted when its first byte came, and any status will do. */
static void on_ping_answer(void *owner, const struct gv_http_call_response *response)
{
    (void)owner;
    (void)response;
}

/* Health checks may be off, rare, or over because the worker is drained, so the loop asks by
 * itself. The time for the answer runs from the question: a node that has stood still could not
 * ask. */
bool gv_stall_awaits_ping(struct gv_request *request, uint64_t now_ms)
{
    struct gv_proxy *proxy = request->proxy;
    const struct gv_leg *leg = gv_request_answer_leg(request);
    if (!gv_retry_is_answering(&request->retry) || !gv_stall_is_quiet(leg, now_ms)) {
        return false;
    }
    struct gv_endpoint *endpoint = leg->endpoint;
    uint64_t half_ms = leg->upstream.limits.idle_ms / 2;
    uint64_t heard_at_ms = gv_activity_heard_at(proxy->shared->activity, endpoint->engine);
    if (half_ms == 0 || now_ms < heard_at_ms + half_ms) {
        return false;
    }
    const struct gv_http_call_request ping = {
        .worker = gv_registry_find_index(gv_proxy_view(proxy), leg->worker),
        .method = "GET",
        .path = "/v1/models",
        .timeout_ms = half_ms,
        .on_done = on_ping_answer};
    if (endpoint->pinged_at_ms <= heard_at_ms && ping.worker != NULL &&
        gv_http_call_start(&proxy->aborts, endpoint, &ping, NULL) == GV_OK) {
        endpoint->pinged_at_ms = now_ms;
    }
    return now_ms < endpoint->pinged_at_ms + half_ms;
}

enum gv_cause gv_stall_judge(const struct gv_request *request, uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    if (!gv_retry_is_answering(&request->retry) ||
        !gv_stall_is_quiet(gv_request_answer_leg(request), now_ms)) {
        return GV_CAUSE_NONE;
    }
    const struct gv_leg *leg = gv_request_answer_leg(request);
    if (gv_stall_is_gone(request, leg, now_ms)) {
        return GV_CAUSE_SILENT;
    }
    uint64_t idle_ms = leg->upstream.limits.idle_ms;
    uint64_t since_ms = leg->upstream.since_ms;
    /* A live engine is heard within either time: see gv_stall_awaits_ping() and silence.h. */
    uint64_t fresh_ms =
        idle_ms > shared->config->worker_silence_ms ? idle_ms : shared->config->worker_silence_ms;
    uint64_t heard_at_ms = gv_activity_heard_at(shared->activity, leg->endpoint->engine);
    bool lives = heard_at_ms > since_ms + GV_ACTIVITY_TICK_MS && now_ms < heard_at_ms + fresh_ms;
    return idle_ms > 0 && now_ms >= since_ms + idle_ms && lives ? GV_CAUSE_TIMEOUT : GV_CAUSE_NONE;
}

bool gv_stall_is_at(const struct gv_request *request, const struct gv_worker *worker)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint64_t now_ms = gv_request_now_ms(request);
    uint64_t since_ms;
    return gv_activity_is_awaited(shared->activity, worker->engine, now_ms, &since_ms) &&
           now_ms >= gv_activity_served_at(shared->activity, worker->engine) +
                         shared->config->stream_idle_timeout_ms / 2;
}
