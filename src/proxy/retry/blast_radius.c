/* blast_radius.c - see blast_radius.h. */
#include "proxy/retry/blast_radius.h"

#include "grapevine/base/log.h"
#include "proxy/pd/handover.h"

static bool has_worker(const struct gv_blast_radius *radius, uint32_t index)
{
    for (uint32_t i = 0; i < radius->count; i++) {
        if (radius->workers[i] == index) {
            return true;
        }
    }
    return false;
}

/* Returns whether the worker of leg `i` was added. One that has not received the request is left
 * out: when a host with several engines goes down, the request must get past all of them. */
static bool add_worker(struct gv_request *request, uint32_t i)
{
    struct gv_blast_radius *radius = &request->blast_radius;
    const struct gv_leg *leg = &request->legs[i];
    const struct gv_connection *connection = leg->upstream.connection;
    if (gv_continuation_awaits_inquiry(request, i) &&
        !request->continuation.resumption->has_reached_worker) {
        return false;
    }
    if (radius->count == GV_STALLED_WORKERS_MAX || has_worker(radius, leg->worker) ||
        leg->endpoint->provider != NULL || leg->reservation.panics ||
        (connection != NULL && !gv_connection_is_delivered(connection))) {
        return false;
    }
    radius->workers[radius->count++] = leg->worker;
    radius->pools |= (uint8_t)(1U << request->plan.legs[i].pool);
    return true;
}

void gv_blast_radius_note_stall(struct gv_request *request, uint32_t i)
{
    request->blast_radius.is_stalled = true;
    if (add_worker(request, i) && gv_blast_radius_is_reached(request)) {
        /* Event: `worker` is the second one that has stalled while it had this request. The request
         * may be the cause, so it is sent to no further worker. */
        gv_log(GV_LOG_WARN, "request.confined", GV_STR("worker", request->legs[i].endpoint->url),
               GV_STR("tenant", request->queueing.tenant_name),
               GV_STR("request_id", request->client->request_id));
    }
}

void gv_blast_radius_note_timeout(struct gv_request *request, uint32_t i)
{
    const struct gv_leg *leg = &request->legs[i];
    bool is_inquiry = request->retry.has_begun && leg->upstream.begun_us == 0;
    const struct gv_resumption *resumption = request->continuation.resumption;
    bool was_sent = is_inquiry ? resumption->has_reached_worker : leg->upstream.sent_us > 0;
    uint64_t since_ms = is_inquiry ? resumption->called_at_ms : leg->upstream.since_ms;
    /* A worker of a pair also times out if its partner or the KV transfer fails (blame.h). */
    bool is_handover = request->handover != NULL && request->handover->blame.is_judged;
    if (was_sent && !is_handover &&
        gv_activity_last(request->proxy->shared->activity, GV_ACTIVITY_SERVED,
                         leg->endpoint->engine) < (since_ms + gv_request_now_ms(request)) / 2) {
        gv_blast_radius_note_stall(request, i);
    }
}

void gv_blast_radius_note_loser(struct gv_request *request)
{
    const struct gv_retry *retry = &request->retry;
    uint32_t i = retry->legs[0].is_active ? 0 : retry->answer_leg; /* decode waits for prefill */
    if (request->blast_radius.is_stalled && retry->legs[i].is_active) {
        (void)add_worker(request, i);
    }
}

bool gv_blast_radius_allows(const struct gv_request *request, const struct gv_worker *worker)
{
    const struct gv_blast_radius *radius = &request->blast_radius;
    /* A prefill or decode worker that has stalled is of no use without a partner. */
    enum gv_pool partner = worker->pool == GV_POOL_PREFILL ? GV_POOL_DECODE : GV_POOL_PREFILL;
    bool is_partner = worker->pool != GV_POOL_REGULAR && (radius->pools & 1U << partner) != 0 &&
                      (radius->pools & 1U << worker->pool) == 0;
    return !gv_blast_radius_is_reached(request) || has_worker(radius, worker->index) || is_partner;
}
