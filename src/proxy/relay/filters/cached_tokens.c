/* cached_tokens.c - a filter that puts prefill's number of cached tokens into the answer of a vLLM
 * decode worker; see api/cached_tokens.h. */
#include "grapevine/api/cached_tokens.h"
#include "proxy/pd/handover.h"

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    (void)head;
    return request->handover != NULL && request->handover->has_cache &&
           !gv_usage_is_in_parts(request->client->api);
}

static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    (void)head;
    gv_cached_tokens_begin(state, request->client->api, gv_handover_answer(request->handover));
    return GV_OK;
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    *bytes = gv_cached_tokens_correct(state, *bytes, &request->proxy->corrected);
    return GV_FLOW_PASS;
}

const struct gv_filter gv_filter_cached_tokens = {.state_bytes = sizeof(struct gv_cached_tokens),
                                                  .applies = applies,
                                                  .head = on_head,
                                                  .data = on_data};
