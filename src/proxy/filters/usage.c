/* usage.c - a filter that reads the token counts of an answer into request->usage, for the log, the
 * metrics and placement. */
#include "proxy/request/request_internal.h"

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    (void)request;
    (void)head;
    return true;
}

/* An answer that continues another one adds to its counts. */
static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    (void)state;
    (void)head;
    if (!request->retry.has_begun) {
        request->usage = (struct gv_usage){.piece_count = 0};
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
        (void)gv_usage_scan(&request->usage, request->client->api, *bytes);
    } else {
        gv_usage_feed(&request->usage, request->client->api, *bytes);
    }
    return GV_FLOW_PASS;
}

const struct gv_filter gv_filter_usage = {.applies = applies, .head = on_head, .data = on_data};
