/* broken_answer.c - see broken_answer.h. */
#include "proxy/request/broken_answer.h"

#include "grapevine/net/work_queue.h"
#include "proxy/request/leg_failure.h"

static bool is_relaying(const struct gv_request *request)
{
    return gv_retry_state(&request->retry) == GV_RETRY_RELAYING;
}

bool gv_broken_answer_judge(struct gv_request *request, uint32_t i, struct gv_retry_event *event)
{
    struct gv_slice end;
    if (!is_relaying(request) || i != request->retry.answer_leg) {
        return false;
    }
    request->excluded_count = 0; /* workers that failed before the last part may have recovered */
    request->continuation.doubt = GV_CUT_NONE;
    event->can_continue = gv_continuation_is_possible(request);
    if (!gv_continuation_is_complete(request, &end)) {
        return false;
    }
    if (end.len > 0) {
        gv_relay_body(request, end);
    }
    gv_request_run(request, (struct gv_retry_event){.kind = GV_RETRY_END, .leg = i},
                   gv_slice_of(NULL, 0));
    return true;
}

/* Is there a worker of a kind that can continue the answer, in whatever state? */
static bool has_fit_kind(const struct gv_request *request)
{
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    for (uint32_t i = 0; i < view->count; i++) {
        if (gv_continuation_allows(request, &view->workers[i])) {
            return true;
        }
    }
    return false;
}

void gv_broken_answer_find_worker(struct gv_request *request, uint32_t but,
                                  struct gv_retry_event *event)
{
    gv_legs_find_alternatives(request, but, event);
    if (request->retry.has_begun && !event->has_another) {
        struct gv_continuation *continuation = &request->continuation;
        bool has_kind = has_fit_kind(request);
        event->may_recover = event->may_recover && has_kind;
        if (!has_kind && gv_transcript_is_reasoning(&continuation->transcript)) {
            continuation->doubt = GV_CUT_REASONING;
        } else if (continuation->doubt != GV_CUT_REFUSED) {
            continuation->doubt = GV_CUT_NO_WORKER;
        }
    }
}

bool gv_broken_answer_move(struct gv_request *request, enum gv_cause cause)
{
    uint32_t i = request->retry.answer_leg;
    struct gv_retry_event event = {.kind = GV_RETRY_MOVE, .leg = i, .cause = cause};
    if (!is_relaying(request)) {
        return false;
    }
    request->excluded_count = 0;
    (void)gv_transcript_read(&request->continuation.transcript); /* it decides which kinds can */
    gv_broken_answer_find_worker(request, request->legs[i].worker, &event);
    event.can_continue = event.has_another && gv_continuation_is_possible(request);
    gv_request_run(request, event, gv_slice_of(NULL, 0));
    if (is_relaying(request) && cause != GV_CAUSE_DRAINED) {
        gv_continuation_cut(request); /* the client gets the end that the worker has sent */
    }
    return !is_relaying(request);
}

/* ---- errors inside a stream ---- */

size_t gv_broken_answer_find_error(const struct gv_request *request, struct gv_slice bytes)
{
    return request->continuation.state == GV_CONTINUATION_OFF
               ? SIZE_MAX
               : gv_stream_event_find_failure(request->client->api, bytes);
}

/* ---- memory ---- */

/* No attempt will send these bodies again. */
static void release_bodies(struct gv_request *request)
{
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        const struct gv_upstream *upstream = &request->legs[i].upstream;
        bool is_taken =
            upstream->phase == GV_UPSTREAM_ANSWERING && upstream->body_sent == upstream->body.len;
        if (upstream->phase != GV_UPSTREAM_OFF && !is_taken) {
            return; /* it is being sent, or may be sent again on another connection */
        }
    }
    if (request->body.room == 0 || gv_plan_own_model(&request->plan) != GV_OK) {
        return;
    }
    gv_leg_failure_remember_body(request);
    gv_work_free_buf(request->proxy->loop, &request->body);
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        gv_work_free_buf(request->proxy->loop, &request->legs[i].added);
    }
}

/* May `room` bytes be kept for one more answer? Each loop has an equal share of the node's limit.
 */
static enum gv_cut_reason judge_room(const struct gv_proxy *proxy, size_t room)
{
    const struct gv_config *config = proxy->shared->config;
    uint64_t share = config->continuation_node_bytes / proxy->shared->loop_count;
    if (room > config->continuation_stream_bytes) {
        return GV_CUT_SIZE;
    }
    bool is_short = gv_mem_used(GV_MEM_BUFFER) >= proxy->buffer_budget_bytes / 2;
    return is_short || proxy->continuation_bytes + room > share ? GV_CUT_MEMORY : GV_CUT_NONE;
}

void gv_broken_answer_tick(struct gv_request *request)
{
    size_t room = gv_continuation_room(request);
    if (is_relaying(request)) {
        gv_buf_reset(&request->legs[request->retry.answer_leg].head);
        enum gv_cut_reason reason =
            room > 0 ? judge_room(request->proxy, room) : request->continuation.transcript.limit;
        if (reason != GV_CUT_NONE) {
            gv_continuation_forget(request, reason);
            room = 0;
        }
        if (!gv_continuation_needs_body(request) && !request->upload.is_open) {
            release_bodies(request);
        }
    }
    request->proxy->continuation_bytes += room;
}
