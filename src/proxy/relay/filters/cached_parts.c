/* cached_parts.c - a filter that corrects the token counts of a vLLM decode worker in the Messages
 * API, which reports the prompt as cached and uncached parts (api/cached_tokens.h). The correction
 * changes the length of the answer, so one that is not streamed is collected first. */
#include "grapevine/api/cached_tokens.h"
#include "proxy/pd/handover.h"
#include "proxy/relay/filters/replaced_body.h"

struct cached_parts {
    struct gv_cached_tokens tokens;
    bool is_stream;
    struct gv_replaced_body body;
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
    gv_cached_tokens_begin(&parts->tokens, request->client->api,
                           gv_handover_answer(request->handover));
    parts->is_stream = request->plan.stream;
    return gv_replaced_body_init(&parts->body, **head, head);
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct cached_parts *parts = state;
    (void)request;
    gv_buf_clear(&parts->body.out);
    enum gv_err err = parts->is_stream
                          ? gv_cached_tokens_divide(&parts->tokens, *bytes, &parts->body.out)
                          : gv_buf_append(&parts->body.collected, *bytes);
    *bytes = gv_buf_slice(&parts->body.out);
    return err == GV_OK ? GV_FLOW_PASS : err == GV_ENOMEM ? GV_FLOW_NO_MEMORY : GV_FLOW_BAD;
}

static enum gv_flow on_end(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct cached_parts *parts = state;
    enum gv_flow flow = on_data(state, request, bytes);
    if (flow != GV_FLOW_PASS || parts->is_stream) {
        return flow;
    }
    enum gv_err err = gv_cached_tokens_divide(&parts->tokens, gv_buf_slice(&parts->body.collected),
                                              &parts->body.out);
    *bytes = gv_buf_slice(&parts->body.out);
    gv_buffered_response_set_length(&parts->body.copy, bytes->len);
    return err == GV_OK ? GV_FLOW_PASS : GV_FLOW_NO_MEMORY;
}

static void reset(void *state)
{
    struct cached_parts *parts = state;
    gv_replaced_body_deinit(&parts->body);
}

const struct gv_filter gv_filter_cached_parts = {.state_bytes = sizeof(struct cached_parts),
                                                 .applies = applies,
                                                 .head = on_head,
                                                 .data = on_data,
                                                 .end = on_end,
                                                 .reset = reset};
