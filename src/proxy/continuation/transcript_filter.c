/*
 * transcript_filter.c - a filter for a stream that another worker may have to continue. It passes
 * on whole events only and keeps their text; after a break it fits the new events to those that the
 * client has. Its state is request->continuation, because that outlives the answer of one worker.
 */
#include "proxy/relay/filters/token_counts.h"
#include "proxy/request/request_internal.h"

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return request->continuation.state != GV_CONTINUATION_OFF && head->status == 200;
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    (void)state;
    enum gv_err err = gv_continuation_pass(request, bytes);
    if (err == GV_EINVAL) {
        request->continuation.pending_reason = GV_CUT_REFUSED;
        return GV_FLOW_BAD;
    }
    if (bytes->len == 0 && gv_transcript_holds_call(&request->continuation.transcript)) {
        gv_token_counts_add_piece(request);
    }
    return err == GV_OK ? GV_FLOW_PASS : GV_FLOW_NO_MEMORY;
}

/* Pass on what the transcript still holds, such as a last event without a closing blank line.
 * `*bytes` is empty, because the filters before this one keep no bytes of a stream. */
static enum gv_flow on_end(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    (void)state;
    GV_ASSERT(bytes->len == 0);
    *bytes = gv_continuation_rest(request);
    return GV_FLOW_PASS;
}

const struct gv_filter gv_filter_transcript = {.applies = applies, .data = on_data, .end = on_end};
