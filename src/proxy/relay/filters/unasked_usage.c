/* unasked_usage.c - a filter that removes the token counts from a stream if the router has asked
 * for them (usage_option.h) and the client has not. SGLang sends counts even behind an error. */
#include "grapevine/api/unasked_usage.h"
#include "proxy/request/request_internal.h"

struct unasked_usage {
    struct gv_buffered_response copy; /* of the head, without a length */
    struct gv_unasked_usage stream;
};

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return request->usage_option.is_hidden && gv_answer_is_stream(head);
}

static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    struct unasked_usage *filter = state;
    gv_buffered_response_init(&filter->copy);
    gv_unasked_usage_init(&filter->stream, request->client->api, request->usage_option.only_at_end);
    if (!(*head)->has_content_length) {
        return GV_OK;
    }
    struct gv_head kept = **head;
    kept.has_content_length = false;
    *head = &filter->copy.answer;
    return gv_buffered_response_head(&filter->copy, &kept);
}

static enum gv_flow feed(struct unasked_usage *filter, struct gv_slice *bytes,
                         enum gv_unasked_keeping keeping)
{
    enum gv_err err = gv_unasked_usage_feed(&filter->stream, bytes, keeping);
    return err == GV_OK ? GV_FLOW_PASS : err == GV_ENOMEM ? GV_FLOW_NO_MEMORY : GV_FLOW_BAD;
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct unasked_usage *filter = state;
    const struct gv_answer_reader *reader = &gv_request_answer_leg(request)->reader;
    /* The reader and the token_counts filter have already searched these bytes. If they have found
     * neither a finish reason nor counts, the bytes pass without being parsed again. */
    bool is_plain = !request->filters.is_error && reader->form == GV_ANSWER_STREAM &&
                    !reader->is_finished && !request->usage.found[GV_USAGE_PROMPT] &&
                    !request->usage.has_placeholders;
    if ((is_plain || filter->stream.is_forced) && gv_unasked_usage_is_empty(&filter->stream)) {
        return GV_FLOW_PASS;
    }
    /* on_break() is called only in the state RELAYING. A worker that continues an answer may break
     * before that, and a held event would be lost, so no whole event is held until then. */
    bool may_hold =
        !request->retry.has_begun || gv_retry_state(&request->retry) == GV_RETRY_RELAYING;
    return feed(filter, bytes, may_hold ? GV_UNASKED_KEEP_FINISH : GV_UNASKED_KEEP_PART);
}

static enum gv_flow on_end(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    (void)request;
    return feed(state, bytes, GV_UNASKED_KEEP_NOTHING);
}

static struct gv_slice on_break(void *state)
{
    struct gv_slice bytes = gv_slice_of(NULL, 0);
    return feed(state, &bytes, GV_UNASKED_KEEP_PART) == GV_FLOW_PASS ? bytes : gv_slice_of(NULL, 0);
}

static void reset(void *state)
{
    struct unasked_usage *filter = state;
    gv_buffered_response_drop(&filter->copy);
    gv_unasked_usage_deinit(&filter->stream);
}

const struct gv_filter gv_filter_unasked_usage = {.state_bytes = sizeof(struct unasked_usage),
                                                  .takes_errors = true,
                                                  .applies = applies,
                                                  .head = on_head,
                                                  .data = on_data,
                                                  .end = on_end,
                                                  .broken = on_break,
                                                  .reset = reset};
