/* token_counts.c - see token_counts.h. */
#include "proxy/relay/filters/token_counts.h"

#include "grapevine/engines/engine.h"

static bool has_type(const struct gv_head *head, const char *word)
{
    return gv_slice_find(gv_head_find(head, "content-type"), gv_slice_text(word)) != NULL;
}

/* An audio transcription in plain text is not read, because a client could dictate words that look
 * like a token count. Neither is the response of a path that computes nothing: a stored response
 * repeats counts that were billed when it was generated. */
static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return request->route->work == GV_WORK_MEDIA
               ? has_type(head, "json") || has_type(head, "event-stream")
               : request->route->work != GV_WORK_NONE;
}

/* Reset the counts, unless this response continues a broken answer and so adds to them. */
static enum gv_err on_head(void *state, struct gv_request *request, const struct gv_head **head)
{
    (void)state;
    if (!request->retry.has_begun) {
        /* The usual type of a body rules both kinds of stream out, and saves two searches. */
        bool is_body = gv_slice_is(gv_head_find(*head, "content-type"), "application/json");
        request->usage = (struct gv_usage){.is_lines = !is_body && has_type(*head, "ndjson")};
        request->usage.is_stream = request->plan.stream || request->usage.is_lines ||
                                   (!is_body && gv_answer_is_stream(*head));
    }
    return GV_OK;
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    (void)state;
    struct gv_answer_reader *reader = &gv_request_answer_leg(request)->reader;
    /* The reader has already counted the events of a stream. Its count is not used after a
     * continuation, because the client does not get all events of the new worker. */
    if (reader->form == GV_ANSWER_STREAM && request->continuation.resumption == NULL) {
        request->usage.event_count += reader->event_count;
        reader->event_count = 0;
        bool may_have_counts = reader->may_have_usage || !request->route->usage->is_under_usage;
        gv_usage_scan(&request->usage, request->route->usage,
                      gv_slice_of(bytes->data, may_have_counts ? bytes->len : 0));
    } else {
        gv_usage_feed(&request->usage, request->route->usage, *bytes);
    }
    return GV_FLOW_PASS;
}

const struct gv_filter gv_filter_token_counts = {
    .applies = applies, .head = on_head, .data = on_data};

/* The events of a tool call are held before they reach the filter that counts them. The engine has
 * generated them even if the client never gets them. */
void gv_token_counts_add_held(struct gv_request *request, const struct gv_leg *leg)
{
    if (request->continuation.resumption == NULL) {
        request->usage.event_count += leg->reader.event_count;
    } else {
        gv_usage_feed(&request->usage, request->route->usage,
                      gv_transcript_rest(&request->continuation.transcript));
    }
}

/* Some engines write 0 only because the API requires a number. The estimator would conclude from
 * that 0 that the worker's cache holds nothing. */
void gv_token_counts_drop_hidden_cached(struct gv_request *request, const struct gv_leg *leg)
{
    struct gv_usage *usage = &request->usage;
    if (!gv_api_get(request->client->api)->requires_cached || usage->tokens[GV_USAGE_CACHED] > 0 ||
        leg->endpoint == NULL) {
        return;
    }
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), leg->worker);
    if (worker != NULL && gv_engine_find(worker->runtime)->may_hide_cached) {
        usage->found[GV_USAGE_CACHED] = false;
    }
}
