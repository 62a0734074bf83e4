/* unasked_usage.c - a filter that takes the event with the token counts out of a stream whose
 * client has not asked for it. The router has: see usage_asking.h. */
#include "proxy/request/request_internal.h"

struct unasked_usage {
    struct gv_buffered_response copy; /* of the head, if it has a length */
    struct gv_buf held;               /* owned: the beginning of an event */
    struct gv_buf out;                /* owned: what is passed on */
};

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return request->is_usage_asked && head->status == 200 && gv_answer_is_stream(head);
}

static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    struct unasked_usage *filter = state;
    (void)request;
    gv_buffered_response_init(&filter->copy);
    gv_buf_init(&filter->held, GV_MEM_BUFFER, GV_API_REWRITTEN_BYTES_MAX);
    gv_buf_init(&filter->out, GV_MEM_BUFFER, GV_API_REWRITTEN_BYTES_MAX);
    struct gv_head kept = **head;
    kept.has_content_length = false;
    *head = &filter->copy.answer;
    return gv_buffered_response_head(&filter->copy, &kept);
}

/* Do `bytes` end with an empty line? */
static bool ends_event(const uint8_t *bytes, size_t len)
{
    return len >= 3 && bytes[len - 1] == '\n' &&
           (bytes[len - 2] == '\n' || (bytes[len - 2] == '\r' && bytes[len - 3] == '\n'));
}

/* The length of the first event; 0: it is incomplete. */
static size_t event_bytes(struct gv_slice bytes)
{
    for (size_t len = 1; len <= bytes.len; len++) {
        if (ends_event(bytes.data, len)) {
            return len;
        }
    }
    return 0;
}

/* Quotes in generated text are escaped, so it cannot look like these members. */
static bool has(struct gv_slice event, const char *text)
{
    return gv_slice_find(event, gv_slice_text(text)) != NULL;
}

static bool is_counts_alone(struct gv_slice event)
{
    return has(event, "\"prompt_tokens\"") &&
           (has(event, "\"choices\":[]") || has(event, "\"choices\": []"));
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct unasked_usage *filter = state;
    /* The filter `usage` has searched these bytes already, so a token costs nothing here. */
    if (filter->held.len == 0 && !request->usage.found[GV_USAGE_PROMPT] &&
        ends_event(bytes->data, bytes->len)) {
        return GV_FLOW_PASS;
    }
    gv_buf_clear(&filter->out);
    enum gv_err err = gv_buf_append(&filter->held, *bytes);
    while (err == GV_OK) {
        struct gv_slice event = gv_buf_slice(&filter->held);
        event.len = event_bytes(event);
        if (event.len == 0) {
            break;
        }
        err = is_counts_alone(event) ? GV_OK : gv_buf_append(&filter->out, event);
        gv_buf_consume(&filter->held, event.len);
    }
    *bytes = gv_buf_slice(&filter->out);
    return err == GV_OK ? GV_FLOW_PASS : err == GV_ENOMEM ? GV_FLOW_NO_MEMORY : GV_FLOW_BAD;
}

static enum gv_flow on_end(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct unasked_usage *filter = state;
    enum gv_flow flow = on_data(state, request, bytes);
    if (flow != GV_FLOW_PASS || filter->held.len == 0) {
        return flow;
    }
    enum gv_err err = gv_buf_append(&filter->out, gv_buf_slice(&filter->held));
    *bytes = gv_buf_slice(&filter->out);
    return err == GV_OK ? GV_FLOW_PASS : GV_FLOW_NO_MEMORY;
}

static void reset(void *state)
{
    struct unasked_usage *filter = state;
    gv_buffered_response_drop(&filter->copy);
    gv_buf_deinit(&filter->held);
    gv_buf_deinit(&filter->out);
}

const struct gv_filter gv_filter_unasked_usage = {.state_bytes = sizeof(struct unasked_usage),
                                                  .applies = applies,
                                                  .head = on_head,
                                                  .data = on_data,
                                                  .end = on_end,
                                                  .reset = reset};
