/*
 * call.c - sends one POST on a connection of its own, and reports its timing, token counts and
 * outcome.
 *
 * A stream is complete only if it ends with [DONE]. The call frees itself after the report.
 */
#include "grapevine/api/sse.h"
#include "grapevine/api/usage.h"
#include "replay.h"

#define EVENT_BYTES_MAX (16 << 20)

struct call {
    struct gv_sse sse;
    struct gv_buf body; /* owned: of a response that is not a stream */
    enum gv_api api;
    struct gv_usage usage;
    struct call_result done;
    bool is_events;
    bool has_end;      /* the stream has had its [DONE] */
    bool is_too_large; /* the body, or an event */
    call_fn on_done;
    void *owner;
};

static enum gv_err on_event(void *owner, struct gv_slice event)
{
    struct call *call = owner;
    struct gv_slice data = gv_sse_data(event);
    call->has_end = call->has_end || gv_slice_is(data, "[DONE]");
    if (call->done.first_at_us == 0 && data.len > 0) {
        call->done.first_at_us = gv_clock_us();
    }
    return GV_OK;
}

static void on_head(void *owner, const struct gv_head *head)
{
    struct call *call = owner;
    call->done.status = head->status;
    struct gv_slice type = gv_head_find(head, "content-type");
    struct gv_slice worker = gv_head_find(head, "x-grapevine-worker");
    if (worker.len == 0) {
        worker = gv_head_find(head, "x-mock-worker");
    }
    (void)gv_slice_copy_text(worker, call->done.worker, sizeof call->done.worker);
    struct gv_slice prefill = gv_head_find(head, "x-grapevine-prefill");
    const uint64_t key[2] = {0, 0};
    if (worker.len > 0) {
        call->done.holder = gv_siphash(key, prefill.len > 0 ? prefill : worker);
    }
    (void)gv_slice_copy_text(gv_head_find(head, "x-grapevine-rule"), call->done.rule,
                             sizeof call->done.rule);
    call->is_events = head->status == 200 && gv_slice_starts_with(type, "text/event-stream");
}

static void on_body(void *owner, struct gv_slice bytes)
{
    struct call *call = owner;
    if (!call->is_events && call->done.first_at_us == 0) {
        call->done.first_at_us = gv_clock_us();
    }
    gv_usage_feed(&call->usage, gv_usage_format_of(call->api), bytes);
    call->is_too_large =
        call->is_too_large || (call->is_events ? gv_sse_feed(&call->sse, bytes, on_event, call)
                                               : gv_buf_append(&call->body, bytes)) != GV_OK;
}

static enum call_outcome outcome_of(const struct call *call,
                                    const struct gv_http_call_response *response)
{
    if (response->cause == GV_CAUSE_TIMEOUT) {
        return CALL_TIMEOUT;
    }
    if (response->cause == GV_CAUSE_BAD || call->is_too_large) {
        return CALL_BAD_HTTP;
    }
    if (call->done.status == 0) {
        return response->loss.err == GV_EREFUSED ? CALL_REFUSED : CALL_NO_ANSWER;
    }
    if (response->cause != GV_CAUSE_NONE || (call->is_events && !call->has_end)) {
        return CALL_CUT;
    }
    return call->done.status == 200 ? CALL_OK : CALL_STATUS;
}

static void on_end(void *owner, const struct gv_http_call_response *response)
{
    struct call *call = owner;
    struct call_result *done = &call->done;
    done->outcome = outcome_of(call, response);
    done->end_at_us = gv_clock_us();
    done->body = gv_buf_slice(&call->body);
    done->has_usage = call->usage.found[GV_USAGE_PROMPT] && call->usage.found[GV_USAGE_CACHED];
    done->prompt_tokens = done->has_usage ? call->usage.tokens[GV_USAGE_PROMPT] : 0;
    done->cached_tokens = done->has_usage ? call->usage.tokens[GV_USAGE_CACHED] : 0;
    call->on_done(call->owner, done);
    gv_sse_deinit(&call->sse);
    gv_buf_deinit(&call->body);
    gv_mem_free(GV_MEM_GENERAL, call);
}

enum gv_err call_start(const struct options *options, const struct call_request *ask,
                       call_fn on_done, void *owner)
{
    struct call *call = gv_mem_new(GV_MEM_GENERAL, sizeof *call);
    if (call == NULL) {
        return GV_ENOMEM;
    }
    call->on_done = on_done;
    call->owner = owner;
    (void)gv_api_find(gv_slice_text(text_target(options->endpoint)), &call->api);
    gv_buf_init(&call->body, GV_MEM_BUFFER, REPLAY_BODY_MAX);
    gv_sse_init(&call->sse, EVENT_BYTES_MAX);
    const struct gv_http_call_request request = {.api_key = options->api_key,
                                                 .method = "POST",
                                                 .path = ask->target,
                                                 .json = ask->body,
                                                 .timeout_ms = options->timeout_s * 1000,
                                                 .on_head = on_head,
                                                 .on_body = on_body,
                                                 .on_done = on_end,
                                                 .owner = call};
    enum gv_err err = gv_http_client_start(options->client, options->routers[ask->router].endpoint,
                                           &request, NULL);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, call);
    }
    return err;
}
