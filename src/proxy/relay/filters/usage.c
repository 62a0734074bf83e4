/* usage.c - a filter that reads the token counts of an answer into request->usage, for the log, the
 * metrics and placement. */
#include "proxy/request/request_internal.h"

static bool has_type(const struct gv_head *head, const char *word)
{
    return gv_slice_find(gv_head_find(head, "content-type"), gv_slice_text(word)) != NULL;
}

/* A transcript in plain text is what the client has spoken, which could be made to look like a
 * count. A stored response repeats counts that were billed when it was made. */
static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return request->route->work == GV_WORK_MEDIA
               ? has_type(head, "json") || has_type(head, "event-stream")
               : request->route->work != GV_WORK_NONE;
}

/* An answer that continues another one adds to its counts. */
static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    (void)state;
    if (!request->retry.has_begun) {
        request->usage = (struct gv_usage){.is_lines = has_type(*head, "ndjson")};
        request->usage.is_stream =
            request->plan.stream || request->usage.is_lines || gv_answer_is_stream(*head);
    }
    return GV_OK;
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    (void)state;
    struct gv_answer_reader *reader = &gv_request_answer_leg(request)->reader;
    /* Of a worker that continues an answer, the client does not get all events. */
    if (reader->form == GV_ANSWER_STREAM && request->continuation.resumption == NULL) {
        request->usage.event_count += reader->event_count;
        reader->event_count = 0;
        gv_usage_scan(&request->usage, request->route->usage, *bytes);
    } else {
        gv_usage_feed(&request->usage, request->route->usage, *bytes);
    }
    return GV_FLOW_PASS;
}

const struct gv_filter gv_filter_usage = {.applies = applies, .head = on_head, .data = on_data};
