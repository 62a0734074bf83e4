/* body_memory.c - see body_memory.h. */
#include "proxy/continuation/body_memory.h"

#include "proxy/read/body.h"
#include "proxy/send/sending.h"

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
    gv_body_remember(request);
    gv_body_free(request);
    gv_sending_free_bodies(request, request->plan.leg_count);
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

void gv_body_memory_tick(struct gv_request *request)
{
    size_t room = gv_continuation_room(request);
    if (gv_retry_state(&request->retry) == GV_RETRY_RELAYING) {
        gv_sending_free_head(gv_request_answer_leg(request));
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
