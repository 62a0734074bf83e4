/*
 * fuzz_continuation.c - an answer that breaks and is continued. The input is a digit for the API, a
 * request, the events of the first worker and those of the second, with '|' between them. The
 * client must get the first events unchanged, and the text must not depend on how they are split.
 */
#include "driver.h"
#include "grapevine/api/continued_body.h"
#include "grapevine/api/resumed_stream.h"

#define MAX_BYTES ((size_t)1 << 24)

/* Relay `bytes` in pieces of `step`, or event by event if that is 0. Can they be continued? */
static bool relay(struct gv_transcript *transcript, struct gv_slice bytes, size_t step)
{
    const uint8_t *passed = bytes.data;
    while (bytes.len > 0) {
        struct gv_slice piece, whole;
        if (step > 0 || !gv_sse_next(&bytes, &piece)) {
            piece = gv_slice_of(bytes.data, step > 0 && step < bytes.len ? step : bytes.len);
            bytes = gv_slice_of(bytes.data + piece.len, bytes.len - piece.len);
        }
        if (!gv_transcript_add(transcript, piece, &whole)) {
            return false;
        }
        GV_ASSERT(gv_slice_equal(whole, gv_slice_of(passed, whole.len)));
        passed += whole.len;
    }
    gv_transcript_rewind(transcript);
    return gv_transcript_read(transcript) && transcript->names.len > 0;
}

static void resume(struct gv_transcript *transcript, struct gv_slice request,
                   struct gv_slice events)
{
    struct gv_buf body;
    struct gv_continued_body continued;
    struct gv_resumed_stream resumed;
    gv_buf_init(&body, GV_MEM_BUFFER, MAX_BYTES);
    GV_ASSERT(gv_buf_append(&body, request) == GV_OK);
    bool is_over = transcript->has_finish;
    struct gv_body_changes changes = {.made =
                                          is_over ? GV_BODY_ONE_TOKEN : transcript->solid_tokens};
    if (gv_continued_body_init(&continued, transcript->api, &body, gv_slice_of(NULL, 0)) ==
            GV_CUT_NONE &&
        gv_continued_body_extend(&continued, transcript, changes, &body) == GV_OK) {
        struct gv_resume_plan plan = gv_transcript_text_plan(transcript, is_over);
        GV_ASSERT(gv_resumed_stream_init(&resumed, transcript, &plan) == GV_OK);
        if (gv_resumed_stream_feed(&resumed, events, gv_transcript_open(transcript)) == GV_OK) {
            (void)gv_transcript_pass(transcript);
            (void)gv_transcript_read(transcript);
        }
        gv_resumed_stream_deinit(&resumed);
    }
    gv_continued_body_deinit(&continued);
    gv_buf_deinit(&body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const enum gv_api apis[] = {GV_API_CHAT, GV_API_COMPLETIONS, GV_API_GENERATE};
    if (size == 0) {
        return 0;
    }
    struct gv_slice rest = gv_slice_of(data + 1, size - 1);
    struct gv_slice request = next_part(&rest);
    struct gv_slice first = next_part(&rest);
    struct gv_transcript whole, split;
    gv_transcript_init(&whole, apis[data[0] % 3], MAX_BYTES);
    gv_transcript_init(&split, whole.api, MAX_BYTES);
    bool is_possible = relay(&whole, first, 0);
    GV_ASSERT(relay(&split, first, 1u + data[0] / 3u) == is_possible);
    if (is_possible && request.len > 0) {
        GV_ASSERT(gv_slice_equal(gv_buf_slice(&whole.text), gv_buf_slice(&split.text)));
        resume(&whole, request, rest);
    }
    gv_transcript_deinit(&whole);
    gv_transcript_deinit(&split);
    return 0;
}
