/* merged_response.c - see merged_response.h. */
#include "proxy/pd/merged_response.h"

#include "proxy/response/reply.h"

#define PIECE_BYTES (256u * 1024) /* of a merged response, sent at a time */

bool gv_merged_response_is_wanted(const struct gv_request *request)
{
    return request->plan.leg_count == 2 && request->prompt.logprobs &&
           !gv_legs_are_sequential(request);
}

void gv_merged_response_begin(struct gv_request *request, const struct gv_head *head)
{
    if (gv_head_find(head, "content-encoding").data != NULL ||
        gv_buffered_response_head(&request->rewritten, head) != GV_OK) {
        return;
    }
    struct gv_slice type = gv_head_find(head, "content-type");
    request->is_merging = true;
    request->merge.stream = gv_slice_starts_with(type, "text/event-stream");
    request->rewritten.answer.has_content_length = false; /* known at the end, or never */
}

/* Send merged bytes to the client; the first ones begin the response. */
static void send_merged(struct gv_request *request, struct gv_slice bytes)
{
    while (bytes.len > 0) {
        struct gv_slice piece =
            gv_slice_of(bytes.data, bytes.len < PIECE_BYTES ? bytes.len : PIECE_BYTES);
        if (request->relay.started) {
            gv_reply_sent(request, gv_relay_body(&request->relay, piece));
        } else {
            gv_request_run(request,
                           (struct gv_retry_event){.kind = GV_RETRY_BODY, .leg = GV_LEG_DECODE},
                           piece);
        }
        bytes = gv_slice_of(bytes.data + piece.len, bytes.len - piece.len);
    }
}

void gv_merged_response_forward(struct gv_request *request, struct gv_slice bytes, bool last)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, SIZE_MAX / 2);
    enum gv_err err = gv_merge_feed(&request->merge, bytes, &out);
    if (err == GV_OK && last) {
        err = gv_merge_end(&request->merge, &out);
    }
    if (last && !request->merge.stream && !request->relay.started) {
        request->rewritten.answer.has_content_length = true;
        request->rewritten.answer.content_length = out.len;
    }
    if (err == GV_OK) {
        send_merged(request, gv_buf_slice(&out));
    } else {
        gv_client_close(request->client); /* no memory; its on_closed ends the request */
    }
    if (err == GV_OK && last) {
        gv_request_run(request, (struct gv_retry_event){.kind = GV_RETRY_END, .leg = GV_LEG_DECODE},
                       (struct gv_slice){.data = NULL, .len = 0});
    }
    gv_buf_deinit(&out);
}

void gv_merged_response_body(struct gv_request *request, struct gv_slice bytes)
{
    if (request->prefill_done) {
        gv_merged_response_forward(request, bytes, false);
        return;
    }
    gv_upstream_pause(&request->legs[GV_LEG_DECODE].upstream);
    if (gv_merge_hold(&request->merge, bytes) != GV_OK) {
        gv_client_close(request->client);
    }
}

void gv_merged_response_prefill_end(struct gv_request *request)
{
    gv_merge_prefill_end(&request->merge);
    request->prefill_done = true;
    if (request->is_merging) {
        gv_upstream_resume(&request->legs[GV_LEG_DECODE].upstream, gv_request_now_ms(request));
        gv_merged_response_forward(request, (struct gv_slice){.data = NULL, .len = 0},
                                   request->decode_done);
    }
}
