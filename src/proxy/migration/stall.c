/* stall.c - see stall.h. */
#include "proxy/migration/stall.h"

#include "grapevine/engines/engine.h"
#include "grapevine/routing/health/not_now.h"
#include "grapevine/routing/health/outlier.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/retry/blast_radius.h"

static bool is_quiet(const struct gv_leg *leg, uint64_t now_ms)
{
    const struct gv_upstream *upstream = &leg->upstream;
    return upstream->phase == GV_UPSTREAM_ANSWERING && !upstream->paused &&
           now_ms >= upstream->since_ms + GV_ACTIVITY_TICK_MS;
}

bool gv_stall_is_awaited(const struct gv_request *request, uint32_t i, uint64_t now_ms)
{
    const struct gv_leg *leg = &request->legs[i];
    bool waits = leg->upstream.phase == GV_UPSTREAM_CONNECTING ||
                 leg->upstream.phase == GV_UPSTREAM_WAITING || is_quiet(leg, now_ms) ||
                 gv_continuation_awaits_inquiry(request, i);
    return waits && (leg->endpoint->provider == NULL || leg->endpoint->provider->provider->is_peer);
}

/* An engine that has closed its port needs a test of its own, because it does not look silent: it
 * may keep sending SSE comments, and each refused connection counts as a sign of life. */
static bool has_shut_down(const struct gv_request *request, const struct gv_leg *leg,
                          uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint64_t limit_ms = shared->config->worker_silence_ms;
    uint64_t closed_ms = gv_activity_closed_since(shared->activity, leg->endpoint->engine);
    /* If the leg was sent after `closed_ms`, the port has been open again since then. */
    return leg->kind->stops_with_its_port && closed_ms > 0 && limit_ms > 0 &&
           now_ms >= closed_ms + limit_ms / 2 && leg->upstream.sent_us > 0 &&
           leg->upstream.sent_us / 1000 <= closed_ms;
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
static bool awaits_ping(struct gv_request *request, const struct gv_leg *leg, uint64_t now_ms)
{
    struct gv_proxy *proxy = request->proxy;
    struct gv_endpoint *endpoint = leg->endpoint;
    uint64_t half_ms = leg->upstream.limits.idle_ms / 2;
    uint64_t alive_at_ms =
        gv_activity_last(proxy->shared->activity, GV_ACTIVITY_HEARD, endpoint->engine);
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

static bool is_idle_but_alive(const struct gv_request *request, const struct gv_leg *leg,
                              uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint64_t idle_ms = leg->upstream.limits.idle_ms;
    uint64_t since_ms = leg->upstream.since_ms;
    /* An engine that is alive sends something within the longer of these two timeouts, because it
     * is pinged (awaits_ping()) or probed (silence.h) before they end. */
    uint64_t fresh_ms =
        idle_ms > shared->config->worker_silence_ms ? idle_ms : shared->config->worker_silence_ms;
    uint64_t alive_at_ms =
        gv_activity_last(shared->activity, GV_ACTIVITY_HEARD, leg->endpoint->engine);
    bool is_alive = alive_at_ms > since_ms + GV_ACTIVITY_TICK_MS && now_ms < alive_at_ms + fresh_ms;
    return idle_ms > 0 && now_ms >= since_ms + idle_ms && is_alive;
}

bool gv_stall_suspends_idle_timeout(struct gv_request *request, uint64_t now_ms)
{
    const struct gv_leg *leg = gv_request_answer_leg(request);
    if (!gv_retry_is_answering(&request->retry) || !is_quiet(leg, now_ms)) {
        return false;
    }
    /* The ping is checked first, so that a reply which another event loop records in between is not
     * missed. A confined request could not fail over after the timeout, as others can. */
    return awaits_ping(request, leg, now_ms) ||
           (request->plan.provider == NULL && !has_shut_down(request, leg, now_ms) &&
            (is_idle_but_alive(request, leg, now_ms) || gv_blast_radius_is_reached(request)));
}

/* Do requests wait for `engine`, none of which has got output for half of the idle timeout? */
static bool serves_nobody(const struct gv_request *request, uint32_t engine)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint64_t now_ms = gv_request_now_ms(request);
    uint64_t since_ms;
    return gv_activity_is_awaited(shared->activity, engine, now_ms, &since_ms) &&
           now_ms >= gv_activity_last(shared->activity, GV_ACTIVITY_SERVED, engine) +
                         shared->config->stream_idle_timeout_ms / 2;
}

static struct gv_stall judge_leg(const struct gv_request *request, uint32_t i, uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    const struct gv_leg *leg = &request->legs[i];
    uint32_t engine = leg->endpoint->engine;
    bool is_answering = gv_retry_is_answering(&request->retry);
    bool is_paused =
        leg->endpoint->provider == NULL && gv_activity_is_withheld(shared->activity, engine);
    /* A trainer that pauses its engines means their rollouts to go on there. */
    bool stays = is_paused && shared->config->enable_rl &&
                 gv_not_now_order(shared->load, leg->worker).halts != 0;
    if (has_shut_down(request, leg, now_ms) || (is_paused && !is_answering && !stays)) {
        return (struct gv_stall){GV_CAUSE_SILENT, i, false};
    }
    struct gv_outlier outlier = gv_outlier_get(shared->load, leg->worker);
    /* The last engine of a model is not ejected, but a fallback may take its requests. */
    bool may_fall_back = request->model_plans != NULL && !request->retry.has_begun;
    struct gv_outlier target = gv_outlier_get(shared->load, gv_leg_target(leg));
    bool is_silent = gv_activity_is_silent(shared->activity, engine);
    if (outlier.is_ejected || target.is_ejected || (outlier.is_frozen && may_fall_back) ||
        is_silent) {
        /* An engine that scales down refuses several ranks at once, and none of them hangs. */
        bool is_only_lost = target.is_lost && !target.is_frozen && !outlier.is_frozen && !is_silent;
        return (struct gv_stall){GV_CAUSE_SILENT, i, !is_only_lost};
    }
    if (is_answering && is_idle_but_alive(request, leg, now_ms)) {
        return (struct gv_stall){GV_CAUSE_TIMEOUT, i, !is_paused && serves_nobody(request, engine)};
    }
    return (struct gv_stall){GV_CAUSE_NONE, i, outlier.is_frozen};
}

struct gv_stall gv_stall_find(const struct gv_request *request, uint64_t now_ms)
{
    const struct gv_retry *retry = &request->retry;
    struct gv_stall found = {GV_CAUSE_NONE, retry->answer_leg, false};
    for (uint32_t i = 0; i < retry->leg_count && found.cause == GV_CAUSE_NONE; i++) {
        /* Once there is output, prefill no longer matters, and a provider's answer cannot move. */
        bool matters = !gv_retry_is_answering(retry) ||
                       (i == retry->answer_leg && request->plan.provider == NULL);
        if (matters && retry->legs[i].is_active && gv_stall_is_awaited(request, i, now_ms)) {
            struct gv_stall stall = judge_leg(request, i, now_ms);
            found = stall.cause != GV_CAUSE_NONE || stall.is_hang ? stall : found;
        }
    }
    return found;
}

bool gv_stall_allows_target(const struct gv_request *request, const struct gv_worker *worker)
{
    const struct gv_migration *migration = &request->migration;
    return migration->cause == GV_CAUSE_NONE ||
           (worker->index != migration->from && worker->engine != migration->from &&
            !(migration->cause == GV_CAUSE_TIMEOUT && serves_nobody(request, worker->engine)));
}
