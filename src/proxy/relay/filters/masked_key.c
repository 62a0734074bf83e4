/*
 * masked_key.c - a filter that hides the worker's key in the body of an error, however long that
 * is. Only the beginning of an error is held for its verdict, and receiving.c masks that part.
 */
#include "grapevine/http/mask.h"
#include "proxy/relay/leg_answer.h"

struct masking {
    struct gv_buf text; /* owned: the last output, and then the bytes that may begin a key */
    size_t sent_bytes;
};

static const char *key_of(const struct gv_request *request)
{
    return gv_leg_key(request, &request->legs[request->retry.answer_leg]);
}

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return head->status >= 400 && strlen(key_of(request)) >= GV_MASK_SECRET_BYTES_MIN;
}

static enum gv_err on_head(void *state, struct gv_request *, const struct gv_head **)
{
    struct masking *masking = state;
    gv_buf_init(&masking->text, GV_MEM_BUFFER, UINT32_MAX);
    return GV_OK;
}

static enum gv_flow pass(struct masking *masking, const char *key, size_t kept_bytes,
                         struct gv_slice *bytes)
{
    gv_buf_consume(&masking->text, masking->sent_bytes);
    if (gv_buf_append(&masking->text, *bytes) != GV_OK) {
        return GV_FLOW_NO_MEMORY;
    }
    gv_mask(&masking->text, gv_slice_text(key));
    *bytes = gv_buf_slice(&masking->text);
    bytes->len -= bytes->len < kept_bytes ? bytes->len : kept_bytes;
    masking->sent_bytes = bytes->len;
    return GV_FLOW_PASS;
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    const char *key = key_of(request);
    return pass(state, key, GV_MASK_ESCAPE_BYTES * strlen(key), bytes);
}

static enum gv_flow on_end(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    return pass(state, key_of(request), 0, bytes);
}

static void reset(void *state)
{
    gv_buf_deinit(&((struct masking *)state)->text);
}

const struct gv_filter gv_filter_masked_key = {.state_bytes = sizeof(struct masking),
                                               .takes_errors = true,
                                               .applies = applies,
                                               .head = on_head,
                                               .data = on_data,
                                               .end = on_end,
                                               .reset = reset};
