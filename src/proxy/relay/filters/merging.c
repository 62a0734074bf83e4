/*
 * merging.c - a filter that gives the client of a prefill/decode request one answer with the
 * log-probabilities of both legs; see api/merge.h. The bytes of decode wait until the answer of
 * prefill is complete.
 */
#include "grapevine/api/merge.h"
#include "proxy/pd/handover.h"

struct merging {
    struct gv_merge merge;
    struct gv_buffered_response copy; /* of the head */
    struct gv_buf out;                /* owned: the output of the last call */
    bool has_prefill;                 /* `merge` has read the response of prefill */
};

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return request->handover != NULL && !request->handover->is_sequential &&
           request->prompt.logprobs && head->status / 100 == 2 &&
           gv_head_find(head, "content-encoding").data == NULL;
}

static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    struct merging *merging = state;
    gv_merge_init(&merging->merge);
    merging->merge.echoes = request->prompt.extras.echo;
    gv_buffered_response_init(&merging->copy);
    gv_buf_init(&merging->out, GV_MEM_BUFFER, SIZE_MAX / 2);
    merging->merge.stream =
        gv_slice_starts_with(gv_head_find(*head, "content-type"), "text/event-stream");
    enum gv_err err = gv_buffered_response_head(&merging->copy, *head);
    merging->copy.answer.has_content_length = false; /* known at the end, or never */
    *head = &merging->copy.answer;
    return err;
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct merging *merging = state;
    const struct gv_handover *handover = request->handover;
    if (!handover->is_complete) {
        return gv_merge_hold(&merging->merge, *bytes) == GV_OK ? GV_FLOW_WAIT : GV_FLOW_NO_MEMORY;
    }
    if (!handover->keeps_answer) {
        return GV_FLOW_BAD; /* prefill's response did not fit, and decode's alone is incomplete */
    }
    if (!merging->has_prefill) {
        merging->has_prefill = true;
        gv_merge_prefill(&merging->merge, gv_buf_slice(&handover->answer));
        gv_merge_prefill_end(&merging->merge);
        gv_handover_drop_answer(request->handover);
    }
    gv_buf_reset(&merging->out);
    enum gv_err err = gv_merge_feed(&merging->merge, *bytes, &merging->out);
    *bytes = gv_buf_slice(&merging->out);
    return err == GV_OK ? GV_FLOW_PASS : err == GV_ETOOBIG ? GV_FLOW_BAD : GV_FLOW_NO_MEMORY;
}

static enum gv_flow on_end(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct merging *merging = state;
    enum gv_flow flow = on_data(state, request, bytes);
    if (flow != GV_FLOW_PASS) {
        return flow;
    }
    enum gv_err err = gv_merge_end(&merging->merge, &merging->out);
    *bytes = gv_buf_slice(&merging->out);
    if (!merging->merge.stream) {
        gv_buffered_response_set_length(&merging->copy, bytes->len);
    }
    return err == GV_OK ? GV_FLOW_PASS : GV_FLOW_NO_MEMORY;
}

static void reset(void *state)
{
    struct merging *merging = state;
    gv_merge_deinit(&merging->merge);
    gv_buffered_response_drop(&merging->copy);
    gv_buf_deinit(&merging->out);
}

const struct gv_filter gv_filter_merging = {.state_bytes = sizeof(struct merging),
                                            .applies = applies,
                                            .head = on_head,
                                            .data = on_data,
                                            .end = on_end,
                                            .reset = reset};
