/*
 * holding.c - a filter that holds an answer that is not streamed until it is whole. If its worker
 * breaks in the middle, the client has got nothing, and the request is retried.
 *
 * Engines write such an answer at once, so most arrive in one read and are passed on without a
 * copy. Others cost a copy, the time between their first byte and their last, and memory: at most
 * --max-held-response-size for each. An answer that is larger, or of unknown length, is passed on
 * as it arrives.
 */
#include "proxy/request/request_internal.h"

struct holding {
    struct gv_buf held; /* owned */
    size_t whole_bytes; /* of the answer; 0: it is not held after all */
};

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return head->has_content_length && head->status / 100 == 2 &&
           head->content_length <= request->proxy->shared->config->held_response_bytes;
}

static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    struct holding *holding = state;
    (void)request;
    holding->whole_bytes = (size_t)(*head)->content_length;
    gv_buf_init(&holding->held, GV_MEM_BUFFER, holding->whole_bytes);
    return GV_OK;
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct holding *holding = state;
    struct gv_buf *held = &holding->held;
    (void)request;
    if (held->len == 0 &&
        (bytes->len >= holding->whole_bytes || gv_buf_fit(held, holding->whole_bytes) != GV_OK)) {
        holding->whole_bytes = 0; /* it is whole, or there is no memory */
        return GV_FLOW_PASS;
    }
    if (gv_buf_append(held, *bytes) != GV_OK) {
        return GV_FLOW_BAD; /* more than was announced */
    }
    *bytes = held->len == holding->whole_bytes ? gv_buf_slice(held) : gv_slice_of(NULL, 0);
    return GV_FLOW_PASS;
}

static void reset(void *state)
{
    gv_buf_deinit(&((struct holding *)state)->held);
}

const struct gv_filter gv_filter_holding = {.state_bytes = sizeof(struct holding),
                                            .applies = applies,
                                            .head = on_head,
                                            .data = on_data,
                                            .reset = reset};
