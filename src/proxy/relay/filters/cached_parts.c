/* cached_parts.c - what cached_tokens.c does, for an API that gives the prompt in parts. The length
 * of the answer changes, so one that is no stream is collected. */
#include "grapevine/api/cached_tokens.h"
#include "proxy/pd/handover.h"

struct cached_parts {
    struct gv_cached_tokens tokens;
    bool is_stream;
    struct gv_buffered_response copy; /* of the head */
    struct gv_buf collected;          /* owned: decode's body */
    struct gv_buf out;                /* owned: what is passed on */
};

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return request->handover != NULL && request->handover->has_cache && head->status == 200 &&
           gv_usage_is_in_parts(request->client->api) &&
           gv_head_find(head, "content-encoding").data == NULL;
}

static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    struct cached_parts *parts = state;
    struct gv_head kept = **head;
    kept.has_content_length = false;
    gv_cached_tokens_begin(&parts->tokens, request->client->api,
                           gv_handover_answer(request->handover));
    parts->is_stream = request->plan.stream;
    gv_buffered_response_init(&parts->copy);
    gv_buf_init(&parts->collected, GV_MEM_BUFFER, GV_API_REWRITTEN_BYTES_MAX);
    gv_buf_init(&parts->out, GV_MEM_BUFFER, SIZE_MAX / 2);
    *head = &parts->copy.answer;
    return gv_buffered_response_head(&parts->copy, &kept);
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct cached_parts *parts = state;
    (void)request;
    gv_buf_clear(&parts->out);
    enum gv_err err = parts->is_stream
                          ? gv_cached_tokens_divide(&parts->tokens, *bytes, &parts->out)
                          : gv_buf_append(&parts->collected, *bytes);
    *bytes = gv_buf_slice(&parts->out);
    return err == GV_OK ? GV_FLOW_PASS : err == GV_ENOMEM ? GV_FLOW_NO_MEMORY : GV_FLOW_BAD;
}

static enum gv_flow on_end(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct cached_parts *parts = state;
    enum gv_flow flow = on_data(state, request, bytes);
    if (flow != GV_FLOW_PASS || parts->is_stream) {
        return flow;
    }
    enum gv_err err =
        gv_cached_tokens_divide_body(&parts->tokens, gv_buf_slice(&parts->collected), &parts->out);
    *bytes = gv_buf_slice(&parts->out);
    gv_buffered_response_set_length(&parts->copy, bytes->len);
    return err == GV_OK ? GV_FLOW_PASS : GV_FLOW_NO_MEMORY;
}

static void reset(void *state)
{
    struct cached_parts *parts = state;
    gv_buffered_response_drop(&parts->copy);
    gv_buf_deinit(&parts->collected);
    gv_buf_deinit(&parts->out);
}

const struct gv_filter gv_filter_cached_parts = {.state_bytes = sizeof(struct cached_parts),
                                                 .applies = applies,
                                                 .head = on_head,
                                                 .data = on_data,
                                                 .end = on_end,
                                                 .reset = reset};
